package ca

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca/certsearch"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Inventory finds the certificates that were issued here or imported.
//
// Searches query a secondary table, also called the inventory, which has a narrow, indexed row for each certificate. It is
// filled in the background, in batches and about a second behind, so that issuance does not pay for its indexes. A search
// examines newer certificates directly.
type Inventory struct {
	cfg      *Config
	registry *Registry

	archiveHungAt atomic.Int64 // when a renewal last gave up waiting for the archive, in seconds since 1970
}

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

// PutInventory adds the certificates that follow the certificate with the done entry After, in their order. It is a compare-and-swap: if
// the inventory has advanced in the meantime, it fails with audit.ErrConflict.
type PutInventory struct {
	After uint64
	Rows  []InventoryRow
}

// NewPutInventory returns the row change that adds some certificates.
func NewPutInventory(after uint64, certificates []StoredCertificate) (put PutInventory, err error) {
	put = PutInventory{After: after, Rows: make([]InventoryRow, len(certificates))}
	for i := range certificates {
		if put.Rows[i], err = inventoryRow(&certificates[i]); err != nil {
			return PutInventory{}, err
		}
	}
	return put, nil
}

// Unlisted holds the certificates that the inventory does not have yet.
type Unlisted struct {
	After        uint64              // done entry of the newest certificate that it has
	Certificates []StoredCertificate // the next certificates, oldest first
	Names        bool                // the substring index still lags behind the inventory
}

// RowChange implements [audit.RowChange].
func (PutInventory) RowChange() {}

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

// Lineage returns an identifier that is the same for all certificates that renew one another. It is a hash of the profile and the
// set of names, or of the profile and the subject (DER) if there are no names.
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

// The inventory's writes share the audit log's queue with issuance. So they come in small batches, and while there is a backlog, each is
// followed by a pause that is inventoryShare times as long as it took.
const (
	inventoryBatch = 200
	inventoryPause = time.Second
	inventoryShare = 4
)

// inventoryYield is how long a node leaves the inventory to another node that was faster. Each conflict holds up a batch of the audit log.
const inventoryYield = 30 * time.Second

// addBatch adds the next batch of certificates to the inventory. A result of inventoryBatch means that there is more to do. The error is
// audit.ErrConflict if another node was faster.
func (inv *Inventory) addBatch(ctx context.Context) (added int, err error) {
	u, err := inv.cfg.Storage.Inventory.NotInInventory(ctx, inventoryBatch)
	if err != nil {
		return 0, fmt.Errorf("looking for certificates that are not in the inventory: %w", err)
	}
	if len(u.Certificates) == 0 && !u.Names {
		return 0, nil
	}

	put, err := NewPutInventory(u.After, u.Certificates)
	if err != nil {
		return 0, err
	}

	err = inv.cfg.Ledger.Write(ctx, put)
	if u.Names {
		return inventoryBatch, err
	}

	return len(put.Rows), err
}

// advance is [Inventory.addBatch] together with a step of the substring index.
func (inv *Inventory) advance(ctx context.Context) (added int, err error) {
	if added, err = inv.addBatch(ctx); err != nil {
		return added, err
	}

	more, err := inv.cfg.Storage.Inventory.IndexNames(ctx)
	if more {
		return inventoryBatch, err
	}
	return added, err
}

// RunInventory keeps the inventory up to date until ctx is done. It retries after a failure, and meanwhile searches examine the
// missing certificates directly.
func (inv *Inventory) RunInventory(ctx context.Context) error {
	failing := false
	var caughtUp uint64 // a size of the audit log at which there was nothing to add
	for {
		begin := time.Now()

		var n int
		var err error
		if size := inv.cfg.Ledger.Head().Size; size != caughtUp {
			n, err = inv.advance(ctx)
			if n == 0 && err == nil {
				caughtUp = size
			}
		}

		if ctx.Err() != nil {
			return nil
		}

		overtaken := errors.Is(err, audit.ErrConflict)
		if err != nil && !overtaken && !failing {
			inv.cfg.Log.Warn("the inventory is falling behind the certificates; searches will be slower", "err", err)
		}

		failing = err != nil && !overtaken

		pause := inventoryPause
		switch {
		case overtaken:
			pause = inventoryYield
		case n == inventoryBatch:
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
func Readable(who admin.Principal) []Scope { return scopesOf(who, rbac.ReadCertificates) }

// Revocable returns the scope of the certificates that someone may revoke.
func Revocable(who admin.Principal) []Scope { return scopesOf(who, rbac.RevokeCertificates) }

func scopesOf(who admin.Principal, p rbac.Permission) []Scope {
	on, everything := who.Reach(p)
	if everything {
		return nil
	}

	// A nil scope means everything, so someone without any reach must get an empty slice that is not nil.
	out := make([]Scope, len(on))
	for i, r := range on {
		out[i] = Scope{Issuer: r.Issuer, Profile: r.Profile}
	}
	return out
}

// Page is a part of the certificates that a query finds.
type Page struct {
	Certificates []*Certificate // newest first
	// Next is the Before of the next page, 0 after the last. A page can be short, or empty, and yet have a next page: no search examines
	// more than it can in a few milliseconds.
	Next int64
}

// ParseNext reads the Next of a page that comes back as text.
func ParseNext(s string) (int64, error) {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return n, err
	}

	// Our certificates have positive positions, and the certificates of other CAs are far below 0. Nothing lies between.
	if n <= 0 && n > -1<<61 {
		return n, fmt.Errorf("%d is not a valid position", n)
	}
	return n, nil
}

// maxUnindexed bounds the certificates without a row in the inventory that one page examines.
const maxUnindexed = 2000

// ErrIncomplete means that damaged rows could hide a certificate from a search.
var ErrIncomplete = errors.New("the table inventory does not match the certificates")

// InventoryCheck remembers what has been checked for a search; see [Query.Exhaustive]. It is not safe for concurrent use.
type InventoryCheck struct{ rows, names bool }

// checkFor checks the columns on which an exhaustive query relies, unless that has been done.
func (inv *Inventory) checkFor(ctx context.Context, q Query) error {
	withNames := slices.ContainsFunc(q.Terms, func(t certsearch.Term) bool {
		return t.Key == certsearch.ByName || t.Key == certsearch.BySAN || t.Key == certsearch.ByCN || t.Key == certsearch.ByOwner
	})

	checked := q.Exhaustive
	if checked == nil || checked.names || checked.rows && !withNames {
		return nil
	}
	if err := inv.cfg.Storage.Inventory.CheckInventory(ctx, withNames); err != nil {
		return err
	}

	*checked = InventoryCheck{rows: true, names: withNames}
	return nil
}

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

	if err := inv.checkFor(ctx, q); err != nil {
		return Page{}, err
	}

	// A plain listing needs no index. It reads one row more than the page holds, to learn whether there is a next page.
	var p Page
	if q.IsUnfiltered() && q.Before >= 0 {
		rows, err := inv.cfg.Storage.Inventory.Newest(ctx, uint64(q.Before), 0, q.Limit+1)
		if err != nil {
			return p, fmt.Errorf("listing certificates: %w", err)
		}
		p.add(inv.registry, rows[:min(len(rows), q.Limit)])
		if len(rows) > q.Limit {
			p.Next = rows[q.Limit-1].Place
			return p, nil
		}
		return p, inv.appendForeign(ctx, q, &p)
	}

	// The certificates above the inventory's high-water mark are the newest, so they come first. No index has them yet, and
	// they are matched here, one by one.
	mark, err := inv.cfg.Storage.Inventory.InventoryMark(ctx)
	if err != nil {
		return p, fmt.Errorf("reading how far the inventory has come: %w", err)
	}

	for examined := 0; q.Before == 0 || q.Before > int64(mark)+1; {
		rows, err := inv.cfg.Storage.Inventory.Newest(ctx, uint64(q.Before), mark, 200)
		if err != nil {
			return p, fmt.Errorf("reading the newest certificates: %w", err)
		}

		for i := range rows {
			c := inv.registry.Describe(&rows[i])
			q.Before = rows[i].Place
			if q.Matches(c) {
				p.Certificates = append(p.Certificates, c)
			}

			examined++
			if len(p.Certificates) == q.Limit || examined == maxUnindexed {
				p.Next = q.Before
				return p, nil
			}
		}

		if len(rows) < 200 {
			q.Before = int64(mark) + 1
		}
	}

	// The indexed search fills the rest of the page.
	q.Limit -= len(p.Certificates)
	rows, next, err := inv.cfg.Storage.Inventory.Certificates(ctx, q)
	if err != nil {
		return p, err
	}
	p.add(inv.registry, rows)
	p.Certificates = slices.DeleteFunc(p.Certificates, q.contradicts)
	p.Next = next
	return p, nil
}

// appendForeign appends other CAs' certificates to a page once this CA's are exhausted.
func (inv *Inventory) appendForeign(ctx context.Context, q Query, p *Page) error {
	// Their positions are all below 1. If the page is full, one row is read only to learn whether there is a next page.
	room := q.Limit - len(p.Certificates)
	q.Before = 1
	q.Limit = max(1, room)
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

// add appends certificates to a page. It skips those without an issuer in service: the records of another CA may be imported
// before their issuer is adopted.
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

// Renewal is a certificate's predecessor and successor: the nearest certificates with the same names and profile. Serials in lower-case
// hex, "" if there is none. A certificate that was revoked before the certificate expired is not its successor.
type Renewal struct {
	Renews    string
	RenewedBy string
}

// Renewal finds the predecessor and the successor of a certificate. A new certificate appears about a second late.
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

// Expiry counts the certificates that expire in a half-open range of days, by day, issuer and profile; within as in [Query]. The first
// day counts from the time of from, unless more than 10,000 certificates expire on it.
func (inv *Inventory) Expiry(ctx context.Context, from, until time.Time, within []Scope) ([]ExpiryCount, error) {
	all, err := inv.cfg.Storage.Inventory.Expiry(ctx, from, until)
	if err != nil {
		return all, fmt.Errorf("counting the certificates that expire: %w", err)
	}

	return slices.DeleteFunc(all, func(e ExpiryCount) bool { return !inScope(within, e.Issuer, e.Profile) }), nil
}

// inScope reports whether any of the scopes covers an issuer and a profile. A nil list covers everything, and an empty one
// nothing.
func inScope(within []Scope, issuer, profile string) bool {
	if within == nil {
		return true
	}

	return slices.ContainsFunc(within, func(s Scope) bool {
		coversIssuer := s.Issuer == "" || s.Issuer == issuer
		coversProfile := s.Profile == "" || s.Profile == profile
		return coversIssuer && coversProfile
	})
}
