package certificates

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
)

// Row is a certificate in a list.
type Row struct {
	Serial      string
	Short       string // beginning of the serial
	Name        kit.Untrusted
	More        int // further names
	State       kit.Badge
	Profile     kit.Untrusted
	Requester   kit.Untrusted
	NotAfter    kit.Timestamp
	Issuer      kit.Untrusted
	Renewed     bool
	Reason      string // of its revocation
	RevokedAt   kit.Timestamp
	Replaceable bool          // the user can have a new certificate issued in its place
	Owner       kit.Untrusted // only in search results
}

func newRow(v *kit.View, c *ca.Certificate) Row {
	row := Row{
		Serial:    c.Serial,
		Short:     c.Serial,
		State:     stateBadge(v, c),
		Profile:   kit.Untrusted(c.Profile),
		Requester: v.Requester(c.Requester),
		NotAfter:  v.Timestamp(c.NotAfter),
	}
	row.Issuer, row.Renewed = kit.Untrusted(c.Issuer), c.Renewed

	if c.Revoked != nil {
		row.Reason, row.RevokedAt = reasonText(v, c.Revoked.Reason), v.Timestamp(c.Revoked.At)
		row.NotAfter.Ago = "" // its end no longer matters
		row.Replaceable = len(c.DER) > 0 && v.MayOn(rbac.IssueCertificates, c.Resource())
	}

	if len(row.Short) > 16 {
		row.Short = row.Short[:16] + "…"
	}

	names := auditlog.NamesOf(c)
	row.Name = kit.Untrusted(names[0])
	row.More = len(names) - 1

	return row
}

// Rows describes certificates for the template "rows".
func Rows(v *kit.View, found []*ca.Certificate) (out []Row) {
	for _, c := range found {
		out = append(out, newRow(v, c))
	}
	return out
}

// stateBadge is the current state of a certificate.
func stateBadge(v *kit.View, c *ca.Certificate) kit.Badge {
	switch {
	case c.Is(certsearch.Held, v.Now):
		return v.Badge("bad", "state.held")
	case c.Revoked != nil:
		return v.Badge("bad", "state.revoked")
	case c.Is(certsearch.Lapsed, v.Now):
		return v.Badge("bad", "state.expired")
	case c.Is(certsearch.Expired, v.Now):
		return v.Badge("idle", "state.expired")
	case v.Now.Before(c.NotBefore):
		return v.Badge("idle", "state.notYet")
	case c.Is(certsearch.Expiring, v.Now):
		return v.Badge("warn", "state.expiring")
	case c.Is(certsearch.Overdue, v.Now):
		return v.Badge("warn", "state.overdue")
	}

	return v.Badge("ok", "state.valid")
}

// certificatesData is what the list shows.
type certificatesData struct {
	Examples []example
	Query    string
	Bad      string // why the search is invalid
	Rows     []Row
	Next     int64 // 0: this is the last page
	Before   int64
	Sort     string // as in the URL
	Orders   []kit.Choice
	Unsorted bool // there are too many for the chosen order
	Columns  columns
	Lapsed   bool // some results may be dismissed
	Ends     []expiryRow
	Views    []viewLink
	Revoke   bool   // what is found may be revoked
	Name     string // the name of the view with this search, if it is the user's own
	Lost     string // serial of the certificate that was pasted, if the CA has signed it and the database does not have it
}

// expiryWeeks is how far ahead the first page of the list counts.
const expiryWeeks = 8

// expiryRow counts the certificates that expire in one week.
type expiryRow struct {
	From, To        string // days, both included
	Week            string // the first of them, as lists write days
	Issuer, Profile kit.Untrusted
	Number, Renewed int
	Search          string // finds the certificates that were not renewed
}

// list is GET /console/certificates: keyset pages.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	q := strings.TrimSpace(r.URL.Query().Get("q"))
	d := certificatesData{Query: kit.Sanitize(q, certsearch.MaxLength)}
	if b := r.URL.Query().Get("before"); b != "" {
		var err error
		if d.Before, err = ca.ParseNext(b); err != nil {
			return kit.ErrBadCursor
		}
	}

	v := r.View("certificates", "certificates.title", nil)
	d.Examples = searchExamples(v)
	var found ca.Page
	terms, err := certsearch.Parse(q, v.Now)
	if err == nil {
		found, err = h.findSorted(r, v, &d,
			ca.Query{Before: d.Before, Limit: kit.PerPage, Terms: terms, At: v.Now, Within: ca.Readable(r.Session.Principal)})
	}

	if bad, ok := errors.AsType[*certsearch.Error](err); ok {
		d.Bad = SearchError(v, bad)
	} else if err != nil {
		return err
	}

	d.Rows, d.Next = Rows(v, found.Certificates), found.Next
	if err := h.chooseColumns(r.Context(), v, &d, terms, found.Certificates); err != nil {
		return err
	}

	block := ""
	if r.Partial {
		block = "results"
	} else if d.Views, d.Name, err = h.savedViews(r.Context(), v, q); err != nil {
		return err
	} else if q == "" && d.Before == 0 {
		if d.Ends, err = h.expiryRows(r.Context(), v); err != nil {
			return err
		}
	}

	if len(d.Rows) == 0 && d.Bad == "" {
		if lost, err := h.loadByPEM(r.Context(), r, q); err == nil && lost.Revoked == nil {
			d.Lost = lost.Serial
		}
	}

	d.Revoke = q != "" && len(d.Rows) > 0 && r.Session.Principal.MaySome(rbac.RevokeCertificates)
	v.SetEquivalent("cert list", api.ListCertificates.Where(url.Values{"q": {q}}).Path, q)
	v.Data = d
	return Bundle.ShowBlock(w, http.StatusOK, "certificates", block, v)
}

// SearchError says which search term is wrong and what is allowed instead.
func SearchError(v *kit.View, e *certsearch.Error) string {
	var word []any
	if e.Word != "" {
		word = append(word, kit.Sanitize(e.Word, kit.MaxRunes))
	}
	s := v.Lang.Text("search."+e.Fault, word...)
	if e.Allowed != "" {
		s += " " + v.Lang.Text("search.allowed", kit.Sanitize(e.Allowed, kit.MaxRunes))
	}
	return s
}

// expiryRows counts the certificates visible to the user that expire in the coming weeks.
func (h *Handlers) expiryRows(ctx context.Context, v *kit.View) (out []expiryRow, err error) {
	const week = 7 * 24 * time.Hour
	today := v.Now.UTC().Truncate(24 * time.Hour)
	counts, err := h.Inventory.Expiry(ctx, today, today.Add(expiryWeeks*week), ca.Readable(v.Session.Principal))
	if err != nil {
		return nil, err
	}

	for _, n := range counts {
		from := today.Add(n.Day.Sub(today) / week * week)
		row := expiryRow{
			From:    from.Format(time.DateOnly),
			To:      from.Add(week - time.Second).Format(time.DateOnly),
			Week:    v.Date(from),
			Issuer:  kit.Untrusted(n.Issuer),
			Profile: kit.Untrusted(n.Profile),
		}

		i := slices.IndexFunc(out, func(e expiryRow) bool {
			return e.From == row.From && e.Issuer == row.Issuer && e.Profile == row.Profile
		})
		if i < 0 {
			row.Search = fmt.Sprintf(`expires:%s..%s issuer:"%s" profile:"%s" state:good`, row.From, row.To, n.Issuer, n.Profile)
			i, out = len(out), append(out, row)
		}
		out[i].Number += n.Certificates
		out[i].Renewed += n.Renewed
	}

	return out, nil
}
