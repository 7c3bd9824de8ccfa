package revocation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/internal/refusal"
)

// Extent lets a requester ask for less than a revocation covers. The zero value asks for everything.
type Extent struct {
	Only    bool // spare the renewal chains, and the other certificates of a compromised key
	SameKey bool // with Only: cover the other certificates of a compromised key all the same
}

// Scope is all that decides what a revocation covers.
type Scope struct {
	Extent
	Reason ca.Reason
	Since  time.Time // when the key was compromised, or zero
}

// coversChains reports whether the holder is to be locked out. A superseded certificate has only been replaced.
func (s Scope) coversChains() bool { return s.Reason != ca.Superseded && !s.Only }

// coversKeys reports whether all certificates of a key are meant. A date is a fact about the key, so it cannot be limited.
func (s Scope) coversKeys() bool {
	return s.Reason == ca.KeyCompromise && (!s.Only || s.SameKey || !s.Since.IsZero())
}

// extentByKey returns what a requester may revoke who has shown only a certificate's key. Once that certificate is expired or revoked, its
// key speaks for no renewal, which may have been given a new key for that very reason.
func (rev *Revoker) extentByKey(ctx context.Context, r Request) (Extent, error) {
	c, err := rev.certificateOf(ctx, r)
	if err != nil {
		return Extent{}, fmt.Errorf("reading certificate %s: %w", r.Serial, err)
	}
	if revocableNow(c) && !rev.cfg.Now().After(c.NotAfter) {
		return Extent{}, nil
	}

	// A limited revocation would replace one that has ended the chain, and so revive that chain.
	endedBy, err := rev.inventory.RevokedInChain(ctx, c.Serial)
	if err != nil {
		return Extent{}, err
	}
	return Extent{Only: endedBy == "", SameKey: true}, nil
}

// Covered is a certificate that the revocation of another one covers.
type Covered struct {
	*ca.Certificate
	By string        // the serial of that other certificate, or "" for a key that was named
	As ca.Revocation // the reason and the date that it gets
}

// Cover decides what a revocation covers besides the certificates that it names, for every interface:
//
//   - A key compromise covers every certificate that the thief of the key can use.
//   - Any reason except Superseded covers the renewal chains of all these certificates, since each member can get new ones.
//
// It returns the certificates that do not show the revocation yet. A named certificate needs only the fields of [Brief]; with only its Key,
// it stands for that key.
func (rev *Revoker) Cover(ctx context.Context, s Scope, named []*ca.Certificate) (covered []Covered, err error) {
	starts := map[string]string{} // the serials whose chains are covered, each with the named serial that led to it
	if s.coversChains() {
		if err := rev.addChainStarts(ctx, starts, named); err != nil {
			return nil, err
		}
	}

	if s.coversKeys() {
		if covered, err = rev.coverKeys(ctx, s, named, starts); err != nil {
			return nil, err
		}
	}
	if !s.coversChains() {
		return covered, nil
	}

	members, err := rev.inventory.Chains(ctx, slices.Collect(maps.Keys(starts)))
	if err != nil {
		return nil, err
	}

	// The members that are left have other keys. Nothing shows that those were stolen, so they must not be blocked.
	as := ca.Revocation{Reason: s.Reason}
	if s.Reason == ca.KeyCompromise {
		as.Reason = ca.PrivilegeWithdrawn
	}
	for _, m := range members {
		if as.Replaces(m.Revoked) {
			covered = append(covered, Covered{Certificate: m.Certificate, By: starts[m.Of], As: as})
		}
	}
	return covered, nil
}

// CoverKey returns all that [Revoker.RevokeKey] would revoke: the valid certificates of a key, and what those cover.
func (rev *Revoker) CoverKey(ctx context.Context, s Scope, key [32]byte) (covered []Covered, err error) {
	named := []*ca.Certificate{{Key: key}}
	as := ca.Revocation{Reason: s.Reason, Since: s.Since}
	for c, err := range rev.validWithKey(ctx, key) {
		if err != nil {
			return nil, err
		}

		named = append(named, c.cert)
		if as.Replaces(c.cert.Revoked) {
			covered = append(covered, Covered{Certificate: c.cert, As: as})
		}
	}

	s.SameKey = true
	more, err := rev.Cover(ctx, s, named)
	if err != nil {
		return nil, err
	}
	return append(covered, more...), nil
}

// Brief returns as much of a certificate as [Revoker.Cover] needs, for callers that collect very many.
func Brief(c *ca.Certificate) *ca.Certificate {
	return &ca.Certificate{Serial: c.Serial, Issuer: c.Issuer, Key: c.Key, Predecessor: c.Predecessor, Done: c.Done, Archived: c.Archived}
}

// addChainStarts adds the named certificates that can have a chain. An imported certificate has none, whatever its serial is.
func (rev *Revoker) addChainStarts(ctx context.Context, starts map[string]string, named []*ca.Certificate) error {
	for _, c := range named {
		if c.Serial == "" || c.Predecessor {
			continue
		}

		starts[c.Serial] = c.Serial
		if c.Archived {
			if err := rev.addArchivedChain(ctx, starts, c); err != nil {
				return err
			}
		}
	}
	return nil
}

// addArchivedChain adds the ancestor of a certificate whose link has left the database with it.
func (rev *Revoker) addArchivedChain(ctx context.Context, starts map[string]string, c *ca.Certificate) error {
	evidence, err := rev.inventory.Evidence(ctx, c)
	keptNone := errors.Is(err, audit.ErrNotFound) && !errors.Is(err, ca.ErrEvidenceGone)
	if err != nil && !keptNone {
		return err
	}

	if ancestor := credential.AncestorIn(evidence); ancestor != "" {
		starts[ancestor] = c.Serial
	}
	return nil
}

// keyPage is how many certificates of compromised keys are read at once.
const keyPage = 2000

// coverKeys returns the other certificates that the thief of the named certificates' keys can use. It adds to starts all certificates that
// the thief could have renewed, even if they have expired since.
func (rev *Revoker) coverKeys(
	ctx context.Context, s Scope, named []*ca.Certificate, starts map[string]string,
) (covered []Covered, err error) {
	byKey := map[[32]byte]string{}
	isNamed := map[string]bool{}
	for _, c := range named {
		byKey[c.Key] = c.Serial
		isNamed[listItemOf(c)] = true
	}

	now := rev.cfg.Now()
	as := ca.Revocation{Reason: ca.KeyCompromise, Since: s.Since}
	for keys := range slices.Chunk(slices.Collect(maps.Keys(byKey)), bulkPage) {
		for after := int64(math.MinInt64); ; {
			page, err := rev.cfg.Storage.Keys.AllCertificatesWithKeys(ctx, keys, after, keyPage)
			if err != nil {
				return nil, fmt.Errorf("looking for certificates with compromised keys: %w", err)
			}

			for _, c := range rev.inventory.Describe(page) {
				if isNamed[listItemOf(c)] {
					continue
				}
				if !c.Predecessor && !c.NotAfter.Before(s.Since) {
					starts[c.Serial] = byKey[c.Key]
				}
				if isExposed(c, s.Since, now) && as.Replaces(c.Revoked) {
					covered = append(covered, Covered{Certificate: c, By: byKey[c.Key], As: as})
				}
			}

			if len(page) < keyPage {
				break
			}
			after = page[len(page)-1].Place
		}
	}
	return covered, nil
}

// revokeCovered revokes what the revocation of the named certificates covers, and adds the outcome to b.
//
// It searches again after the first round. Until a chain has a revoked member it can renew, and after that no renewal is delivered.
func (rev *Revoker) revokeCovered(ctx context.Context, b *bulk, r BulkRequest, named []*ca.Certificate) error {
	tried := map[string]bool{}
	for range 2 {
		covered, err := rev.Cover(ctx, r.scope(), named)
		if err != nil {
			return err
		}

		covered = slices.DeleteFunc(covered, func(c Covered) bool { return tried[listItemOf(c.Certificate)] })
		if len(covered) == 0 {
			return nil
		}
		for _, c := range covered {
			tried[listItemOf(c.Certificate)] = true
		}

		rev.revokeEach(ctx, b, r, covered)
	}
	return nil
}

// revokeEach revokes covered certificates, each for its own reason.
func (rev *Revoker) revokeEach(ctx context.Context, b *bulk, r BulkRequest, covered []Covered) {
	// One failure must not leave the others valid, so this goes on even if the operation has stopped.
	concurrently(slices.Values(covered), func(c Covered) {
		if serial, err := r.refuseCovered(c); err != nil {
			b.countOutcome(serial, true, err)
			return
		}

		err := rev.revokeX509(ctx, r.single(c.Certificate, c.As))
		if WasRevoked(err) {
			return
		}

		b.countOutcome(c.Serial, false, err)
		if isRecorded(err) {
			b.noteAlso(c)
		}
	})
}

// refuseCovered says why the requester may not revoke a covered certificate, and under which serial that is reported. A certificate that
// the requester may not see stays anonymous.
func (r BulkRequest) refuseCovered(c Covered) (serial string, err error) {
	if r.May != nil {
		err = r.May(c.Certificate)
	}
	if isSerialNotFound(err) {
		return c.By, refusal.New(refusal.NotAllowed, "serial", "a certificate with the same key or of the same renewal chain stays valid, "+
			"because your role does not cover it; ask a registration-officer whose role has no limits to repeat the revocation")
	}
	if err != nil {
		return c.Serial, err
	}

	// Only officers revoke a CA.
	return c.Serial, c.EndEntity()
}
