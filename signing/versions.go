package signing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Schedules returns the policies in force, among which are the schedules of keys. With nil, every key has one version.
type Schedules func(context.Context) (*policy.Set, error)

func (read Schedules) inForce(ctx context.Context) (*policy.Set, error) {
	if read == nil {
		return policy.NewSet(), nil
	}
	return read(ctx)
}

// workingKey is the current version of a key that could sign.
type workingKey struct {
	name string // of the key
	hsmstore.KeyInfo
}

// working lists the keys of some purposes that are in use, by name.
func (read Schedules) working(ctx context.Context, keys Keys, now time.Time, wanted func(audit.Purpose) bool) ([]workingKey, error) {
	set, err := read.inForce(ctx)
	if err != nil {
		return nil, err
	}

	var out []workingKey
	for _, k := range keys.Keys() {
		if !wanted(k.Purpose) || k.State != hsmstore.KeyUsable || CanSign(k.Purpose, k.Algorithm) != nil {
			continue
		}
		name, _ := versions.Owner(set, k.Name, k.Purpose, k.Algorithm)
		if all, err := versions.Find(keys, set, name, now); err == nil && all.Current.Name() == k.Name {
			out = append(out, workingKey{name, k})
		}
	}

	slices.SortFunc(out, func(a, b workingKey) int { return cmp.Compare(a.name, b.name) })
	return out, nil
}

// find returns the versions of a key that signs files, as of a time; zero: now. Errors: any from [versions.Find].
func (s *Signer) find(ctx context.Context, name string, at time.Time) (versions.Signing, error) {
	set, err := s.cfg.Schedules.inForce(ctx)
	if err != nil {
		return versions.Signing{}, err
	}

	all, err := versions.Find(s.cfg.Keys, set, name, cmp.Or(at, s.cfg.Now()))
	if err != nil {
		return versions.Signing{}, err
	}
	if all.Current.Purpose() == audit.PurposeTimestamp {
		return versions.Signing{}, fmt.Errorf("%w: %w", hsmstore.ErrNoKey, StoppedError{phrase.Of(
			"no such signing key: %s only makes timestamps; to get its certificates, see "+
				"docs/signing/README.md#attestations-for-cosign", name)})
	}
	if signs[all.Current.Purpose()] == nil {
		return versions.Signing{}, fmt.Errorf("%w: %q signs no files", hsmstore.ErrNoKey, name)
	}

	return all, nil
}

// StoppedError is [ErrNoKey] for a signing key that exists. It names cause and remedy, for the users who may use the key.
type StoppedError struct{ Why phrase.Phrase }

func (e StoppedError) Error() string { return e.Why.String() }
func (StoppedError) Unwrap() error   { return ErrNoKey }

// noKey explains an [hsmstore.ErrNoKey] of [Signer.find].
func (s *Signer) noKey(name string, cause error) error {
	if explained, ok := errors.AsType[StoppedError](cause); ok {
		return explained
	}

	version, state := hsmstore.StateIn(cause)
	k, _ := s.cfg.Keys.KeyInAnyState(version) // nil if the cause is not a state
	switch {
	case state == "" || k == nil || signs[k.Purpose()] == nil:
	case state == hsmstore.KeyDisabled:
		return StoppedError{phrase.Of("key %s is disabled; an operator can start it again: chancery key enable %[1]s", name)}
	case state == hsmstore.KeyDestroyed:
		return StoppedError{phrase.Of("the current version of key %s is destroyed; use another key, or have officers approve "+
			"a new version: chancery key rotate %[1]s", name)}
	case state == hsmstore.KeyQuarantined:
		return StoppedError{phrase.Of("key %s is quarantined; chancery status tells an operator how to fix it", name)}
	}

	return fmt.Errorf("%w: %.64q", ErrNoKey, name)
}

// requested returns the certificate that someone has asked for, for a key that signs digests. A version that never had a certificate gets
// one modelled on the certificate of an earlier version, while that certificate is valid. Errors: audit.ErrNotFound.
func (s *Signer) requested(ctx context.Context, p *plan) (*ca.Certificate, error) {
	profile := keyProfiles[audit.PurposeCode]
	own, err := s.cfg.CA.Requested(ctx, p.key.Name(), profile)
	if !errors.Is(err, audit.ErrNotFound) {
		return own, err
	}

	for _, earlier := range slices.Backward(p.versions.Earlier) {
		like, err := s.cfg.CA.Requested(ctx, earlier.Name(), profile)
		if errors.Is(err, audit.ErrNotFound) || errors.Is(err, hsmstore.ErrNoKey) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if !p.at.Before(like.NotAfter) || like.Cut {
			continue
		}

		own, err = s.cfg.CA.CertifyLike(ctx, p.key.Name(), like)
		if refusal.As(err) == nil {
			return own, err
		}

		s.cfg.Log.Warn("a new version of a key gets no certificate", "key", p.key.Name(), "err", err) // the version still signs digests
		break
	}

	return nil, audit.ErrNotFound
}

// Policy returns the signing policy that officers have put into force for a key, or nil.
func (read Schedules) Policy(ctx context.Context, key string) (*Policy, error) {
	set, err := read.inForce(ctx)
	if err != nil {
		return nil, err
	}
	d, ok := set.Find(PolicyKind, key)
	if !ok {
		return nil, nil
	}
	return ReadPolicy(d.JSON)
}
