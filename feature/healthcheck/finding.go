package healthcheck

import (
	"time"

	"chancery/internal/event"
	"chancery/internal/phrase"
)

// Horizon is how long before an end it is announced, at the latest.
const Horizon = 30 * 24 * time.Hour

// MaxShown is how many findings or expiry dates of one kind a view lists.
const MaxShown = 20

// Job is something that users rely on the CA for.
type Job string

// The jobs.
const (
	Certificates Job = "certificates" // each profile and provisioner can issue
	Revocation   Job = "revocation"   // CRLs and OCSP responses are fresh
	Keys         Job = "keys"         // each key can sign or decrypt
	Restore      Job = "restore"      // the keys could be restored today
	Access       Job = "access"       // programs can connect and authenticate
	Server       Job = "server"       // audit log, database, HSMs, clock and disks are sound
	Security     Job = "security"     // nothing is left that a security review would object to
)

// Jobs lists all jobs.
var Jobs = []Job{Certificates, Revocation, Keys, Restore, Access, Server, Security}

// Severity is the state of a job, or what a finding does to it.
type Severity int

// The severities. Metrics have these numbers.
const (
	OK      Severity = iota
	Warning          // the job works, but will stop or is at risk
	Broken           // the job does not work now
)

func (s Severity) String() string { return [...]string{"ok", "warning", "broken"}[s] }

// Kind holds what findings of one check have in common.
type Kind struct {
	Name  string
	Job   Job
	Event event.Type // "": the kind sends no notification
	// NotificationSubject is the subject of its notifications, with {subject} and {node}; "": the subject of the finding. What differs
	// between nodes must name the node.
	NotificationSubject string
}

// Finding is one current or upcoming problem.
type Finding struct {
	Kind     *Kind
	Severity Severity
	Subject  string        // name of an issuer, key, HSM and so on; it stays the same while the finding lasts
	Text     phrase.Phrase // what the finding means for users, and why
	Remedy   phrase.Phrase // the command, where there is one
	Affects  []string      // profiles and provisioners
	Ends     time.Time     // the deadline, if there is one
	// Public is the English that anonymous callers of the API read instead of Text; "": nothing. It may say what certificates, CRLs and
	// failing requests show anyway. It must not help an attacker: no names of programs or HSMs, and nothing about backups.
	Public string

	// Part is set if this node can sign nothing because of it, so that a load balancer should pass it by: ledger, ca or hsm.
	Part string

	// Err is the error behind the finding, if it has one.
	Err error
	// Explains lists the errors that this finding causes elsewhere. A finding whose Err wraps one of them is its consequence.
	Explains []error
	// Cause is the kind of the finding that this one is a consequence of, or nil. The evaluation sets it.
	Cause *Kind
}

// EndKind says what expires.
type EndKind string

// End is the date of something in use.
type End struct {
	Kind   EndKind
	Name   string
	At     time.Time
	Renews bool // the server renews it, and nothing prevents that now
}

// Obstacle is why something cannot sign, with the remedy.
type Obstacle struct {
	Why, Remedy phrase.Phrase
	Offline     bool  // its key waits for officers, as it is meant to
	Err         error // for [Finding.Err], if the obstacle is an outage that may have its own finding

	// Until is when the obstacle clears by itself. It is zero if somebody must act.
	Until time.Time
}

// ToRenewal returns the obstacle, or nil if it passes while a certificate with that end is still valid. The obstacle may be nil.
func (o *Obstacle) ToRenewal(ends time.Time) *Obstacle {
	if o != nil && !o.Until.IsZero() && o.Until.Before(ends) {
		return nil
	}
	return o
}

// KeyStopped reports that a key is quarantined, disabled or lost. A disabled key is only a warning. A lost key is also a warning,
// unless it blocks other versions of the key. See docs/operating/keys.md.
var KeyStopped = &Kind{Name: "key-stopped", Job: Keys, Event: event.KeyStopped}

// SomeKey is all that anonymous callers learn about a key that cannot be used.
const SomeKey = "a key cannot be used"

// Date formats a time for the text of a finding.
func Date(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }
