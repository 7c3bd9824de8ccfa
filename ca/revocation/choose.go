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
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/internal/refusal"
)

// Chosen is a set of certificates that are to be revoked together: those that a search finds and that the requester may revoke.
// Digest identifies the set, so that nobody approves different certificates from those shown.
type Chosen struct {
	Number int
	More   bool // more matched than the limit; Digest is then meaningless
	Digest [32]byte
	First  []*ca.Certificate // the newest ones
	Brief  []*ca.Certificate // all of them, see [Brief]
	Query  ca.Query          // the query that found them
	list   []string          // see [ChosenList]
	listed map[string]bool   // the items of list, for lookups
}

// firstChosen is how many certificates First has at most.
const firstChosen = 10

// listItemOf returns how a [ChosenList] names a certificate. A serial alone is not unique among issuers.
func listItemOf(c *ca.Certificate) string { return c.Issuer + "/" + c.Serial }

// Has reports whether a certificate is in the set.
func (c *Chosen) Has(x *ca.Certificate) bool { return c.listed[listItemOf(x)] }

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
	out := Chosen{listed: map[string]bool{}}
	terms, err := certsearch.Parse(search, q.At)
	if err != nil {
		return out, err
	}

	// Expired certificates are not on CRLs, so they are never chosen. A search for them is not even run, as it could read
	// millions to find none.
	if slices.ContainsFunc(terms, asksForExpired) {
		terms = nil
	}

	if len(terms) > 0 {
		q.Terms = append(terms, certsearch.Term{Not: true, Key: certsearch.ByState, Text: string(certsearch.Expired)},
			certsearch.Term{Not: true, Key: certsearch.ByState, Text: string(certsearch.Revoked)})
	}
	q.Limit = 501 // one page shows whether there are more than the 500 that the console counts at first
	q.Exhaustive = &ca.InventoryCheck{}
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

			item := listItemOf(c)
			out.listed[item] = true
			out.list = append(out.list, item)
			out.Brief = append(out.Brief, Brief(c))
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

func asksForExpired(t certsearch.Term) bool {
	aboutExpired := t.Key == certsearch.ByState && t.Text == string(certsearch.Expired)
	return aboutExpired && !t.Not
}

// digestOf returns the SHA-256 of the items of a list, each on a line of its own. Officers sign it.
func digestOf(list []string) [32]byte {
	all := sha256.New()
	for _, item := range list {
		fmt.Fprintln(all, item)
	}
	return [32]byte(all.Sum(nil))
}

// ChosenList is how chosen certificates are stored until officers have decided. Searching again at that point would let the
// holder of any one of them block the whole revocation, by revoking or renewing it in the meantime.
type ChosenList struct {
	Version      int      `json:"version"` // 1
	ID           string   `json:"id"`      // a random salt, so that the content cannot be guessed from its hash in the audit log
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

	p.List = r.Entry
	p.Number = c.Number
	p.Digest = hex.EncodeToString(c.Digest[:])
	return nil
}

// ReadChosen reads the list stored in a record.
func ReadChosen(r *ca.ReportRecord) (l ChosenList, err error) {
	if err = json.Unmarshal(r.Body, &l); err == nil && r.Issuer != "" {
		err = refusal.New(refusal.NotFound, "list", "entry %d of the audit log does not record a list of certificates", r.Entry)
	}
	return l, err
}

// reasonForEndEntity reads the name of a reason for which an end-entity certificate can be revoked.
func reasonForEndEntity(name string) (ca.Reason, error) {
	for _, r := range allowedReasons {
		if r.String() == name {
			return r, checkReason(r, false)
		}
	}
	return 0, checkReason(-1, false) // this refusal lists the allowed reasons
}

// MayRevokeFor refuses a cause that is not valid for end-entity certificates.
func MayRevokeFor(cause string) error {
	_, err := reasonForEndEntity(cause)
	return err
}

// RevokeChosen revokes what officers decided on: the certificates of the list that p names, and what those [Revoker.Cover]. The act is
// quorum.RevokeManyAct. Certificates revoked in the meantime are unchanged.
func (rev *Revoker) RevokeChosen(ctx context.Context, g *admin.Grant, p admin.RevokeManyParameters) (BulkResult, error) {
	reason, err := reasonForEndEntity(p.Cause)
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

	// The officers signed the number and the digest of the certificates. The stored list must match both, and the act that is
	// spent is built from the list itself.
	digest := chosen.Digest()
	if len(chosen.Certificates) != p.Number || hex.EncodeToString(digest[:]) != p.Digest {
		return BulkResult{}, refusal.New(refusal.NotFound, "list",
			"the list of entry %d has different certificates, so none was revoked; ask again", p.List)
	}
	if err := g.Spend(quorum.RevokeManyAct(p.Number, digest, p.Cause)); err != nil {
		return BulkResult{}, fmt.Errorf("revoking certificates: %w", err)
	}

	counted := func(c *ca.Certificate) error {
		if !revocableNow(c) {
			return refusal.New(refusal.AlreadyRevoked, "serial", "certificate %s is already revoked", c.Serial)
		}
		return c.EndEntity()
	}

	r := BulkRequest{Reason: reason, Comment: p.Reason, Requester: "officers", Counted: counted, grant: g.Hash()}
	return rev.revokeAll(ctx, &bulk{}, r,
		func(yield func(candidate, error) bool) {
			for _, item := range chosen.Certificates {
				c, err := rev.findListed(ctx, item)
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
func (rev *Revoker) findListed(ctx context.Context, item string) (*ca.Certificate, error) {
	at := strings.LastIndexByte(item, '/')
	is, err := rev.registry.Issuer(item[:max(at, 0)])
	if err != nil {
		return nil, err
	}

	serial, err := ca.ParseSerial(item[at+1:])
	if err != nil {
		return nil, err
	}

	c, err := rev.cfg.Storage.Certificates.Certificate(ctx, is.SPKI(), serial)
	if errors.Is(err, audit.ErrNotFound) {
		c, err = rev.cfg.Storage.Certificates.Foreign(ctx, is.SPKI(), serial)
	}
	if err != nil {
		return nil, fmt.Errorf("looking up certificate %s: %w", item, err)
	}

	return rev.registry.Describe(c), nil
}
