// Package compromise shows the impact of a key compromise, before the compromise is recorded: the certificates of the key, and what it has
// signed since. It changes nothing.
//
// The signatures come from the audit log's intents, which name the key by its hash and have every kind of use. A thief who has the key
// itself, and not just a credential that may use it, leaves no entry there.
package compromise

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore"
)

// The bounds of a preview.
const (
	MaxCertificates = 1000
	MaxListed       = 1000             // signatures that are listed one by one; all are counted
	MaxRequesters   = 1000             // further ones are counted together, under the name ""
	searchTime      = 10 * time.Second // a stolen key cannot wait for the search of a long audit log
	findPage        = 4096
)

// Revoker is a [revocation.Revoker].
type Revoker interface {
	Exposed(ctx context.Context, key [32]byte, since time.Time) iter.Seq2[*ca.Certificate, error]
}

// HSM is the cluster. PurposeOf returns 0 for a key that is not in it.
type HSM interface {
	PurposeOf(key [32]byte) audit.Purpose
	Keys() []hsmstore.KeyInfo
}

// AuditLog searches as [audit.Find] does.
type AuditLog interface {
	Find(ctx context.Context, below uint64, f audit.Filter, limit int) (audit.FoundPage, error)
}

// Service makes previews.
type Service struct {
	Revoker  Revoker
	HSM      HSM
	Policies policy.Source
	AuditLog AuditLog
	// FileName finds the name of the file that a done entry signed, or "".
	FileName func(ctx context.Context, done uint64) (string, error)
}

// Request asks for a preview.
type Request struct {
	Keys       [][32]byte                 // SHA-256 of each SPKI
	Named      []*ca.Certificate          // of Keys, and revoked in any case, even if they had expired before Since
	KeyName    string                     // in place of Keys: the versions of this key that have signed; needs Signatures
	Except     []string                   // with KeyName: versions to leave alone
	Since      time.Time                  // zero: the date is not known
	MaySee     func(*ca.Certificate) bool // the others are left out
	Signatures bool                       // the caller may read the audit log
	Limit      int                        // signatures to list, at most MaxListed
}

// Preview is the impact of a compromise.
type Preview struct {
	Certificates     []*ca.Certificate
	MoreCertificates bool
	KeysElsewhere    int       // keys that are not in the cluster, so that nothing is known of their signatures
	Signed           *Signed   // nil if no key is in the cluster, or the caller may not see it
	Versions         []Version // all versions of the signing keys; none if the caller may not see the signatures
}

// Signed is what keys of the cluster have signed.
type Signed struct {
	Total      int
	Requesters []Requester // the requesters with the most signatures first
	Newest     []Signature
	Unsearched uint64 // the time ran out before the entries below this one were read; 0: all were
}

// Requester is somebody for whom the keys have signed.
type Requester struct {
	Name       string
	Signatures int
}

// Signature is one use of a key.
type Signature struct {
	Entry     uint64 // its done entry, which the signer was told; its intent if none was found
	At        time.Time
	Op        audit.Op
	Requester string
	File      string // as the requester named it, until that is erased
	Digest    []byte // SHA-256 of the file, as the intent has it; nil for a use in a batch
}

// Preview finds what the compromise of some keys would take back. Errors: [ErrName].
func (s *Service) Preview(ctx context.Context, r Request) (*Preview, error) {
	out := &Preview{}
	for _, key := range r.Keys {
		if s.HSM.PurposeOf(key) == 0 {
			out.KeysElsewhere++
		}
	}

	if r.Signatures && (r.KeyName != "" || out.KeysElsewhere < len(r.Keys)) {
		if err := s.addSignatures(ctx, out, r); err != nil {
			return nil, err
		}
	}

	keys := r.Keys
	if r.KeyName != "" {
		for i := range out.Versions {
			if err := s.settle(ctx, &out.Versions[i], r); err != nil {
				return nil, err
			}
		}
		keys = coveredKeys(out.Versions)
	}

	// These come first, so that a list which is cut off still has them.
	for _, c := range r.Named {
		out.add(c)
	}
	for _, key := range keys {
		if err := s.addCertificates(ctx, out, r, key); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// add lists a certificate once, or notes that there is no room for it.
func (p *Preview) add(c *ca.Certificate) {
	isThis := func(listed *ca.Certificate) bool { return listed.Issuer == c.Issuer && listed.Serial == c.Serial }
	if slices.ContainsFunc(p.Certificates, isThis) {
		return
	}

	if len(p.Certificates) == MaxCertificates {
		p.MoreCertificates = true
		return
	}
	p.Certificates = append(p.Certificates, c)
}

func (s *Service) addSignatures(ctx context.Context, out *Preview, r Request) (err error) {
	if out.Versions, err = s.versionsOf(ctx, r); err != nil {
		return err
	}
	if r.KeyName != "" {
		r.Keys = coveredKeys(out.Versions)
	}

	if out.Signed, err = s.signed(ctx, r, out.Versions, searchTime); err != nil {
		return fmt.Errorf("looking for the signatures of the key: %w", err)
	}
	return nil
}

func (s *Service) addCertificates(ctx context.Context, out *Preview, r Request, key [32]byte) error {
	for c, err := range s.Revoker.Exposed(ctx, key, r.Since) {
		if err != nil {
			return err
		}

		if r.MaySee(c) {
			out.add(c)
		}
		if out.MoreCertificates {
			break
		}
	}
	return nil
}

// signed reads the audit log backwards for a limited time. It returns what r.Keys have signed, and counts for each of the versions.
func (s *Service) signed(ctx context.Context, r Request, all []Version, within time.Duration) (*Signed, error) {
	filter := audit.Filter{Keys: slices.Clone(r.Keys), Since: r.Since}
	for _, v := range all {
		if !v.Covered {
			filter.Keys = append(filter.Keys, v.Key)
		}
	}

	out := &Signed{}
	counts := map[string]int{}
	limit := min(r.Limit, MaxListed)
	deadline := time.Now().Add(within)

	for below := uint64(math.MaxUint64); below > 0 && time.Now().Before(deadline); below = out.Unsearched {
		page, err := s.AuditLog.Find(ctx, below, filter, findPage)
		if err != nil {
			return nil, err
		}
		out.Unsearched = page.Next

		for _, found := range page.Found {
			key, _ := found.Leaf.Hash(audit.TagKey)
			requesters := requestersOf(found)
			tally(all, key, len(requesters), found.Leaf.Time)
			if !slices.Contains(r.Keys, key) {
				continue
			}

			for _, requester := range requesters {
				out.Total++
				count(counts, requester)
				if len(out.Newest) >= limit {
					continue
				}

				one, err := s.describe(ctx, found, requester)
				if err != nil {
					return nil, err
				}
				out.Newest = append(out.Newest, one)
			}
		}
	}

	for i, v := range all {
		all[i].Unsearched = v.Signatures == 0 && v.created < out.Unsearched
	}

	for _, name := range slices.Sorted(maps.Keys(counts)) {
		out.Requesters = append(out.Requesters, Requester{Name: name, Signatures: counts[name]})
	}
	slices.SortStableFunc(out.Requesters, func(a, b Requester) int { return cmp.Compare(b.Signatures, a.Signatures) })
	return out, nil
}

func count(counts map[string]int, requester string) {
	if _, known := counts[requester]; !known && len(counts) >= MaxRequesters {
		requester = ""
	}
	counts[requester]++
}

// requestersOf returns who asked for each signature of an operation. An operation that failed or became an orphan released none.
func requestersOf(found audit.Found) []string {
	intent := found.Leaf
	releasedNothing := found.Ended == audit.KindFailed || found.Ended == audit.KindOrphan
	if intent.Kind != audit.KindIntent || intent.Op == audit.OpKeyProof || releasedNothing {
		return nil
	}

	if !intent.Op.ListsUses() {
		requester, _ := intent.Get(audit.TagRequester)
		return []string{string(requester)}
	}

	// An intent whose uses cannot be read is still shown, without a requester.
	uses, err := intent.Uses()
	if err != nil {
		return []string{""}
	}

	var requesters []string
	for _, use := range uses.List {
		requesters = append(requesters, use.Requester)
	}
	return requesters
}

func (s *Service) describe(ctx context.Context, found audit.Found, requester string) (Signature, error) {
	one := Signature{Entry: found.Index, At: found.Leaf.Time, Op: found.Leaf.Op, Requester: requester}
	if found.End != audit.NoIndex {
		one.Entry = found.End
	}
	if found.Leaf.Op.ListsUses() {
		return one, nil
	}

	one.Digest, _ = found.Leaf.Get(audit.TagEvidence)
	if found.End == audit.NoIndex {
		return one, nil
	}

	var err error
	one.File, err = s.FileName(ctx, found.End)
	return one, err
}
