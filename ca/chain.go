package ca

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
)

// ChainRows reads renewal chains. A chain is a certificate and all that it has authorized, directly or not: at POST /api/v1/renew, by EST
// or by SCEP. A certificate that merely has the same names is not part of it. Serials are in hex.
type ChainRows interface {
	// RenewalLinks returns the links from and to a few hundred serials. It may leave out renewals that had expired at a time.
	RenewalLinks(ctx context.Context, serials []string, at time.Time) ([]RenewalLink, error)
	// UnexpiredRenewals returns the links of all renewals that had not expired at a time.
	UnexpiredRenewals(ctx context.Context, at time.Time) ([]RenewalLink, error)
	// ChainRevocations returns those of the [ChainRows.AccessEndings] that concern the chain with a first certificate.
	ChainRevocations(ctx context.Context, first string, at time.Time) ([]RevokedSerial, error)
	// AccessEndings lists an issuer's revocations by serial, except those for Superseded and the holds that had expired at a time.
	AccessEndings(ctx context.Context, issuer [32]byte, after []byte, at time.Time, limit int) ([]RevokedSerial, error)
}

// RenewalLink ties a renewal to its chain. Its serial may belong to an issuance that has failed.
type RenewalLink struct {
	Serial   string
	Ancestor string         // the first certificate of the chain; for renewals before release 0.4.0, the previous certificate
	Evidence audit.Evidence // may lack the facts about the profile and the linter
}

// ChainEndFact names the fact of a certificate's evidence that has the time beyond which it must not be renewed, in RFC 3339.
const ChainEndFact = "renewable-until"

// serialsAtOnce is how many serials one query takes.
const serialsAtOnce = 256

// ChainMember is a certificate of a renewal chain.
type ChainMember struct {
	*Certificate
	Of string // the given serial that led to it
}

// Chains returns the unexpired certificates of the renewal chains that have the given serials, except those serials themselves.
func (inv *Inventory) Chains(ctx context.Context, serials []string) ([]ChainMember, error) {
	now := inv.cfg.Now()
	foundBy := map[string]string{}
	for _, serial := range serials {
		foundBy[serial] = serial
	}

	// A breadth-first search along the links, in both directions. It usually takes one step to the first certificate, and one back.
	var found []string
	for frontier := serials; len(frontier) > 0; {
		known := len(found)
		for some := range slices.Chunk(frontier, serialsAtOnce) {
			links, err := inv.cfg.Storage.Chains.RenewalLinks(ctx, some, now)
			if err != nil {
				return nil, fmt.Errorf("looking for renewals: %w", err)
			}

			for _, link := range links {
				from, to := link.Serial, link.Ancestor
				if foundBy[from] == "" {
					from, to = to, from
				}
				if foundBy[to] == "" {
					foundBy[to] = foundBy[from]
					found = append(found, to)
				}
			}
		}
		frontier = found[known:]
	}

	certs, err := inv.Issued(ctx, found)
	if err != nil {
		return nil, err
	}

	var members []ChainMember
	for _, c := range certs {
		if !now.After(c.NotAfter) {
			members = append(members, ChainMember{Certificate: c, Of: foundBy[c.Serial]})
		}
	}
	return members, nil
}

// Issued returns the certificates with some serials that were issued here and are not archived, oldest first.
func (inv *Inventory) Issued(ctx context.Context, serials []string) (out []*Certificate, err error) {
	var issuers [][32]byte
	for _, i := range inv.registry.All() {
		issuers = append(issuers, i.spki)
	}

	for some := range slices.Chunk(serials, serialsAtOnce) {
		octets := make([][]byte, len(some))
		for i, serial := range some {
			if octets[i], err = hex.DecodeString(serial); err != nil {
				return nil, fmt.Errorf("reading the serial %q: %w", serial, err)
			}
		}

		rows, _, err := inv.cfg.Storage.Certificates.BySerials(ctx, issuers, octets)
		if err != nil {
			return nil, fmt.Errorf("looking for certificates by their serials: %w", err)
		}
		out = append(out, inv.Describe(rows)...)
	}

	slices.SortFunc(out, func(a, b *Certificate) int { return cmp.Compare(a.Done, b.Done) })
	return out, nil
}

// UnexpiredRenewals returns the links of all renewals that have not expired.
func (inv *Inventory) UnexpiredRenewals(ctx context.Context) ([]RenewalLink, error) {
	return inv.cfg.Storage.Chains.UnexpiredRenewals(ctx, inv.cfg.Now())
}

// RevokedInChain returns the serial of a certificate whose revocation has ended the chain with a first certificate, or "".
func (inv *Inventory) RevokedInChain(ctx context.Context, first string) (string, error) {
	revoked, err := inv.cfg.Storage.Chains.ChainRevocations(ctx, first, inv.cfg.Now())
	if err != nil {
		return "", fmt.Errorf("looking for revocations in the renewal chain of %s: %w", first, err)
	}

	for _, r := range revoked {
		limited, err := inv.IsLimited(ctx, r)
		if err != nil {
			return "", err
		}
		if !limited {
			return hex.EncodeToString(r.Serial), nil
		}
	}
	return "", nil
}

// IsLimited reports whether the requester of a revocation has chosen to spare the renewal chain.
func (inv *Inventory) IsLimited(ctx context.Context, r RevokedSerial) (bool, error) {
	entry, err := inv.cfg.Ledger.Leaf(ctx, r.Leaf)
	if err != nil {
		return false, fmt.Errorf("reading the revocation of %x: %w", r.Serial, err)
	}

	state, _ := entry.Get(audit.TagState)
	return string(state) == StateLimited, nil
}

// StateLimited is the audit.TagState of a revocation whose requester has chosen to spare the renewal chain.
const StateLimited = "only"

// isForTLS reports whether a certificate with these usages is for TLS.
func isForTLS(usages []x509.ExtKeyUsage) bool {
	return slices.Contains(usages, x509.ExtKeyUsageClientAuth) || slices.Contains(usages, x509.ExtKeyUsageServerAuth)
}
