package revocation

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/internal/refusal"
)

// Chosen are certificates that are to be revoked together: what a search finds and someone may revoke. Digest identifies the
// set, so that nobody approves different certificates from those shown.
type Chosen struct {
	Number int
	More   bool // more matched than the limit; Digest is then meaningless
	Digest [32]byte
	First  []*ca.Certificate // the newest ones
	Query  ca.Query          // that found them
	list   []string          // see [ChosenList]
	these  map[string]bool
}

// firstChosen is how many certificates First has at most.
const firstChosen = 10

func placeIn(c *ca.Certificate) string { return c.Issuer + "/" + c.Serial }

// Has reports whether a certificate is one of them.
func (c *Chosen) Has(x *ca.Certificate) bool { return c.these[placeIn(x)] }

// revocableNow reports whether a certificate could be revoked: it is good or on hold.
func revocableNow(c *ca.Certificate) bool {
	return c.Revoked == nil || c.Revoked.Reason == ca.CertificateHold
}

// Choose collects up to limit certificates that match a user's search; q gives the time and what the user may see. An empty
// search matches none. find is [ca.Inventory.Certificates]; may refuses a certificate by returning an error.
func Choose(
	ctx context.Context, find func(context.Context, ca.Query) (ca.Page, error),
	search string, q ca.Query, limit int, may func(*ca.Certificate) error,
) (Chosen, error) {
	out := Chosen{these: map[string]bool{}}
	terms, err := certsearch.Parse(search, q.At)
	if err != nil {
		return out, err
	}

	if slices.ContainsFunc(terms, func(t certsearch.Term) bool {
		return t.Key == certsearch.ByState && !t.Not && t.Text == string(certsearch.Expired)
	}) {
		terms = nil // none of them could be chosen, and there may be millions
	}

	if len(terms) > 0 { // expired certificates are not on CRLs
		q.Terms = append(terms, certsearch.Term{Not: true, Key: certsearch.ByState, Text: string(certsearch.Expired)},
			certsearch.Term{Not: true, Key: certsearch.ByState, Text: string(certsearch.Revoked)})
	}
	q.Limit = 500
	out.Query = q

	for more := len(terms) > 0; more; more = q.Before != 0 {
		page, err := find(ctx, q)
		if err != nil {
			return out, err
		}

		for _, c := range page.Certificates {
			if !revocableNow(c) || may(c) != nil {
				continue
			}
			if out.Number == limit {
				out.More = true
				return out, nil
			}

			out.these[placeIn(c)], out.list = true, append(out.list, placeIn(c))
			out.Number++
			if len(out.First) < firstChosen {
				out.First = append(out.First, c)
			}
		}

		q.Before = page.Next
	}

	out.Digest = digestOf(out.list)
	return out, nil
}

func digestOf(list []string) [32]byte {
	all := sha256.New()
	for _, place := range list {
		fmt.Fprintln(all, place)
	}
	return [32]byte(all.Sum(nil))
}

// ChosenList is how chosen certificates are stored until officers have decided. Searching again at that point would let the
// holder of any one of them block the whole revocation, by revoking or renewing it in the meantime.
type ChosenList struct {
	Version      int      `json:"version"` // 1
	ID           string   `json:"id"`      // random: a hash does not reveal the content
	Search       string   `json:"search"`
	By           string   `json:"by"`
	Certificates []string `json:"certificates"` // ISSUER/SERIAL of each, in the order found
}

// List returns what someone asks officers to revoke.
func (c *Chosen) List(search, by string) ChosenList {
	return ChosenList{Version: 1, ID: rand.Text(), Search: search, By: by, Certificates: c.list}
}

// Digest returns the digest of the [Chosen].
func (l *ChosenList) Digest() [32]byte { return digestOf(l.Certificates) }

// KeepChosen records the list for the officers and fills in the matching fields of p. by and client identify the requester.
func (rev *Revoker) KeepChosen(ctx context.Context, c *Chosen, p *admin.RevokeManyParameters, by, client string) error {
	body, err := json.MarshalIndent(c.List(p.Search, by), "", " ")
	if err != nil {
		return fmt.Errorf("writing the list of certificates: %w", err)
	}

	var f audit.Fields
	f.Text(audit.TagRequester, by)
	f.Text(audit.TagReason, "certificates that officers are asked to revoke")
	r, err := rev.archive.Keep(ctx, "", f, append(body, '\n'), client)
	if err != nil {
		return err
	}
	p.List, p.Number, p.Digest = r.Entry, c.Number, hex.EncodeToString(c.Digest[:])
	return nil
}

// ReadChosen reads the list stored in a record.
func ReadChosen(r *ca.ReportRecord) (l ChosenList, err error) {
	if err = json.Unmarshal(r.Body, &l); err == nil && r.Issuer != "" {
		err = refusal.New(refusal.NotFound, "list", "entry %d of the ledger does not record a list of certificates", r.Entry)
	}
	return l, err
}

func causeOf(name string) (ca.Reason, error) {
	for _, r := range revocable {
		if r.String() == name {
			return r, checkReason(r, false)
		}
	}
	return 0, checkReason(-1, false)
}

// MayRevokeFor refuses a cause that is not valid for end-entity certificates.
func MayRevokeFor(cause string) error {
	_, err := causeOf(cause)
	return err
}

// RevokeChosen revokes what officers decided on: exactly the certificates of the list that p names. The act is
// admin.RevokeManyAct. Those revoked in the meantime are unchanged.
func (rev *Revoker) RevokeChosen(ctx context.Context, g *admin.Grant, p admin.RevokeManyParameters) (BulkResult, error) {
	reason, err := causeOf(p.Cause)
	if err != nil {
		return BulkResult{}, err
	}

	kept, err := rev.archive.Report(ctx, p.List)
	if err != nil {
		return BulkResult{}, err
	}
	chosen, err := ReadChosen(kept)
	if err != nil {
		return BulkResult{}, err
	}

	digest := chosen.Digest()
	if len(chosen.Certificates) != p.Number || hex.EncodeToString(digest[:]) != p.Digest {
		return BulkResult{}, refusal.New(refusal.NotFound, "list",
			"the list of entry %d has different certificates, so none was revoked; ask again", p.List)
	}
	if err := g.Spend(admin.RevokeManyAct(p.Number, digest, p.Cause)); err != nil {
		return BulkResult{}, fmt.Errorf("revoking certificates: %w", err)
	}

	may := func(c *ca.Certificate) error {
		if !revocableNow(c) {
			return refusal.New(refusal.AlreadyRevoked, "serial", "certificate %s is already revoked", c.Serial)
		}
		return c.EndEntity()
	}

	return rev.revokeAll(ctx, BulkRequest{Reason: reason, Requester: "officers", May: may, grant: g.Hash()},
		func(yield func(candidate, error) bool) {
			for _, place := range chosen.Certificates {
				c, err := rev.findListed(ctx, place)
				if err != nil {
					yield(candidate{}, err)
					return
				}
				if !yield(candidate{serial: c.Serial, cert: c}, nil) {
					return
				}
			}
		})
}

// findListed finds a certificate by its item in a list.
func (rev *Revoker) findListed(ctx context.Context, place string) (*ca.Certificate, error) {
	at := strings.LastIndexByte(place, '/')
	is, err := rev.registry.Issuer(place[:max(at, 0)])
	if err != nil {
		return nil, err
	}

	serial, err := ca.ParseSerial(place[at+1:])
	if err != nil {
		return nil, err
	}

	c, err := rev.cfg.Storage.Certificates.Certificate(ctx, is.SPKI(), serial)
	if errors.Is(err, audit.ErrNotFound) {
		c, err = rev.cfg.Storage.Certificates.Foreign(ctx, is.SPKI(), serial)
	}
	if err != nil {
		return nil, fmt.Errorf("looking up certificate %s: %w", place, err)
	}

	return rev.registry.Describe(c), nil
}
