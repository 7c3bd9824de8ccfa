package signing

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/versions"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// The kinds of findings about what keeps a key from signing.
var (
	// KeyCertificate reports that a signing or timestamp key is blocked, or its certificate expires within 30 days and the server
	// cannot renew it. See docs/signing/keys.md.
	KeyCertificate = &healthcheck.Kind{Name: "key-certificate", Job: healthcheck.Keys, Event: event.KeyExpiring}

	// NoApprovers reports that so many approvers of a signing key have left that no release can be approved. See docs/signing/keys.md.
	NoApprovers = &healthcheck.Kind{Name: "too-few-approvers", Job: healthcheck.Keys, Event: event.ServerProblem}

	// NoTimestamps reports that the server refuses to issue timestamps, because its clock is not synchronized. See
	// docs/signing/keys.md.
	NoTimestamps = &healthcheck.Kind{
		Name: "no-timestamps", Job: healthcheck.Keys, Event: event.ServerProblem, NotificationSubject: "timestamps at {node}",
	}
)

// The certificates of keys, as the report lists their expiry dates.
const (
	endOfSigning    healthcheck.EndKind = "signing-certificate"
	endOfTimestamps healthcheck.EndKind = "timestamp-certificate"
)

// health checks the keys that sign files and timestamps.
type health struct {
	keys    Keys
	storage Storage
	blocked BlockedKeys
	users   admin.UserListSource
}

func (s *Signer) healthCheck() healthcheck.Check {
	h := health{keys: s.cfg.Keys, storage: s.cfg.Storage, blocked: s.cfg.Blocked, users: s.cfg.Users}
	return healthcheck.Check{
		Gather: h.collect,
		Used:   h.hasSigned,
	}
}

// hasSigned reports whether there is a signature. The key that every CA is created with makes a signature without any setup.
func (h health) hasSigned(ctx context.Context, _ *healthcheck.Setup) (bool, error) {
	newest, err := h.storage.Signatures(ctx, 0, 1)
	if err != nil {
		return false, fmt.Errorf("reading signatures: %w", err)
	}
	return len(newest) > 0, nil
}

// HealthFacts are the facts that the health check has collected.
type HealthFacts struct {
	Supplied     map[string]time.Time // by key: when the certificate in its signing policy expires
	Profiles     map[string]string    // by key: the profile that its signing policy names, or ""
	Blocked      map[string]bool      // by key
	NeverSigned  bool
	Unapprovable []string // the keys of which too few approvers are left
}

func (h health) collect(ctx context.Context, setup *healthcheck.Setup) (healthcheck.Facts, error) {
	own := HealthFacts{Supplied: map[string]time.Time{}, Profiles: map[string]string{}, Blocked: map[string]bool{}}
	var facts healthcheck.Facts
	for _, d := range setup.Policies.Kind(PolicyKind) {
		if ends := SuppliedUntil(d.JSON); !ends.IsZero() {
			own.Supplied[d.Name] = ends
		}

		key, err := versions.Find(h.keys, setup.Policies, d.Name, time.Now())
		if err != nil { // a policy may precede its key
			continue
		}
		rules, err := ReadPolicy(d.JSON)
		if err != nil {
			continue
		}

		own.Profiles[key.Current.Name()] = rules.Profile

		limit := batching.Quota{Counter: key.Counter, PerHour: rules.PerHour, Total: rules.Total}
		facts.Quotas = append(facts.Quotas, healthcheck.Quota{Key: d.Name, Quota: limit})

		lacks, err := h.lacksApprovers(ctx, rules.Approvers)
		if err != nil {
			return facts, err
		}
		if lacks {
			own.Unapprovable = append(own.Unapprovable, d.Name)
		}
	}

	for _, k := range setup.Keys {
		if k.State == hsmstore.KeyUsable && ProfileFor(k.Purpose) != "" {
			facts.Certified = append(facts.Certified, sha256.Sum256(k.SPKI))
		}

		if signs[k.Purpose] != nil || k.Purpose == audit.PurposeTimestamp {
			var err error
			if own.Blocked[k.Name], err = h.blocked.has(ctx, sha256.Sum256(k.SPKI)); err != nil {
				return facts, err
			}
		}
	}

	hasSigned, err := h.hasSigned(ctx, setup)
	if err != nil {
		return facts, err
	}
	own.NeverSigned = !hasSigned

	facts.Evaluator = own.Evaluate
	return facts, nil
}

// lacksApprovers reports whether too few users of a panel can still vote. The panel may be nil.
func (h health) lacksApprovers(ctx context.Context, panel *quorum.Panel) (bool, error) {
	if panel == nil {
		return false, nil
	}
	userLists, err := h.users.UserLists(ctx)
	if err != nil {
		return false, fmt.Errorf("reading the users: %w", err)
	}

	return !userLists.Current().Deciding(panel).CanStillApprove("", nil), nil
}

// Evaluate finds the keys whose certificates expire or whose approvers have left, and a clock that stops timestamps. Certificates from this
// CA are issued and renewed when they are needed, so their expiry is a finding only while that would fail.
func (f HealthFacts) Evaluate(now *healthcheck.Present) (v healthcheck.Verdict) {
	fromAnotherCA := &healthcheck.Obstacle{
		Why:    phrase.Of("it comes from another CA"),
		Remedy: phrase.Of("Put a new certificate into the signing policy of the key: %s", "chancery apply -f DIR"),
	}
	renewals := map[string]*healthcheck.Obstacle{} // by profile
	stamps := false
	for _, k := range now.Keys {
		if k.State != hsmstore.KeyUsable {
			continue
		}
		stamps = stamps || k.Purpose == audit.PurposeTimestamp && f.isInUse(now, k)
		if _, rests := now.Resting[k.Name]; rests {
			continue
		}

		if f.Blocked[k.Name] {
			v.Add(healthcheck.Finding{
				Kind: KeyCertificate, Severity: healthcheck.Broken, Subject: k.Name, Public: healthcheck.SomeKey,
				Text:   phrase.Of("The key %s signs nothing, because it is blocked as compromised", k.Name),
				Remedy: phrase.Of("Rotate or disable it: %s", "chancery key rotate NAME"),
			})
			continue
		}

		if slices.Contains(f.Unapprovable, k.Name) {
			v.Add(healthcheck.Finding{
				Kind: NoApprovers, Severity: healthcheck.Broken, Subject: k.Name, Public: healthcheck.SomeKey,
				Text:   phrase.Of("The key %s signs nothing, because too few of its approvers are left", k.Name),
				Remedy: phrase.Of("Name other approvers in the signing policy of the key: %s", "chancery apply -f DIR"),
			})
		}

		if ends, supplied := f.Supplied[k.Name]; supplied {
			evaluateCertificate(&v, now, k, ends, fromAnotherCA)
			continue
		}

		profile := cmp.Or(f.Profiles[k.Name], ProfileFor(k.Purpose))
		if profile == "" {
			continue
		}
		if _, known := renewals[profile]; !known {
			renewals[profile] = now.ProfileObstacle(profile)
		}
		ends := now.CertificateEnds(sha256.Sum256(k.SPKI), profile)
		evaluateCertificate(&v, now, k, ends, renewals[profile].ToRenewal(ends))
	}

	if stamps && now.Unsynchronized {
		v.Add(healthcheck.Finding{
			Kind: NoTimestamps, Severity: healthcheck.Broken, Subject: "timestamps",
			Text:   phrase.Of("No timestamps are issued while no time service sets the clock"),
			Remedy: phrase.Literal("timedatectl set-ntp true"),
			Public: "no timestamps are issued",
		})
	}
	return v
}

// isInUse reports whether anybody relies on a timestamp key. Every new CA has such a key, also a CA that never signs a file.
func (f HealthFacts) isInUse(now *healthcheck.Present, k hsmstore.KeyInfo) bool {
	hasCertificate := !now.CertificateEnds(sha256.Sum256(k.SPKI), ProfileFor(k.Purpose)).IsZero()
	return k.Name != admin.TimestampKey().Name || hasCertificate || !f.NeverSigned
}

// evaluateCertificate evaluates the certificate of one key. ends is zero if it never had a certificate, and renewal is nil if nothing
// prevents a renewal.
func evaluateCertificate(
	v *healthcheck.Verdict, now *healthcheck.Present, k hsmstore.KeyInfo, ends time.Time, renewal *healthcheck.Obstacle,
) {
	valid := now.Now.Before(ends)
	if valid {
		kind := endOfSigning
		if k.Purpose == audit.PurposeTimestamp {
			kind = endOfTimestamps
		}
		v.Ends = append(v.Ends, healthcheck.End{Kind: kind, Name: k.Name, At: ends, Renews: renewal == nil})
	}
	if renewal == nil || !now.Within(healthcheck.Horizon, ends) {
		return
	}

	f := healthcheck.Finding{Kind: KeyCertificate, Severity: healthcheck.Warning, Subject: k.Name, Remedy: renewal.Remedy, Ends: ends}
	f.Err = renewal.Err
	f.Text = phrase.Of("The key %s signs nothing without a certificate, and gets none: %s", k.Name, renewal.Why)
	switch {
	case ends.IsZero(): // the key has never been used
	case valid:
		f.Text = phrase.Of("The key %s signs nothing from %s, because its certificate cannot be renewed: %s",
			k.Name, healthcheck.Date(ends), renewal.Why)
		f.Public = "the certificate of a signing key expires within 30 days"
	default:
		f.Severity = healthcheck.Broken
		f.Public = healthcheck.SomeKey
	}
	v.Add(f)
}
