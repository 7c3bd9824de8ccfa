package connect

import (
	"context"
	"net/http"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature/connect"
	"chancery/internal/refusal"
	"chancery/ops/setup"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// setupData is the page that follows a request until the program works.
type setupData struct {
	setup.Connection
	ID         string
	State      admin.State
	Have, Want int // approvals
	Problem    kit.Untrusted
	Manifests  kit.Untrusted
	Scope      kit.Untrusted
	Buttons    []kit.ActionLink
	Panes      []kit.Pane
	Token      string
	Confirm    bool // the external account key is shown after a step-up
	Arrival    *arrivalData
	IsBlocked  bool // it has its approvals, and waits for something else
	HasEnded   bool // it was disconnected, or has expired
}

// UseName is the use as a URL takes it.
func (d setupData) UseName() string { return string(d.Use) }

// Open reports whether the request has yet to end.
func (d setupData) Open() bool { return d.State == admin.Pending || d.State == admin.Approved }

// setup is GET /console/connect/{id}. Others than the requester are led to the request.
func (h *Handlers) setup(w http.ResponseWriter, r *kit.Request) error {
	a, err := h.Approvals.Show(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}

	p, err := setup.Read(h.Features.Templates(), a, r.Session.Principal.Requester())
	if refusal.Is(err, refusal.NoSuchItem) {
		return kit.RedirectPage(w, r, urls.Approvals.Show(a.ID))
	}
	if err != nil {
		return err
	}

	d := setupData{Connection: p, ID: a.ID, State: a.State, Want: a.Quorum, Manifests: kit.Untrusted(p.Result.Manifests)}
	d.Problem = kit.Untrusted(r.Lang.Message(a.Reason) + r.Lang.Phrase(a.Obsolete))
	if d.Problem == "" {
		d.Problem = r.Lang.WaitsFor(a)
	}

	for _, vote := range a.Votes {
		if vote.Decision == quorum.Approve {
			d.Have++
		}
	}

	v := r.View("connect", "nav.connect", &d)
	d.IsBlocked = !a.WaitsFor.IsZero() && d.Have >= d.Want
	if r.Partial && d.Open() {
		return bundle.ShowBlock(w, http.StatusOK, "setup", "state", v)
	}
	if r.Partial {
		return kit.RedirectPage(w, r, urls.Connect.Show(a.ID))
	}

	d.Scope = scopeOf(v, p)
	d.Buttons = []kit.ActionLink{{ID: "request", Text: v.Lang.Text("connect.request"), To: urls.Approvals.Show(a.ID)}}
	if d.State == admin.Done {
		status, err := h.Connections.Status(r.Context(), p)
		if err != nil {
			return err
		}
		if d.HasEnded = status.State != setup.Connected; d.HasEnded {
			return bundle.Show(w, http.StatusOK, "setup", v)
		}
	}

	site := r.Site.Shell.Site()
	site.ForBrowser = true
	if d.Token = r.KeptToken(p.TokenDigest); d.Token != "" && (d.Open() || d.State == admin.Done) {
		d.Panes = v.Panes(h.Features.Templates().Lines(site, p.Options, connect.Credential{Token: d.Token}))
	}

	if p.Template.Lines != nil && !p.Template.GivesToken() && (d.Open() || d.State == admin.Done) {
		d.Panes = v.Panes(h.Features.Templates().Lines(site, p.Options, connect.Credential{}))
	}

	withSecret, err := h.Connections.Collect(r.Context(), site, p.Parameters, p.Result)
	if err != nil {
		return err
	}
	d.Confirm = withSecret != nil && !r.Session.IsFresh(v.Now)
	if withSecret != nil && !d.Confirm {
		d.Panes = v.Panes(withSecret)
	}

	if own, declared := v.Site.Setup(p.Use); declared && d.State == admin.Done {
		d.Buttons = append(own.Report(v, p.Parameters).Links, d.Buttons...)
	}
	if d.Arrival, err = h.describeArrival(r.Context(), v, a.ID, p); err != nil {
		return err
	}

	return bundle.Show(w, http.StatusOK, "setup", v)
}

// saved is POST /console/connect/{id}/saved: the browser forgets the token.
func (h *Handlers) saved(w http.ResponseWriter, r *kit.Request) error {
	a, err := h.Approvals.Show(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	p, err := setup.Read(h.Features.Templates(), a, r.Session.Principal.Requester())
	if err != nil {
		return err
	}
	kit.DropToken(w, p.TokenDigest)
	return kit.Redirect(w, urls.Connect.Show(a.ID))
}

// report tells the page of a request what it has made.
func report(_ context.Context, v *kit.View, a *admin.Approval) (kit.Outcome, error) {
	p, err := admin.DecodeParameters[connect.Parameters](a.Parameters)
	if err != nil {
		return kit.Outcome{}, err
	}

	out := kit.Outcome{Text: v.Lang.Text("connect.done", kit.Untrusted(p.Name))}
	own, hasOwnForm := v.Site.Setup(p.Use)
	if hasOwnForm {
		out = own.Report(v, p)
	}

	if p.Owner == v.Session.Principal.Requester() {
		paste := kit.ActionLink{ID: "to-lines", Text: v.Lang.Text("connect.paste"), To: urls.Connect.Show(a.ID), Main: !hasOwnForm}
		out.Links = append(out.Links, paste)
	}
	if p.Key != "" && !hasOwnForm {
		out.Links = append(out.Links, kit.ActionLink{Text: v.Lang.Text("connect.toKey", kit.Untrusted(p.Key)), To: urls.Keys.Show(p.Key)})
	}
	return out, nil
}
