package compromise

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/hsmstore/versions"
)

// ErrName means that a request has a name that does not belong to a signing key, or of one of its versions.
var ErrName = errors.New("nothing can be recalled by this name")

// pageSearchTime bounds a search for which a page waits.
const pageSearchTime = 2 * time.Second

// recallable are the purposes of keys whose signatures stand and fall with an end-entity certificate.
var recallable = []audit.Purpose{audit.PurposeCode, audit.PurposeDocument, audit.PurposeDigest, audit.PurposeTimestamp}

// Version is one version of a signing key. Each is a key pair with certificates of its own, so that revoking the certificates of one
// version does not touch what the others have signed. But a credential that may use the key has used whichever version was current.
type Version struct {
	KeyName    string
	Name       string   // in the cluster: release, release.v2
	Key        [32]byte // SHA-256 of its SPKI
	Signatures int      // since the date
	Last       time.Time
	Unsearched bool     // no signature was found, but the time ran out before all of its lifetime was searched
	Covered    bool     // the compromise is to be recorded for it
	Serials    []string // of the certificates that it could use, at most MaxCertificates; only for a request by name

	created uint64 // the entry of its generation
}

// IsLeftOut reports whether the version has signed since the date, or may have, and those signatures would stay valid.
func (v Version) IsLeftOut() bool { return !v.Covered && (v.Signatures > 0 || v.Unsearched) }

// OtherVersions returns the other versions of a key that have ever signed, or may have.
func (s *Service) OtherVersions(ctx context.Context, key [32]byte) ([]Version, error) {
	r := Request{Keys: [][32]byte{key}}
	all, err := s.versionsOf(ctx, r)
	if err != nil {
		return nil, err
	}
	if len(all) < 2 {
		return nil, nil
	}

	if _, err := s.signed(ctx, r, all, pageSearchTime); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(v Version) bool { return !v.IsLeftOut() }), nil
}

// versionsOf returns all versions of the keys of a request, oldest first, in any state. The versions that it asks for are Covered.
func (s *Service) versionsOf(ctx context.Context, r Request) ([]Version, error) {
	set, err := s.Policies.InForce(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the versions of the keys: %w", err)
	}

	var all []Version
	wanted := map[string]bool{}
	for _, k := range s.HSM.Keys() {
		if !slices.Contains(recallable, k.Purpose) {
			continue
		}

		v := Version{Name: k.Name, Key: sha256.Sum256(k.SPKI), created: k.CreationEntry}
		v.KeyName, _ = versions.Owner(set, k.Name, k.Purpose, k.Algorithm)
		if v.Name == r.KeyName && v.KeyName != r.KeyName {
			return nil, fmt.Errorf("%w: %s is a version of key %s; give that name", ErrName, v.Name, v.KeyName)
		}

		if v.KeyName == r.KeyName || slices.Contains(r.Keys, v.Key) {
			wanted[v.KeyName] = true
			v.Covered = !slices.Contains(r.Except, v.Name)
		}
		all = append(all, v)
	}

	all = slices.DeleteFunc(all, func(v Version) bool { return !wanted[v.KeyName] })
	slices.SortFunc(all, func(a, b Version) int { return cmp.Compare(a.created, b.created) })

	if r.KeyName != "" && len(all) == 0 {
		return nil, fmt.Errorf("%w: there is no key %.64q for code, documents, digests or timestamps", ErrName, r.KeyName)
	}
	for _, name := range r.Except {
		if !slices.ContainsFunc(all, func(v Version) bool { return v.Name == name }) {
			return nil, fmt.Errorf("%w: %.64q is not a version of key %s", ErrName, name, r.KeyName)
		}
	}
	return all, nil
}

// settle finds the certificates of a version, and uncovers it if it has signed nothing since the date, like the version that a rotation has
// just made. A version that was revoked as compromised after the date stays covered: the date is what makes its earlier signatures valid
// again. A version that was revoked before it belongs to an earlier incident, and the date would make that thief's signatures valid.
func (s *Service) settle(ctx context.Context, v *Version, r Request) error {
	compromised := false
	for c, err := range s.Revoker.Exposed(ctx, v.Key, r.Since) {
		if err != nil {
			return err
		}

		compromised = compromised || c.Revoked.IsCompromiseAfter(r.Since)
		if r.MaySee(c) && len(v.Serials) < MaxCertificates {
			v.Serials = append(v.Serials, c.Serial)
		}
	}

	v.Covered = v.Covered && (v.Signatures > 0 || compromised)
	return nil
}

func coveredKeys(all []Version) (keys [][32]byte) {
	for _, v := range all {
		if v.Covered {
			keys = append(keys, v.Key)
		}
	}
	return keys
}

// tally adds signatures of a key to its version, if it is among them.
func tally(all []Version, key [32]byte, signatures int, at time.Time) {
	i := slices.IndexFunc(all, func(v Version) bool { return v.Key == key })
	if i < 0 || signatures == 0 {
		return
	}

	all[i].Signatures += signatures
	if at.After(all[i].Last) {
		all[i].Last = at
	}
}
