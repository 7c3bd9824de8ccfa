package cas

import (
	"encoding/json/v2"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/ops/cas"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// findIssuer finds the CA that the path names.
func (pg *Pages) findIssuer(r *kit.Request) (ca.IssuerInfo, []ca.IssuerInfo, error) {
	all, err := pg.Issuers(r.Context())
	if err != nil {
		return ca.IssuerInfo{}, nil, err
	}
	i := slices.IndexFunc(all, func(i ca.IssuerInfo) bool { return i.Name == r.PathValue("name") })
	if i < 0 {
		return ca.IssuerInfo{}, nil, kit.Failure{Status: http.StatusNotFound, Text: "error.noCA"}
	}
	return all[i], all, nil
}

// caActData is a page that drafts a request about a CA.
type caActData struct {
	Name    kit.Untrusted
	To      urls.Path
	Causes  []kit.Choice
	Figures []string // what a revocation would affect
	By      []kit.Choice
	Steps   []rotationRow
	Ask     bool // the next step needs approval
}

type rotationRow struct {
	What  kit.Untrusted
	State kit.Badge
	When  kit.Timestamp
}

func newRotationRow(v *kit.View, s cas.RotationStep) rotationRow {
	tones := map[string]string{"done": "ok", "next": "warn", "later": "idle"}
	return rotationRow{translate(v, s.What), v.Badge(tones[s.State], "rotate."+s.State), v.Timestamp(s.When)}
}

// revocationOf returns what revokes the CA that the path names: for one whose key is elsewhere, all its certificates in force.
func (pg *Pages) revocationOf(r *kit.Request) (admin.RevokeIssuerParameters, error) {
	p := admin.RevokeIssuerParameters{Name: r.PathValue("name")}
	all, err := pg.findSubordinate(r)
	if err != nil {
		return p, err
	}

	for _, s := range all {
		if s.Revoked == nil && r.Site.Now().Before(s.Cert.NotAfter) {
			p.Serials = append(p.Serials, s.Serial())
		}
	}

	if len(p.Serials) == 0 {
		_, _, err = pg.findIssuer(r)
	}

	return p, err
}

// revokeCAPage is GET /console/cas/{name}/revoke.
func (pg *Pages) revokeCAPage(w http.ResponseWriter, r *kit.Request) error {
	i, err := pg.revocationOf(r)
	if err != nil {
		return err
	}

	v := r.View("cas", "revoke-ca.title", nil)
	d := caActData{Name: kit.Untrusted(i.Name), To: urls.CAs.Act("revoke", i.Name)}
	for _, cause := range []ca.Reason{
		ca.KeyCompromise, ca.CACompromise, ca.AffiliationChanged, ca.Superseded, ca.CessationOfOperation, ca.PrivilegeWithdrawn,
	} {
		d.Causes = append(d.Causes, kit.Choice{Value: cause.String(), Text: v.Label("reason.", cause.String())})
	}

	parameters, err := json.Marshal(i)
	if err != nil {
		return err
	}
	impact := v.Site.Describer.Assess(r.Context(), v.Viewer(), admin.RevokeIssuer, parameters)
	d.Figures = v.SayEach(append(impact.Figures, impact.Warnings...))

	v.Data = d
	return bundle.Show(w, http.StatusOK, "revokeca", v)
}

// revokeCA is POST /console/cas/{name}/revoke: it drafts the proposal.
func (pg *Pages) revokeCA(w http.ResponseWriter, r *kit.Request) error {
	p, err := pg.revocationOf(r)
	if err != nil {
		return err
	}
	p.Cause = r.Fields.Get("cause")
	return pg.Drafts.Show(w, r, "cas", admin.RevokeIssuer, p)
}

// crossSignPage is GET /console/cas/{name}/cross-sign.
func (pg *Pages) crossSignPage(w http.ResponseWriter, r *kit.Request) error {
	i, all, err := pg.findIssuer(r)
	if err != nil {
		return err
	}

	v := r.View("cas", "cross.title", nil)
	d := caActData{Name: kit.Untrusted(i.Name), To: urls.CAs.Act("cross-sign", i.Name)}
	for _, o := range all {
		if o.Name != i.Name && !o.Revoked {
			d.By = append(d.By, kit.Choice{Value: o.Name, Text: kit.Sanitize(o.Name, 64)})
		}
	}

	v.Data = d
	return bundle.Show(w, http.StatusOK, "cross", v)
}

// crossSign is POST /console/cas/{name}/cross-sign: it drafts the proposal.
func (pg *Pages) crossSign(w http.ResponseWriter, r *kit.Request) error {
	i, _, err := pg.findIssuer(r)
	if err != nil {
		return err
	}
	profile := "intermediate"
	if cert, err := certfile.Parse(i.DER); err == nil && cert.MaxPathLenZero {
		profile = "issuing"
	}
	return pg.Drafts.Show(w, r, "cas", admin.CrossSign, admin.CrossParameters{By: r.Fields.Get("by"), Of: i.Name, Profile: profile})
}

// rotatePage is GET /console/cas/{name}/rotate: the progress of the rotation.
func (pg *Pages) rotatePage(w http.ResponseWriter, r *kit.Request) error {
	i, _, err := pg.findIssuer(r)
	if err != nil {
		return err
	}
	steps, err := pg.Rotation(r.Context(), i.Name)
	if err != nil {
		return err
	}

	v := r.View("cas", "rotate.title", nil)
	d := caActData{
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
func (pg *Pages) rotateCA(w http.ResponseWriter, r *kit.Request) error {
	i, _, err := pg.findIssuer(r)
	if err != nil {
		return err
	}
	steps, err := pg.Rotation(r.Context(), i.Name)
	if err != nil {
		return err
	}

	for n, s := range steps {
		if s.State == "next" && s.Action != "" {
			if strings.TrimSpace(r.Fields.Get("reason")) == "" {
				r.Fields.Set("reason", fmt.Sprintf("Rotation of issuer %s, step %d of %d: %s", i.Name, n+1, len(steps), s.What))
			}
			return pg.Drafts.Show(w, r, "cas", s.Action, s.Parameters)
		}
	}

	return kit.Redirect(w, urls.CAs.Act("rotate", i.Name))
}
