package ca

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/certsearch"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Inventory finds the certificates that were issued here or imported.
type Inventory struct {
	cfg      *Config
	registry *Registry
}

// The inventory is what searches query: a narrow row for each certificate, with its indexes. It follows the certificates in
// batches, at most a second behind, so that issuing pays for none of them; newer certificates are examined directly.

// InventoryRow is a certificate as searches see it.
type InventoryRow struct {
	Done      uint64 // as in the certificate's own row
	Issuer    [32]byte
	Serial    []byte
	Profile   string
	Requester string
	CN        string // common name, lower case
	Names     string // values of the subject alternative names, lower case, space-separated
	NotAfter  time.Time
	Due       time.Time // when two thirds of its lifetime have passed
	Chain     [16]byte  // the same for all certificates that renew one another
	SPKI      []byte    // SHA-256, of a certificate that another CA issued; otherwise nil
}

// PutInventory adds the certificates that follow the one with the done entry After, in their order. If the inventory has
// advanced in the meantime, it fails with audit.ErrConflict.
type PutInventory struct {
	After uint64
	Rows  []InventoryRow
}

// Unlisted is what the inventory does not have yet.
type Unlisted struct {
	After        uint64              // done entry of the newest certificate that it has
	Certificates []StoredCertificate // the next ones, oldest first
	Names        bool                // the substring index still lags behind the inventory
}

// Projection implements [audit.Projection].
func (PutInventory) Projection() {}

// RenewalDue returns when two thirds of a lifetime have passed, which is when ACME clients renew.
func RenewalDue(notBefore, notAfter time.Time) time.Time {
	return notAfter.Add(-notAfter.Sub(notBefore) / 3).Truncate(time.Second)
}

func nameText(names []san.Name) string {
	out := make([]string, len(names))
	for i, n := range names {
		out[i] = strings.ToLower(n.Value)
	}
	return strings.Join(out, " ")
}

// inventoryRow makes the row of a certificate.
func inventoryRow(s *StoredCertificate) (InventoryRow, error) {
	c, err := certfile.Parse(s.DER)
	if err != nil {
		return InventoryRow{}, fmt.Errorf("reading stored certificate %x: %w", s.Serial, err)
	}

	r := InventoryRow{
		Done:      s.Done,
		Issuer:    s.Issuer,
		Serial:    s.Serial,
		Profile:   s.Profile,
		Requester: s.Requester,
		CN:        strings.ToLower(strings.ToValidUTF8(strings.ReplaceAll(certfile.CommonNames(c.Subject), "\x00", ""), "")),
		Names:     nameText(s.Names),
		NotAfter:  s.NotAfter,
		Due:       RenewalDue(s.NotBefore, s.NotAfter),
		Chain:     Lineage(s.Profile, s.Names, c.RawSubject),
	}

	return r, nil
}

// Lineage is the same for all certificates that renew one another. subject is DER, and counts only if there are no names.
func Lineage(profile string, names []san.Name, subject []byte) [16]byte {
	var same []string
	for _, n := range names {
		same = append(same, n.String())
	}

	slices.Sort(same)
	same = slices.Compact(same)
	if len(same) == 0 {
		same = []string{string(subject)}
	}

	h := sha256.Sum256([]byte(profile + "\x00" + strings.Join(same, "\x00")))
	return [16]byte(h[:])
}

// How the inventory follows: small batches, and pauses four times as long as the writes take, so that issuance, which shares
// the queue, is barely slowed.
const (
	inventoryBatch = 200
	inventoryPause = time.Second
	inventoryShare = 4
)

// follow adds one batch.
func (inv *Inventory) follow(ctx context.Context) (added int, err error) {
	u, err := inv.cfg.Storage.Inventory.NotInInventory(ctx, inventoryBatch)
	if err != nil || len(u.Certificates) == 0 && !u.Names {
		return 0, err
	}

	rows := make([]InventoryRow, len(u.Certificates))
	for i := range rows {
		if rows[i], err = inventoryRow(&u.Certificates[i]); err != nil {
			return 0, err
		}
	}

	err = inv.cfg.Ledger.Write(ctx, PutInventory{After: u.After, Rows: rows})
	if errors.Is(err, audit.ErrConflict) { // another node was quicker
		return 0, nil
	}
	if u.Names {
		return inventoryBatch, err
	}

	return len(rows), err
}

// RunInventory lets the inventory follow the certificates until ctx is done. Failures are retried; meanwhile searches examine
// the missing certificates directly.
func (inv *Inventory) RunInventory(ctx context.Context) error {
	failing := false
	for {
		begin := time.Now()
		n, err := inv.follow(ctx)
		if err == nil {
			var more bool
			if more, err = inv.cfg.Storage.Inventory.IndexNames(ctx); more {
				n = inventoryBatch
			}
		}

		if ctx.Err() != nil {
			return nil
		}
		if err != nil && !failing {
			inv.cfg.Log.Warn("the inventory is falling behind the certificates; searches will be slower", "err", err)
		}

		failing = err != nil
		pause := inventoryPause
		if n == inventoryBatch {
			pause = inventoryShare * time.Since(begin)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}

// Readable returns the scope of the certificates that someone may read.
func Readable(who admin.Principal) []Scope { return scopesOf(who, admin.ReadCertificates) }

// Revocable returns the scope of those that someone may revoke.
func Revocable(who admin.Principal) []Scope { return scopesOf(who, admin.RevokeCertificates) }

func scopesOf(who admin.Principal, p admin.Permission) []Scope {
	on, everything := who.Reach(p)
	if everything {
		return nil
	}
	out := make([]Scope, len(on)) // not nil, even if it is empty
	for i, r := range on {
		out[i] = Scope{Issuer: r.Issuer, Profile: r.Profile}
	}
	return out
}

// Page is a part of the certificates that a query finds.
type Page struct {
	Certificates []*Certificate // newest first
	// Next is the Before of the next page, 0 after the last. A page can be short, or empty, and yet have a next one: no
	// search examines more than it can in a few milliseconds.
	Next int64
}

// ParseNext reads the Next of a page that comes back as text.
func ParseNext(s string) (int64, error) {
	n, err := strconv.ParseInt(s, 10, 64)
	if err == nil && n <= 0 && n > -1<<61 { // certificates of other CAs are far below 0
		err = fmt.Errorf("%d is not a valid position", n)
	}
	return n, err
}

// maxFresh bounds the certificates without a row in the inventory that one page examines.
const maxFresh = 2000

// Certificates finds certificates, newest first.
func (inv *Inventory) Certificates(ctx context.Context, q Query) (Page, error) {
	if q.At.IsZero() {
		q.At = inv.cfg.Now()
	}

	for _, t := range q.Terms {
		if t.Key == certsearch.ByIssuer && !inv.registry.HasIssuer(t.Text) {
			return Page{}, &certsearch.Error{
				Fault:   "issuer",
				Word:    refusal.Clip(t.Text),
				Allowed: strings.Join(inv.registry.issuerNames(), ", "),
			}
		}
	}

	var p Page
	if len(q.Terms) == 0 && q.Within == nil && q.Before >= 0 {
		rows, err := inv.cfg.Storage.Inventory.Newest(ctx, uint64(q.Before), 0, q.Limit+1)
		if err != nil {
			return p, err
		}
		p.add(inv.registry, rows[:min(len(rows), q.Limit)])
		if len(rows) > q.Limit {
			p.Next = rows[q.Limit-1].Place
			return p, nil
		}
		return p, inv.appendForeign(ctx, q, &p)
	}

	// Certificates not yet in the inventory are newer than all that are.
	mark, err := inv.cfg.Storage.Inventory.InventoryMark(ctx)
	if err != nil {
		return p, err
	}

	for looked := 0; q.Before == 0 || q.Before > int64(mark)+1; {
		rows, err := inv.cfg.Storage.Inventory.Newest(ctx, uint64(q.Before), mark, 200)
		if err != nil {
			return p, err
		}

		for i := range rows {
			c := inv.registry.Describe(&rows[i])
			q.Before = rows[i].Place
			if q.Matches(c) {
				p.Certificates = append(p.Certificates, c)
			}
			if looked++; len(p.Certificates) == q.Limit || looked == maxFresh {
				p.Next = q.Before
				return p, nil
			}
		}

		if len(rows) < 200 {
			q.Before = int64(mark) + 1
		}
	}

	q.Limit -= len(p.Certificates)
	rows, next, err := inv.cfg.Storage.Inventory.Certificates(ctx, q)
	if err != nil {
		return p, err
	}
	p.add(inv.registry, rows)
	p.Next = next
	return p, nil
}

// appendForeign appends other CAs' certificates to a page once this CA's are exhausted.
func (inv *Inventory) appendForeign(ctx context.Context, q Query, p *Page) error {
	room := q.Limit - len(p.Certificates)
	q.Before, q.Limit = 1, max(1, room)
	rows, next, err := inv.cfg.Storage.Inventory.Certificates(ctx, q)
	if err != nil {
		return err
	}
	if room == 0 && len(rows) > 0 {
		p.Next = 1
		return nil
	}

	p.add(inv.registry, rows)
	p.Next = next
	return nil
}

// add appends certificates to a page. Records from other CAs may be imported before their issuer, and belong to no issuer
// until then.
func (p *Page) add(reg *Registry, rows []StoredCertificate) {
	for i := range rows {
		if c := reg.Describe(&rows[i]); c.Issuer != "" {
			p.Certificates = append(p.Certificates, c)
		}
	}
}

// Describe completes stored certificates with their issuers and receipts.
func (inv *Inventory) Describe(rows []StoredCertificate) []*Certificate {
	var p Page
	p.add(inv.registry, rows)
	return p.Certificates
}

// Renewal is a certificate's predecessor and successor: the nearest ones with the same names and profile. Serials in
// lower-case hex, "" if there is none. One that was revoked before the certificate expired is not its successor.
type Renewal struct {
	Renews    string
	RenewedBy string
}

// Renewal finds the neighbours of a certificate. A new one shows up a second later.
func (inv *Inventory) Renewal(ctx context.Context, c *Certificate) (Renewal, error) {
	if c.Predecessor {
		return Renewal{}, nil
	}
	return inv.cfg.Storage.Inventory.Renewal(ctx, c.Done)
}

// ExpiryCount is how many certificates of an issuer and a profile expire on a day. Revoked ones do not count.
type ExpiryCount struct {
	Day          time.Time // start of the day, UTC
	Issuer       string
	Profile      string
	Certificates int
	Renewed      int // of them: a later certificate has the same names and profile
}

// Expiry counts the certificates that expire in a half-open range of days, by day, issuer and profile; within as in [Query].
func (inv *Inventory) Expiry(ctx context.Context, from, until time.Time, within []Scope) ([]ExpiryCount, error) {
	all, err := inv.cfg.Storage.Inventory.Expiry(ctx, from, until)
	if err != nil || within == nil {
		return all, err
	}
	return slices.DeleteFunc(all, func(e ExpiryCount) bool {
		return !slices.ContainsFunc(within, func(s Scope) bool {
			return (s.Issuer == "" || s.Issuer == e.Issuer) && (s.Profile == "" || s.Profile == e.Profile)
		})
	}), nil
}
