// Package healthcheck defines the types for health checks: what a [Finding] is, and how a feature declares its [Check]. Package ops/health
// asks each feature, adds what every CA has, and makes the report.
//
// A check has two steps. Collection reads the policies and the database and returns [Facts]; it signs nothing. Evaluation turns those facts
// into findings at the [Present] time, and reads nothing. So while the database is unavailable, the facts that it gave last are evaluated
// again, and what expires meanwhile is still reported.
//
// Most of what can go wrong is the same for all features, and they only name it: a [Route] whose issuer or key has stopped, or a
// [Quota] that is used up.
package healthcheck

import (
	"context"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/internal/phrase"
)

// Check is a feature's part in the health of a server. Each function may be nil.
type Check struct {
	// Gather is called while the feature is on.
	Gather func(context.Context, *Setup) (Facts, error)

	// Guard is called instead while it is off. A feature that is off keeps its data, so a danger to that data is still reported.
	Guard func(context.Context, *Setup) (Facts, error)

	// Used reports whether the feature was ever used in a way that takes no policy or key of its own. It makes at most one bounded query.
	Used func(context.Context, *Setup) (bool, error)

	// NeedsManifest reports whether an entry of the audit log stores data that nothing but a backup manifest restores.
	NeedsManifest func(audit.Leaf) bool
}

// Setup is how the CA is set up at the time of collection.
type Setup struct {
	Policies *policy.Set
	Registry *ca.Registry
	Profiles map[string]*certprofile.Profile // by name
	Keys     []hsmstore.KeyInfo

	// BackedUp reports whether a key could be restored from a backup HSM.
	BackedUp func(key string) bool
}

// Facts are the values that a feature has collected.
type Facts struct {
	Routes []Route
	Quotas []Quota

	// VendorBackups are the keys of which a policy states that the HSM's vendor backs them up.
	VendorBackups []string

	// Certified are the keys, by the SHA-256 of their SPKI, about which the evaluator will ask [Present.CertificateEnds].
	Certified [][32]byte

	// Evaluator finds what only this feature knows to be wrong; it may be nil. It is called many times, also concurrently, so it changes
	// nothing.
	Evaluator func(*Present) Verdict
}

// Quota is the limit in the policy of a key.
type Quota struct {
	Key string
	batching.Quota
}

// Present is the state of the CA at the time of evaluation.
type Present struct {
	Now            time.Time
	Keys           []hsmstore.KeyInfo
	Unsynchronized bool              // no time service sets the clock
	Resting        map[string]bool   // the versions of keys that are not current, each with whether it is retired
	LeftOut        map[string]string // the keys that no backup can hold, and why
	BackupRemedy   phrase.Phrase     // the next step towards a new backup

	// Key returns nil if there is no key of that name.
	Key func(name string) *hsmstore.KeyInfo

	// KeyObstacle returns why a key cannot be used, or nil.
	KeyObstacle func(name string) *Obstacle

	// ProfileObstacle returns why the keys of the cluster get no certificates of a profile, or nil.
	ProfileObstacle func(profile string) *Obstacle

	// CertificateEnds returns when a key's last unrevoked certificate of a profile expires, or zero if it has none.
	CertificateEnds func(key [32]byte, profile string) time.Time
}

// Within reports whether a time is past, or nearer than d.
func (p *Present) Within(d time.Duration, at time.Time) bool { return at.Sub(p.Now) <= d }

// Verdict is a feature's evaluation of its facts.
type Verdict struct {
	Findings []Finding
	Ends     []End
}

// Add appends a finding.
func (v *Verdict) Add(f Finding) { v.Findings = append(v.Findings, f) }
