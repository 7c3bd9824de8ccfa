package signing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/feature"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
)

// The kinds of findings about defaults of earlier releases.
var (
	// NoTimestampKey reports that signatures expire with their certificates, because the CA has no timestamp key. The server requests
	// the key. See docs/signing/keys.md.
	NoTimestampKey = &healthcheck.Kind{Name: "no-timestamp-key", Job: healthcheck.Security}

	// ApprovalUnchecked reports that a build can have one file approved and another signed, because the key's policy is from an earlier
	// release and omits `checked`. The server requests `checked: true`. See docs/signing/keys.md.
	ApprovalUnchecked = &healthcheck.Kind{Name: "approval-unchecked", Job: healthcheck.Security}
)

// Unstamped counts the signatures of a key that could carry a timestamp, and do not.
type Unstamped struct {
	Key        string
	Signatures int
	// First and Last are when the certificates of the oldest and of the newest signature expire.
	First, Last time.Time
}

func (u Unstamped) String() string {
	expiry := u.First.UTC().Format(time.DateOnly)
	if last := u.Last.UTC().Format(time.DateOnly); last != expiry {
		expiry += " to " + last
	}
	return fmt.Sprintf("%s (%d, expiring %s)", u.Key, u.Signatures, expiry)
}

// ListUnstamped says which keys have signed without timestamps, and when those signatures expire.
func ListUnstamped(all []Unstamped) string {
	var texts []string
	for _, u := range all {
		texts = append(texts, u.String())
	}
	return strings.Join(texts, ", ")
}

func (s *Signer) fixes(ctx context.Context, set *policy.Set) ([]feature.Fix, error) {
	keys := s.cfg.Keys.Keys()
	return slices.Concat(s.timestampFix(ctx, set, keys), checkFixes(set, keys)), nil
}

// timestampFix requests the timestamp key, if some key would use it.
func (s *Signer) timestampFix(ctx context.Context, set *policy.Set, keys []hsmstore.KeyInfo) []feature.Fix {
	wouldStamp := func(k hsmstore.KeyInfo) bool {
		name, _ := versions.Split(k.Name)
		p := policyIn(set, name)
		signsFiles := k.Purpose == audit.PurposeCode || k.Purpose == audit.PurposeDocument
		return signsFiles && k.State == hsmstore.KeyUsable && p.Stamp != "never" && p.StampURL == "" && p.Certificates == ""
	}
	wasDestroyed := slices.ContainsFunc(keys, func(k hsmstore.KeyInfo) bool {
		return k.Name == admin.TimestampKey().Name && k.State == hsmstore.KeyDestroyed
	})
	if s.isSetUpForStamps(false) || wasDestroyed || !slices.ContainsFunc(keys, wouldStamp) {
		return nil
	}

	fix := feature.Fix{
		Kind: NoTimestampKey, Subject: admin.TimestampKey().Name,
		Text:   phrase.Of("Signatures stop verifying when their certificates expire, because there is no timestamp key"),
		Remedy: phrase.Literal(createStampKey),
		Action: admin.GenerateKey, Plan: s.planTimestampKey,
		Reason: "With this key, signatures get timestamps and outlive their certificates. Signing then needs a synchronized clock.",
	}

	if s.doubtsClock(ctx) {
		fix.Text = phrase.Of("%s (synchronize the clock first, or signing would fail)", fix.Text)
	}
	return []feature.Fix{fix}
}

func (s *Signer) doubtsClock(ctx context.Context) bool {
	return s.cfg.CheckClock != nil && errors.Is(s.cfg.CheckClock(ctx), ErrClock)
}

func (s *Signer) planTimestampKey(ctx context.Context) (parameters any, details string, _ error) {
	unstamped, err := s.cfg.Storage.Unstamped(ctx)
	if err != nil {
		return nil, "", fmt.Errorf("counting the signatures without timestamps: %w", err)
	}

	if s.doubtsClock(ctx) {
		details = "THE CLOCK IS NOT SYNCHRONIZED: before you approve, run timedatectl set-ntp true, or every build that signs will fail. "
	}
	if len(unstamped) > 0 {
		details += "Sign again what must last. Signatures without timestamps, by key: " + ListUnstamped(unstamped)
	}
	return admin.TimestampKey(), details, nil
}

// checkFixes requests checked for each key that needs approval. A key for digests is left out, because it has no files to check.
func checkFixes(set *policy.Set, keys []hsmstore.KeyInfo) (fixes []feature.Fix) {
	for _, d := range set.Kind(PolicyKind) {
		signsDigests := slices.ContainsFunc(keys, func(k hsmstore.KeyInfo) bool {
			name, _ := versions.Split(k.Name)
			return name == d.Name && k.Purpose == audit.PurposeDigest
		})
		if signsDigests || !policyIn(set, d.Name).omitsChecked() {
			continue
		}

		fixes = append(fixes, feature.Fix{
			Kind: ApprovalUnchecked, Subject: d.Name,
			Text:   phrase.Of("A build can have one file approved and another signed with the key %s", d.Name),
			Remedy: phrase.Literal("chancery policy edit signing " + d.Name),
			Action: admin.ChangePolicy, Plan: feature.SetMember(d, "checked"),
			Reason: fmt.Sprintf("Nobody checks that key %s signs the files that were approved.", d.Name),
		})
	}
	return fixes
}
