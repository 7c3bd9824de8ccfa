// Package endpoints is the console's page of certificates in use: what each TLS endpoint on the administrators' list presented
// when it was last checked. Viewing the page connects to nothing.
package endpoints

import (
	"context"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"chancery/api/rbac"
	"chancery/ca/endpoint"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/endpoints", Permission: rbac.ReadCertificates, Unscoped: true, Get: h.list},
			{
				Path: "/console/endpoints/edit", Permission: rbac.WritePolicies, StepUp: true,
				Get: h.editPage, Post: h.edit, Fields: []string{"list"}, MaxForm: kit.LongForm,
			},
			h.addForm().Route(),
			h.removeForm().Route(),
			{Path: "/console/endpoints/check", Permission: rbac.WritePolicies, Post: h.check},
		},
		Unlisted: []kit.MenuItem{
			{Text: "endpoints.add", IsAction: true, AnyOf: []rbac.Permission{rbac.WritePolicies}, To: urls.Endpoints.Add()},
			{Text: "endpoints.edit", IsAction: true, AnyOf: []rbac.Permission{rbac.WritePolicies}, To: urls.Endpoints.Edit()},
		},
		Menu: []kit.MenuItem{{
			Page: "endpoints", Text: "nav.endpoints", Icon: "search", Shortcut: "u",
			AnyOf: []rbac.Permission{rbac.ReadCertificates}, Unscoped: true, To: urls.Endpoints.List(),
		}},
	}
}

type row struct {
	Endpoint, Names, Issuer, Problem, Missing kit.Untrusted
	State                                     kit.Badge
	Serial                                    string // if the certificate is ours
	NotAfter                                  kit.Timestamp
	Acts                                      []kit.ActionLink
}

type listData struct {
	Rows    []row
	Checked kit.Timestamp
}

// list is GET /console/endpoints.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("endpoints", "endpoints.title", nil)
	found, err := h.Watcher.Findings(r.Context(), v.Now)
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
	if v.Session.Principal.MaySome(rbac.WritePolicies) {
		remove := urls.Endpoints.Remove(idOf(f.Endpoint))
		out.Acts = []kit.ActionLink{{Text: v.Lang.Text("endpoints.remove.button"), To: remove, Danger: true}}
	}

	return out
}

// editPage is GET /console/endpoints/edit.
func (h *Handlers) editPage(w http.ResponseWriter, r *kit.Request) error {
	list, err := h.listed(r.Context())
	if err != nil {
		return err
	}
	return bundle.Show(w, http.StatusOK, "edit", r.View("endpoints", "endpoints.edit", asText(list)))
}

// listed returns the endpoints that are watched.
func (h *Handlers) listed(ctx context.Context) (list []endpoint.Endpoint, err error) {
	results, err := h.Watcher.Results(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the endpoints: %w", err)
	}

	for _, one := range results {
		list = append(list, one.Endpoint)
	}
	return list, nil
}

// asText writes what [endpoint.Parse] reads.
func asText(list []endpoint.Endpoint) string {
	var text strings.Builder
	for _, e := range list {
		fmt.Fprintln(&text, e)
	}
	return text.String()
}

// edit is POST of the same path: it replaces the list and checks it.
func (h *Handlers) edit(w http.ResponseWriter, r *kit.Request) error {
	if !r.Fields.Has("list") {
		return kit.ErrBadForm
	}

	list, err := endpoint.Parse([]byte(r.Fields.Get("list")))
	if err != nil {
		v := r.View("endpoints", "endpoints.edit", r.Fields.Get("list"))
		v.Reject("list", v.Lang.Error(err))
		return bundle.Show(w, http.StatusUnprocessableEntity, "edit", v)
	}

	return h.replace(w, r, list)
}

// replace records a new list, and checks it.
func (h *Handlers) replace(w http.ResponseWriter, r *kit.Request, list []endpoint.Endpoint) error {
	entry, put := endpoint.Replace(list, r.Session.Principal.Requester(), r.Site.Now())
	if _, err := h.Recorder.Append(r.Context(), entry, put); err != nil { // recorded before the first connection
		return err
	}

	return h.check(w, r)
}

// check is POST /console/endpoints/check. If a check is running already, the list shows its results soon.
func (h *Handlers) check(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.DetachSlow(w)
	defer cancel()
	r.Site.Log.Info("checking endpoints", "id", r.ID, "by", r.Session.Principal.Requester())
	if err := h.Watcher.Check(ctx); err != nil && !errors.Is(err, endpoint.ErrChecking) {
		return err
	}
	return kit.Redirect(w, urls.Endpoints.List())
}
