package revocation

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/ca"
)

// Escaped lists the certificates that a recorded revocation covers, and that are valid all the same. Releases up to 0.5.0 left those. So
// does a revocation that is interrupted, or whose requester may revoke only a part. What a requester chose to spare is not listed.
func (rev *Revoker) Escaped(ctx context.Context) (escaped []Covered, err error) {
	position := map[string]int{}
	for _, is := range rev.registry.All() {
		for after := []byte{}; ; {
			page, err := rev.cfg.Storage.Chains.AccessEndings(ctx, is.SPKI(), after, rev.cfg.Now(), bulkPage)
			if err != nil {
				return nil, fmt.Errorf("reading the revocations of %s: %w", is.Name(), err)
			}

			found, err := rev.escapedFrom(ctx, is, page)
			if err != nil {
				return nil, err
			}

			// A certificate that several revocations cover gets the gravest reason.
			for _, c := range found {
				at, listed := position[listItemOf(c.Certificate)]
				if !listed {
					position[listItemOf(c.Certificate)] = len(escaped)
					escaped = append(escaped, c)
				} else if c.As.Replaces(&escaped[at].As) {
					escaped[at] = c
				}
			}

			if len(page) < bulkPage {
				break
			}
			after = page[len(page)-1].Serial
		}
	}
	return escaped, nil
}

// escapedFrom returns what has escaped some revocations of an issuer.
func (rev *Revoker) escapedFrom(ctx context.Context, is *ca.Issuer, page []ca.RevokedSerial) (escaped []Covered, err error) {
	revoked, err := rev.revokedCertificates(ctx, is, page)
	if err != nil {
		return nil, err
	}

	// Usually nothing has escaped, and a few queries show that for the whole page. Only the suspects are examined one by one.
	for {
		suspects, err := rev.suspects(ctx, revoked)
		if err != nil {
			return nil, err
		}
		if len(suspects) == 0 {
			return escaped, nil
		}

		for _, r := range page {
			serial := hex.EncodeToString(r.Serial)
			if !suspects[serial] {
				continue
			}

			found, err := rev.escapedFromOne(ctx, r, revoked[serial])
			if err != nil {
				return nil, err
			}
			escaped = append(escaped, found...)
			delete(revoked, serial)
		}
	}
}

// suspects returns the serials of revoked certificates that cover something under the widest scope. Of those that share a chain or a key,
// it may return only one.
func (rev *Revoker) suspects(ctx context.Context, revoked map[string]*ca.Certificate) (map[string]bool, error) {
	byScope := map[Scope][]*ca.Certificate{}
	for _, c := range revoked {
		scope := Scope{Reason: ca.Unspecified}
		if c.Revoked.Reason == ca.KeyCompromise {
			scope.Reason = ca.KeyCompromise
		}
		byScope[scope] = append(byScope[scope], c)
	}

	suspects := map[string]bool{}
	for scope, named := range byScope {
		covered, err := rev.Cover(ctx, scope, named)
		if err != nil {
			return nil, err
		}
		for _, c := range covered {
			suspects[c.By] = true
		}
	}
	return suspects, nil
}

// revokedCertificates returns the end-entity certificates of some revocations, by serial. Imported certificates have no chains, so only
// their keys matter.
func (rev *Revoker) revokedCertificates(ctx context.Context, is *ca.Issuer, page []ca.RevokedSerial) (map[string]*ca.Certificate, error) {
	var serials [][]byte
	for _, r := range page {
		serials = append(serials, r.Serial)
	}
	rows, imported, err := rev.cfg.Storage.Certificates.BySerials(ctx, [][32]byte{is.SPKI()}, serials)
	if err != nil {
		return nil, fmt.Errorf("reading revoked certificates: %w", err)
	}

	for _, r := range page {
		if r.Reason != ca.KeyCompromise || !imported[string(r.Serial)] {
			continue
		}
		row, err := rev.cfg.Storage.Certificates.Foreign(ctx, is.SPKI(), r.Serial)
		if err != nil {
			return nil, fmt.Errorf("reading the revoked certificate %x: %w", r.Serial, err)
		}
		rows = append(rows, *row)
	}

	revoked := map[string]*ca.Certificate{}
	for _, c := range rev.inventory.Describe(rows) {
		if c.Revoked != nil && c.EndEntity() == nil {
			revoked[c.Serial] = c
		}
	}
	return revoked, nil
}

func (rev *Revoker) escapedFromOne(ctx context.Context, r ca.RevokedSerial, c *ca.Certificate) ([]Covered, error) {
	scope := Scope{Reason: r.Reason, Since: r.Since}

	// Somebody who has unblocked a key has decided that it was not compromised after all.
	if r.Reason == ca.KeyCompromise {
		_, err := rev.cfg.Storage.Keys.BlockedKey(ctx, c.Key)
		if errors.Is(err, audit.ErrNotFound) {
			scope = Scope{Reason: ca.PrivilegeWithdrawn}
		} else if err != nil {
			return nil, fmt.Errorf("looking up the key of certificate %s: %w", c.Serial, err)
		}
	}

	covered, err := rev.Cover(ctx, scope, []*ca.Certificate{c})
	if err != nil {
		return nil, err
	}
	if len(covered) == 0 {
		return nil, nil
	}

	limited, err := rev.inventory.IsLimited(ctx, r)
	if err != nil {
		return nil, err
	}
	if limited {
		return nil, nil
	}
	return covered, nil
}

// RevokeEscaped revokes what [Revoker.Escaped] lists. Each certificate gets the reason of the revocation that covers it, so r has none.
func (rev *Revoker) RevokeEscaped(ctx context.Context, r BulkRequest) (BulkResult, error) {
	escaped, err := rev.Escaped(ctx)
	if err != nil {
		return BulkResult{}, err
	}

	b := &bulk{}
	rev.revokeEach(ctx, b, r, escaped)
	return b.result()
}
