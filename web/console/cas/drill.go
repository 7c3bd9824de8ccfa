package cas

import (
	"net/http"
	"strings"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ops/ra"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// drillData is the page about an issuer whose key is compromised, rehearsed or for real.
type drillData struct {
	Name      kit.Untrusted
	ID        string
	Successor kit.Untrusted
	Steps     []rotationRow
	Left      string
	Replaced  string
	Share     int // percent of the certificates in use that the successor has signed
	Window    *wavesRow
	Reports   []uint64
	Running   bool
	Looked    string
	Failed    kit.Untrusted
	Begin     bool // the user may start a drill and trigger renewals
	Ask       bool // … and may ask the officers for the next step
	Waves     bool // the next step is to tell clients to renew
	Revoke    bool // certificates are left that end with the issuer
}

type wavesRow struct {
	From, Until kit.Timestamp
	Number      int
}

// manageIssuer returns the user's permission on the issuer that the path names.
func (h *Handlers) manageIssuer(r *kit.Request) (*ra.IssuerManager, error) {
	i, _, err := h.findIssuer(r)
	if err != nil {
		return nil, err
	}
	return h.RA.ManageIssuer(r.Caller(), i.Name)
}

func (h *Handlers) loadDrill(r *kit.Request, v *kit.View) (d drillData, err error) {
	i, _, err := h.findIssuer(r)
	if err != nil {
		return d, err
	}
	now, err := h.RA.Replacement(r.Context(), r.Session.Principal, i.Name)
	if err != nil {
		return d, err
	}

	d = drillData{
		Name:      kit.Untrusted(i.Name),
		ID:        i.Name,
		Successor: kit.Untrusted(now.Successor),
		Left:      kit.Thousands(uint64(now.Left)),
		Replaced:  kit.Thousands(uint64(now.Replaced)),
		Reports:   now.Reports,
		Running:   now.Running,
		Looked:    kit.Thousands(uint64(now.Looked)),
		Failed:    kit.Untrusted(v.Lang.Message(now.Failed)),
	}

	if all := now.Left + now.Replaced; all > 0 {
		d.Share = 100 * now.Replaced / all
	}
	if w := now.Window; !w.End.IsZero() {
		d.Window = &wavesRow{v.Timestamp(w.Start), v.Timestamp(w.End), max(1, w.Waves)}
	}
	d.Begin = v.MayOn(rbac.RevokeCertificates, rbac.Resource{Issuer: i.Name})
	asks := v.MayOn(rbac.Propose, rbac.Resource{})
	d.Revoke = asks && !i.Revoked

	for _, s := range now.Steps {
		d.Steps = append(d.Steps, newRotationRow(v, s))
		if s.State == "next" {
			d.Ask, d.Waves = asks && s.Action != "", d.Begin && s.Waves
		}
	}

	return d, nil
}

// drillPage is GET /console/cas/{name}/drill.
func (h *Handlers) drillPage(w http.ResponseWriter, r *kit.Request) error {
	return h.showDrill(w, r, "")
}

// drillLive is GET /console/cas/{name}/drill/live: the part that refreshes automatically.
func (h *Handlers) drillLive(w http.ResponseWriter, r *kit.Request) error {
	return h.showDrill(w, r, "live")
}

func (h *Handlers) showDrill(w http.ResponseWriter, r *kit.Request, block string) (err error) {
	v := r.View("cas", "drill.title", nil)
	d, err := h.loadDrill(r, v)
	if err != nil {
		return err
	}
	v.SetEquivalent("ca drill "+d.ID, api.ShowReplacement.For(d.ID).Path)
	v.Data = d
	return bundle.ShowBlock(w, http.StatusOK, "drill", block, v)
}

// beginDrill is POST /console/cas/{name}/drill/begin. It signs nothing.
func (h *Handlers) beginDrill(w http.ResponseWriter, r *kit.Request) error {
	issuer, err := h.manageIssuer(r)
	if err != nil {
		return err
	}

	issuer.BeginDrill(strings.TrimSpace(r.Fields.Get("reason")))
	return kit.Redirect(w, urls.CAs.Act("drill", r.PathValue("name")))
}

// askReplacement is POST /console/cas/{name}/drill/ask: it drafts the request of the next step.
func (h *Handlers) askReplacement(w http.ResponseWriter, r *kit.Request) error {
	i, _, err := h.findIssuer(r)
	if err != nil {
		return err
	}
	now, err := h.RA.Replacement(r.Context(), r.Session.Principal, i.Name)
	if err != nil {
		return err
	}

	for _, s := range now.Steps {
		if s.State == "next" && s.Action != "" {
			r.Fields.Set("reason", "The key of issuer "+i.Name+" is compromised: "+s.What.String())
			return h.Drafts.Show(w, r, "cas", s.Action, s.Parameters)
		}
	}

	return kit.Redirect(w, urls.CAs.Act("drill", i.Name))
}
