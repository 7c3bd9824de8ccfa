package cas

import (
	"encoding/json/v2"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/ops/cas"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// findIssuer finds the CA that the path names.
func (h *Handlers) findIssuer(r *kit.Request) (ca.IssuerInfo, []ca.IssuerInfo, error) {
	all, err := h.Registry.Issuers(r.Context())
	if err != nil {
		return ca.IssuerInfo{}, nil, err
	}
	i := slices.IndexFunc(all, func(i ca.IssuerInfo) bool { return i.Name == r.PathValue("name") })
	if i < 0 {
		return ca.IssuerInfo{}, nil, kit.Failure{Status: http.StatusNotFound, Text: "error.noCA"}
	}
	return all[i], all, nil
}

// rotationData is the page that replaces a CA with its successor.
type rotationData struct {
	Name  kit.Untrusted
	To    urls.Path
	Steps []rotationRow
	Ask   bool // the next step needs approval
}

type rotationRow struct {
	What  kit.Untrusted
	State kit.Badge
	When  kit.Timestamp
}

func newRotationRow(v *kit.View, s cas.RotationStep) rotationRow {
	tones := map[string]string{"done": "ok", "next": "warn", "later": "idle"}
	return rotationRow{kit.Untrusted(v.Lang.Phrase(s.What)), v.Badge(tones[s.State], "rotate."+s.State), v.Timestamp(s.When)}
}

// revocationOf returns what revokes the CA that the path names: for a CA whose key is elsewhere, all its certificates in force.
func (h *Handlers) revocationOf(r *kit.Request) (admin.RevokeIssuerParameters, error) {
	p := admin.RevokeIssuerParameters{Name: r.PathValue("name")}
	all, err := h.findSubordinate(r)
	if err != nil {
		return p, err
	}

	for _, s := range all {
		if s.Revoked == nil && r.Site.Now().Before(s.Cert.NotAfter) {
			p.Serials = append(p.Serials, s.Serial())
		}
	}

	if len(p.Serials) == 0 {
		_, _, err = h.findIssuer(r)
	}

	return p, err
}

func (h *Handlers) revokeForm() kit.Form {
	cause := kit.Input{Name: "cause", Label: "revoke.reason", Type: kit.Selection, Required: true, Prompt: "revoke.choose"}
	return kit.Form{
		Path: "/console/cas/{name}/revoke", Permission: rbac.Propose, Page: "cas", Parent: urls.CAs.List(),
		Title: "revoke-ca.title", Explanation: "revoke-ca.means", Button: "ask.draft", ButtonID: "draft", Danger: true,
		Inputs: []kit.Input{cause, kit.RequestReason}, Prepare: h.prepareRevoke, Submit: h.revokeCA,
	}
}

func (h *Handlers) prepareRevoke(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	p, err := h.revocationOf(r)
	if err != nil {
		return err
	}

	page.Subject = kit.Untrusted(p.Name)
	input := page.Input("cause")
	for _, cause := range []ca.Reason{
		ca.KeyCompromise, ca.CACompromise, ca.AffiliationChanged, ca.Superseded, ca.CessationOfOperation, ca.PrivilegeWithdrawn,
	} {
		input.Choices = append(input.Choices, kit.Choice{Value: cause.String(), Text: v.Label("reason.", cause.String())})
	}

	parameters, err := json.Marshal(p)
	if err != nil {
		return err
	}

	impact := v.Site.Describer.Assess(r.Context(), v.Viewer(), admin.RevokeIssuer, parameters)
	page.Impact = v.SayEach(append(impact.Figures, impact.Warnings...))
	return nil
}

// revokeCA is POST /console/cas/{name}/revoke: it drafts the proposal.
func (h *Handlers) revokeCA(w http.ResponseWriter, r *kit.Request) error {
	p, err := h.revocationOf(r)
	if err != nil {
		return err
	}
	p.Cause = r.Fields.Get("cause")
	return h.Drafts.Show(w, r, "cas", admin.RevokeIssuer, p)
}

func (h *Handlers) crossSignForm() kit.Form {
	return kit.Form{
		Path: "/console/cas/{name}/cross-sign", Permission: rbac.Propose, Page: "cas", Parent: urls.CAs.List(),
		Title: "cross.title", Explanation: "cross.means", Button: "ask.draft", ButtonID: "draft",
		Inputs:  []kit.Input{{Name: "by", Label: "cross.by", Type: kit.Selection, Required: true}, kit.RequestReason},
		Prepare: h.prepareCrossSign, Submit: h.crossSign,
	}
}

func (h *Handlers) prepareCrossSign(r *kit.Request, _ *kit.View, page *kit.FormPage) error {
	i, all, err := h.findIssuer(r)
	if err != nil {
		return err
	}

	page.Subject = kit.Untrusted(i.Name)
	by := page.Input("by")
	for _, o := range all {
		if o.Name != i.Name && !o.Revoked {
			by.Choices = append(by.Choices, kit.Choice{Value: o.Name, Text: kit.Sanitize(o.Name, 64)})
		}
	}

	if len(by.Choices) == 0 {
		page.Obstacle = "cross.nobody"
	}
	return nil
}

// crossSign is POST /console/cas/{name}/cross-sign: it drafts the proposal.
func (h *Handlers) crossSign(w http.ResponseWriter, r *kit.Request) error {
	i, _, err := h.findIssuer(r)
	if err != nil {
		return err
	}
	profile := "intermediate"
	if cert, err := certfile.Parse(i.DER); err == nil && cert.MaxPathLenZero {
		profile = "issuing"
	}
	return h.Drafts.Show(w, r, "cas", admin.CrossSign, admin.CrossParameters{By: r.Fields.Get("by"), Of: i.Name, Profile: profile})
}

// rotatePage is GET /console/cas/{name}/rotate: the progress of the rotation.
func (h *Handlers) rotatePage(w http.ResponseWriter, r *kit.Request) error {
	i, _, err := h.findIssuer(r)
	if err != nil {
		return err
	}
	steps, err := h.Rotations.Rotation(r.Context(), i.Name)
	if err != nil {
		return err
	}

	v := r.View("cas", "rotate.title", nil)
	d := rotationData{
		Name: kit.Untrusted(i.Name),
		To:   urls.CAs.Act("rotate", i.Name),
	}
	v.SetEquivalent("ca rotate "+kit.ShellQuote(i.Name)+" --plan", "")

	for _, s := range steps {
		d.Steps = append(d.Steps, newRotationRow(v, s))
		d.Ask = d.Ask || s.State == "next" && s.Action != ""
	}

	v.Data = d
	return bundle.Show(w, http.StatusOK, "rotate", v)
}

// rotateCA is POST /console/cas/{name}/rotate: it drafts the request of the next step.
func (h *Handlers) rotateCA(w http.ResponseWriter, r *kit.Request) error {
	i, _, err := h.findIssuer(r)
	if err != nil {
		return err
	}
	steps, err := h.Rotations.Rotation(r.Context(), i.Name)
	if err != nil {
		return err
	}

	for n, s := range steps {
		if s.State == "next" && s.Action != "" {
			if strings.TrimSpace(r.Fields.Get("reason")) == "" {
				r.Fields.Set("reason", fmt.Sprintf("Rotation of issuer %s, step %d of %d: %s", i.Name, n+1, len(steps), s.What))
			}
			return h.Drafts.Show(w, r, "cas", s.Action, s.Parameters)
		}
	}

	return kit.Redirect(w, urls.CAs.Act("rotate", i.Name))
}
