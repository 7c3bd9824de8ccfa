package kms

import (
	"context"
	"slices"
	"time"

	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/event"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/kms/tenant"
)

// KeyNeedsBackup reports that a new encryption key, or a new version of one, has not been backed up yet. It encrypts nothing until a
// backup manifest contains it. See docs/encryption/keys.md.
var KeyNeedsBackup = &healthcheck.Kind{
	Name: "key-needs-backup", Job: healthcheck.Restore, Event: event.BackupIncomplete, NotificationSubject: "key {subject}",
}

// health checks the encryption keys.
type health struct{ service *Service }

func (s *Service) healthCheck() healthcheck.Check {
	h := health{s}
	return healthcheck.Check{
		Gather:        h.collect,
		Guard:         h.guard,
		Used:          hasDigestKey,
		NeedsManifest: storesDataObject,
	}
}

// hasDigestKey reports whether there is a key that signs digests. It belongs to signing, but programs may reach it by the API of AWS KMS.
func hasDigestKey(_ context.Context, setup *healthcheck.Setup) (bool, error) {
	return slices.ContainsFunc(setup.Keys, func(k hsmstore.KeyInfo) bool { return k.Purpose == audit.PurposeDigest }), nil
}

// storesDataObject reports whether an entry records that a program has stored a data object of PKCS #11.
func storesDataObject(l audit.Leaf) bool {
	state, _ := l.Get(audit.TagState)
	return l.Op == audit.OpTenantKey && tenant.Event(state) == tenant.Stored
}

// KeyHealth holds the facts that the health check has collected about an encryption key with all its versions.
type KeyHealth struct {
	Name     string
	Versions []string // keys of the cluster that are not retired
	Waiting  string   // the newest version, if it does not encrypt for lack of a backup
	Encrypts bool     // some version does

	withVendor bool // its policy has vendor_backup
}

// HealthFacts are the facts of all encryption keys.
type HealthFacts []KeyHealth

func (keys HealthFacts) vendorBackups() (versions []string) {
	for _, k := range keys {
		if k.withVendor {
			versions = append(versions, k.Versions...)
		}
	}
	return versions
}

func (h health) collect(ctx context.Context, setup *healthcheck.Setup) (healthcheck.Facts, error) {
	encryption, quotas, err := h.read(ctx, setup)
	if err != nil {
		return healthcheck.Facts{}, err
	}
	return healthcheck.Facts{Quotas: quotas, VendorBackups: encryption.vendorBackups(), Evaluator: encryption.Evaluate}, nil
}

func (h health) guard(ctx context.Context, setup *healthcheck.Setup) (healthcheck.Facts, error) {
	encryption, _, err := h.read(ctx, setup)
	if err != nil {
		return healthcheck.Facts{}, err
	}
	return healthcheck.Facts{VendorBackups: encryption.vendorBackups(), Evaluator: encryption.EvaluateData}, nil
}

// searchTime bounds the searches of the audit log in one reading. Their answers are remembered, so the next reading gets further.
const searchTime = 500 * time.Millisecond

func (h health) read(ctx context.Context, setup *healthcheck.Setup) (encryption HealthFacts, quotas []healthcheck.Quota, err error) {
	keys, err := h.service.Inventory().Keys(ctx)
	if err != nil {
		return nil, nil, err
	}

	begun := time.Now()
	waiting := 0
	for _, k := range keys {
		quotas = append(quotas, healthcheck.Quota{Key: k.Name, Quota: k.Quota()})

		newest := k.Newest()
		if k.Purpose != audit.PurposeEncryption || newest.State() == hsmstore.KeyDestroyed {
			continue
		}
		one := KeyHealth{Name: k.Name, Encrypts: !newest.Lost() || !k.Policy.VendorBackup, withVendor: k.Policy.VendorBackup}
		for _, v := range k.Versions() {
			if v.Number >= k.Policy.OldestVersion {
				one.Versions = append(one.Versions, v.Name())
			}
		}

		// The exact answer may take a search of the audit log. The finding about the backup covers the keys that are not asked.
		backedUp := k.Policy.VendorBackup || setup.BackedUp(newest.Name())
		shown := waiting < healthcheck.MaxShown || slices.ContainsFunc(k.Versions(), Version.Lost)
		if !backedUp && shown && time.Since(begun) < searchTime {
			current, err := h.service.Current(ctx, k)
			if err != nil && !refusal.Is(err, refusal.WrongState) {
				return nil, nil, err
			}
			one.Encrypts = err == nil && !current.Lost() && current.State() != hsmstore.KeyDestroyed
			if current.Number != newest.Number && !newest.Lost() {
				one.Waiting = newest.Name()
				waiting++
			}
		}
		encryption = append(encryption, one)
	}
	return encryption, quotas, nil
}

// Evaluate finds the keys with which programs cannot encrypt or decrypt.
func (keys HealthFacts) Evaluate(now *healthcheck.Present) (v healthcheck.Verdict) {
	for _, k := range keys {
		states := k.states(now)
		if f, stopped := k.stopped(now, states); stopped {
			v.Add(f)
			continue
		}

		k.addWaiting(&v, now)
		for _, name := range states.lost {
			// A lost version can be destroyed only once a newer one encrypts.
			f := lostVersion(now, name)
			if k.Waiting != "" || slices.Contains(states.lost, k.Versions[len(k.Versions)-1]) {
				f.Remedy = k.newVersionRemedy(now)
			}
			v.Add(f)
		}
	}

	return v
}

// EvaluateData finds only what endangers encrypted data: a version that is lost, or in no backup. It is for the time in which the
// feature is off. No program waits for a key then, so nothing is broken.
func (keys HealthFacts) EvaluateData(now *healthcheck.Present) (v healthcheck.Verdict) {
	for _, k := range keys {
		k.addWaiting(&v, now)
		for _, name := range k.states(now).lost {
			v.Add(lostVersion(now, name))
		}
	}
	return v
}

// versionStates are the names of a key's versions, by their state.
type versionStates struct {
	disabled, lost, usable []string
}

func (k KeyHealth) states(now *healthcheck.Present) (s versionStates) {
	for _, name := range k.Versions {
		switch v := now.Key(name); {
		case v == nil:
		case v.State == hsmstore.KeyDisabled:
			s.disabled = append(s.disabled, name)
		case v.State == hsmstore.KeyUsable && len(v.Members) == 0:
			s.lost = append(s.lost, name)
		case v.State == hsmstore.KeyUsable:
			s.usable = append(s.usable, name)
		}
	}

	return s
}

// stopped returns the finding about a key that does not encrypt because of the state of its versions, if there is one.
func (k KeyHealth) stopped(now *healthcheck.Present, s versionStates) (healthcheck.Finding, bool) {
	f := healthcheck.Finding{Kind: healthcheck.KeyStopped, Severity: healthcheck.Broken, Subject: k.Name, Public: healthcheck.SomeKey}
	neither := func(why phrase.Phrase) phrase.Phrase {
		return phrase.Of("Programs can neither encrypt nor decrypt with %s: %s", k.Name, why)
	}

	switch {
	case len(s.disabled) > 0: // one disabled version stops the whole key, which somebody chose to do
		o := now.KeyObstacle(s.disabled[0])
		f.Text = neither(o.Why)
		f.Remedy = o.Remedy
		f.Severity = healthcheck.Warning
		f.Public = ""
	case len(s.lost) > 0 && len(s.usable) == 0:
		f.Text = neither(now.KeyObstacle(s.lost[0]).Why)
		f.Remedy = k.newVersionRemedy(now)
	case len(k.Versions) == 0:
		f.Text = neither(phrase.Of("its policy retires every version"))
		f.Remedy = phrase.Of("Correct the policy: %s", "chancery apply -f DIR")
	case len(s.lost) > 0 && !k.Encrypts:
		f.Text = phrase.Of("Programs cannot encrypt with %s: %s", k.Name, now.KeyObstacle(s.lost[len(s.lost)-1]).Why)
		f.Remedy = k.newVersionRemedy(now)
	default:
		return healthcheck.Finding{}, false
	}
	return f, true
}

// newVersionRemedy returns the next step towards a new version that encrypts.
func (k KeyHealth) newVersionRemedy(now *healthcheck.Present) phrase.Phrase {
	switch {
	case k.Waiting == "":
		return phrase.Literal("chancery key rotate " + k.Name)
	case now.LeftOut[k.Waiting] != "":
		return phrase.Of(
			"No manifest can have %s. Back it up with the vendor's tools, and set vendor_backup: true in its encryption policy: %s",
			k.Waiting, "chancery apply -f DIR")
	}
	return now.BackupRemedy
}

// addWaiting reports the version that waits for a backup, if there is one.
func (k KeyHealth) addWaiting(v *healthcheck.Verdict, now *healthcheck.Present) {
	if k.Waiting == "" {
		return
	}

	f := healthcheck.Finding{Kind: KeyNeedsBackup, Severity: healthcheck.Warning, Subject: k.Name, Remedy: k.newVersionRemedy(now)}
	f.Text = phrase.Of("Programs cannot encrypt with %s until a backup manifest has it", k.Name)
	if k.Encrypts {
		f.Text = phrase.Of("An older version of %s encrypts until a backup manifest has %s", k.Name, k.Waiting)
	}
	v.Add(f)
}

func lostVersion(now *healthcheck.Present, name string) healthcheck.Finding {
	o := now.KeyObstacle(name)
	return healthcheck.Finding{
		Kind: healthcheck.KeyStopped, Severity: healthcheck.Warning, Subject: name, Remedy: o.Remedy,
		Text: phrase.Of("Requests that need %s are refused: %s", name, o.Why),
	}
}
