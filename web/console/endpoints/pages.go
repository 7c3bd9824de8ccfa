// Package endpoints is the console's page of certificates in use: what each TLS endpoint on the administrators' list presented
// when it was last checked. Viewing the page connects to nothing.
package endpoints

import (
	"context"
	"crypto/x509"
	"embed"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/endpoint"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Pages is this face of the console.
type Pages struct {
	// Results returns the list with its last results.
	Results func(ctx context.Context) ([]endpoint.Result, error)
	// Certificate finds a certificate by its bytes, or refuses with refusal.NotFound.
	Certificate func(ctx context.Context, der []byte) (*ca.Certificate, error)
	Roots       func() [][]byte
	Write       func(ctx context.Context, p ...audit.Projection) error
	Append      func(ctx context.Context, e audit.Entry, p ...audit.Projection) (audit.Appended, error)
	Dial        endpoint.Dial // must refuse the addresses that the server may not reach

	checking sync.Mutex
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/endpoints", Permission: admin.ReadCertificates, Unscoped: true, Get: pg.list},
			{
				Path: "/console/endpoints/edit", Permission: admin.WritePolicies, StepUp: true,
				Get: pg.editPage, Post: pg.edit, Fields: []string{"list"}, MaxForm: kit.LongForm,
			},
			{Path: "/console/endpoints/check", Permission: admin.WritePolicies, Post: pg.checkAgain},
		},
		Menu: []kit.MenuItem{{
			Page: "endpoints", Text: "nav.endpoints", Icon: "search", Shortcut: "u",
			AnyOf: []admin.Permission{admin.ReadCertificates}, Unscoped: true, To: urls.Endpoints.List(),
		}},
	}
}

type row struct {
	Endpoint, Names, Issuer, Problem, Missing kit.Untrusted
	State                                     kit.Badge
	Serial                                    string // if it is ours
	NotAfter                                  kit.Timestamp
}

type listData struct {
	Rows    []row
	Checked kit.Timestamp
}

// list is GET /console/endpoints.
func (pg *Pages) list(w http.ResponseWriter, r *kit.Request) error {
	results, err := pg.Results(r.Context())
	if err != nil {
		return err
	}
	v := r.View("endpoints", "endpoints.title", nil)
	roots := certfile.PoolOf(pg.Roots())
	found, err := endpoint.Assess(results, v.Now, roots, func(x *x509.Certificate) (endpoint.Record, error) {
		c, err := pg.Certificate(r.Context(), x.Raw)
		if refusal.Is(err, refusal.NotFound) {
			return endpoint.Record{}, nil
		}
		if err != nil {
			return endpoint.Record{}, err
		}
		return endpoint.Record{
			Ours: true, Revoked: c.Revoked != nil || c.Cut, Renewed: c.Renewed, Requester: c.Requester, Issuers: c.Chain,
		}, nil
	})
	if err != nil {
		return err
	}
	var d listData
	for _, f := range found {
		d.Rows, d.Checked = append(d.Rows, newRow(v, f)), v.Timestamp(f.At)
	}
	v.SetEquivalent("cert look FILE", "")
	return bundle.Show(w, http.StatusOK, "endpoints", v.With(d))
}

func newRow(v *kit.View, f endpoint.Finding) row {
	tone := "warn"
	if f.Status.Broken() {
		tone = "bad"
	} else if f.Status == endpoint.Good {
		tone = "ok"
	}
	out := row{
		Endpoint: kit.Untrusted(f.String()), Names: kit.Untrusted(strings.Join(f.Names(), ", ")), Problem: kit.Untrusted(f.Problem),
		Issuer: kit.Untrusted(f.Certificate.Issuer.String()), NotAfter: v.Timestamp(f.Certificate.NotAfter),
		State: v.Badge(tone, "endpoint."+string(f.Status)),
	}
	if f.Status == endpoint.Incomplete {
		out.Missing = kit.Untrusted(f.Missing.Subject.String())
	}
	if f.Ours {
		out.Serial = hex.EncodeToString(f.Certificate.SerialNumber.Bytes())
	}
	return out
}

// editPage is GET /console/endpoints/edit.
func (pg *Pages) editPage(w http.ResponseWriter, r *kit.Request) error {
	results, err := pg.Results(r.Context())
	if err != nil {
		return err
	}
	var list strings.Builder
	for _, one := range results {
		fmt.Fprintln(&list, one.Endpoint)
	}
	return bundle.Show(w, http.StatusOK, "edit", r.View("endpoints", "endpoints.edit", list.String()))
}

// edit is POST of the same path: it replaces the list and checks it.
func (pg *Pages) edit(w http.ResponseWriter, r *kit.Request) error {
	if !r.Fields.Has("list") {
		return kit.ErrBadForm
	}
	list, err := endpoint.Parse([]byte(r.Fields.Get("list")))
	if err != nil {
		v := r.View("endpoints", "endpoints.edit", r.Fields.Get("list"))
		v.Reject("list", v.Lang.Message(err.Error()))
		return bundle.Show(w, http.StatusUnprocessableEntity, "edit", v)
	}
	return pg.check(w, r, list, true)
}

// checkAgain is POST /console/endpoints/check.
func (pg *Pages) checkAgain(w http.ResponseWriter, r *kit.Request) error {
	results, err := pg.Results(r.Context())
	if err != nil {
		return err
	}
	var list []endpoint.Endpoint
	for _, one := range results {
		list = append(list, one.Endpoint)
	}
	return pg.check(w, r, list, false)
}

func (pg *Pages) check(w http.ResponseWriter, r *kit.Request, list []endpoint.Endpoint, isNew bool) error {
	if !pg.checking.TryLock() {
		return kit.Failure{Status: http.StatusConflict, Text: "error.checking"}
	}
	defer pg.checking.Unlock()
	ctx, cancel := r.DetachSlow(w)
	defer cancel()
	r.Site.Log.Info("checking endpoints", "id", r.ID, "by", r.Session.Principal.Requester(), "endpoints", len(list), "new_list", isNew)
	if isNew { // recorded before the first connection
		entry, put := endpoint.Replace(list, r.Session.Principal.Requester(), r.Site.Now())
		if _, err := pg.Append(ctx, entry, put); err != nil {
			return err
		}
	}
	if err := pg.Write(ctx, endpoint.Put{Results: endpoint.Check(ctx, pg.Dial, list)}); err != nil {
		return err
	}
	return kit.Redirect(w, urls.Endpoints.List())
}
