package certificates

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// newestFirst is the order of [Inventory.Certificates] in a URL.
const newestFirst = "newest"

// findSorted finds a page in the order that the URL asks for, or else in the order that suits the search.
func (h *Handlers) findSorted(r *kit.Request, v *kit.View, d *certificatesData, q ca.Query) (page ca.Page, err error) {
	order := catalog.Order(r.URL.Query().Get("sort"))
	if order == "" && q.Before == 0 { // a link to a later page names its order, unless that is newest first
		order = catalog.NaturalOrder(q.Terms)
	}
	if slices.Contains(catalog.Orders, order) {
		page, err = h.Catalog.Sorted(r.Context(), q, order)
		d.Sort, d.Unsorted = string(order), errors.Is(err, catalog.ErrTooMany)
	}
	// An empty result is checked the usual way too, which names an unknown issuer and sees certificates of the last second.
	if d.Sort == "" || d.Unsorted || err == nil && len(page.Certificates) == 0 && page.Next == 0 && q.Before == 0 {
		d.Sort = ""
		page, err = h.Inventory.Certificates(r.Context(), q)
	}

	for _, o := range append([]catalog.Order{newestFirst}, catalog.Orders...) {
		name := string(o)
		d.Orders = append(d.Orders, kit.Choice{Value: name, Text: v.Lang.Text("sort." + name), Chosen: name == cmp.Or(d.Sort, newestFirst)})
	}

	return page, err
}

// columns are the optional columns of the results.
type columns struct{ Revocation, Renewed, Owner, Issuer, Profile, Requester bool }

// chooseColumns shows what helps with this search, and leaves out what it already says.
func (h *Handlers) chooseColumns(
	ctx context.Context, v *kit.View, d *certificatesData, terms []certsearch.Term, found []*ca.Certificate,
) error {
	notes, err := h.Catalog.Notes(ctx, ca.Readable(v.Session.Principal), found...)
	if err != nil {
		return err
	}

	asks := func(key certsearch.Key, states ...certsearch.State) bool {
		return slices.ContainsFunc(terms, func(t certsearch.Term) bool {
			return !t.Not && t.Key == key && (states == nil || slices.Contains(states, certsearch.State(t.Text)))
		})
	}

	c := columns{
		Revocation: asks(certsearch.ByState, certsearch.Revoked, certsearch.Held), Renewed: asks(certsearch.ByExpiry) ||
			asks(certsearch.ByState, certsearch.Expiring, certsearch.Expired),
		Profile: !asks(certsearch.ByProfile), Requester: !asks(certsearch.ByAccount),
	}
	for i, one := range found {
		d.Rows[i].Owner = kit.Untrusted(notes[i].Owner)
		c.Owner, c.Issuer = c.Owner || notes[i].Owner != "", c.Issuer || one.Issuer != found[0].Issuer
		d.Lapsed = d.Lapsed || dismissal.allows(v, one)
	}

	d.Columns = c
	return nil
}

// readableQuery is a search among the certificates that the user may read.
func readableQuery(v *kit.View, text string) (ca.Query, error) {
	terms, err := certsearch.Parse(text, v.Now)
	return ca.Query{Limit: 500, Terms: terms, At: v.Now, Within: ca.Readable(v.Session.Principal)}, searchFailure(v, err)
}

// searchFailure turns a mistake in a search into an error page.
func searchFailure(v *kit.View, err error) error {
	if bad, ok := errors.AsType[*certsearch.Error](err); ok {
		return kit.Failure{Status: http.StatusBadRequest, Text: "error.form", Detail: kit.Untrusted(SearchError(v, bad))}
	}
	return err
}

// eachResult visits what a search finds until visit returns false.
func (h *Handlers) eachResult(ctx context.Context, v *kit.View, q ca.Query, visit func(*ca.Certificate) (bool, error)) error {
	for {
		page, err := h.Inventory.Certificates(ctx, q)
		if err != nil {
			return searchFailure(v, err)
		}

		for _, c := range page.Certificates {
			if more, err := visit(c); err != nil || !more {
				return err
			}
		}

		if q.Before = page.Next; q.Before == 0 {
			return nil
		}
	}
}

// count is GET /console/certificates/count. A list of several pages asks for it once it is shown.
func (h *Handlers) count(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("certificates", "certificates.title", nil)
	q, err := readableQuery(v, r.URL.Query().Get("q"))
	if err != nil {
		return err
	}
	n, err := h.Catalog.Storage.Count(r.Context(), q)
	if err != nil {
		return err
	}
	return Bundle.ShowBlock(w, http.StatusOK, "certificates", "count", v.With(CountText(n)))
}

// CountText writes a count, with a plus sign if counting stopped early.
func CountText(n catalog.Count) string {
	if n.More {
		return kit.Thousands(uint64(n.Number)) + "+"
	}
	return kit.Thousands(uint64(n.Number))
}

// serialSearch finds exactly these serials.
func serialSearch(serials ...string) string { return "serial:0x" + strings.Join(serials, ",") }

// selected is GET /console/certificates/selected: it leads to an operation on the ticked certificates, or without ticks on all results.
func (h *Handlers) selected(w http.ResponseWriter, r *kit.Request) error {
	form := r.URL.Query()
	q, serials := form.Get("q"), form["serial"]
	if len(serials) > kit.PerPage || slices.ContainsFunc(serials, func(s string) bool { return !urls.IsSerial(s) }) {
		return kit.ErrBadForm
	}
	if len(serials) > 0 {
		q = serialSearch(serials...)
	}

	to := map[string]urls.Path{
		"revoke": urls.Certificates.RevokeSearch(q), "csv": urls.Certificates.CSV(q), "evidence": urls.Certificates.Evidence(q),
		dismissal.name: urls.Certificates.Mark(dismissal.name, q), ownership.name: urls.Certificates.Mark(ownership.name, q),
	}[form.Get("act")]
	return kit.Redirect(w, cmp.Or(to, urls.Certificates.Search(q, 0)))
}

// exportEvidence is GET /console/certificates/export: why each result of a search was issued, one fact a row.
func (h *Handlers) exportEvidence(w http.ResponseWriter, r *kit.Request) error {
	v, text := r.View("certificates", "certificate.grounds", nil), r.URL.Query().Get("q")
	q, err := readableQuery(v, text)
	if err != nil {
		return err
	}

	return kit.Export(w, r, v, kit.Sheet{
		URL:  urls.Certificates.Evidence(text),
		File: "evidence", Filter: []string{"search", text}, Columns: []string{"col.serial", "col.name", "evidence.fact", "col.what"},
		Rows: func(ctx context.Context, add func(...string) bool) error {
			return h.eachResult(ctx, v, q, func(c *ca.Certificate) (bool, error) {
				facts, err := h.evidenceFacts(ctx, v, c)
				name := string(newRow(v, c).Name)
				for _, f := range facts {
					if !add(c.Serial, name, f.Name, string(f.Value)) {
						return false, nil
					}
				}
				return true, err
			})
		},
	})
}

func (h *Handlers) evidenceFacts(ctx context.Context, v *kit.View, c *ca.Certificate) ([]kit.Row, error) {
	var e kit.Explanation
	if c.Predecessor {
		v.AddRows(&e, "certificate.grounds", v.Lang.Text("certificate.foreign"))
		return e.Rows, nil
	}
	v.AddRows(&e, "col.requester", c.Requester, "certificate.issuer", c.Issuer, "certificate.notBefore", v.Timestamp(c.NotBefore).Signed,
		"certificate.notAfter", v.Timestamp(c.NotAfter).Signed, "certificate.entry", fmt.Sprint(c.Done))

	grounds, lints, _, err := h.evidenceRows(ctx, v, c)
	for _, g := range grounds {
		e.Rows = append(e.Rows, kit.Row{Name: g.Name, Value: kit.Verbatim(g.Value)})
	}
	for _, l := range lints {
		v.AddRows(&e, "evidence.lint", string(l))
	}

	return e.Rows, err
}
