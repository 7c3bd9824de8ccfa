package cas

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// subordinateRow is a certificate of a CA whose key is elsewhere, in the tree.
type subordinateRow struct {
	Name, Subject kit.Untrusted
	State         kit.Badge
	Until         kit.Timestamp
	To            urls.Path // its certificate
	Acts          []kit.ActionLink
	caLimits
}

func subordinateRows(v *kit.View, all []ca.Subordinate) (rows []subordinateRow) {
	for _, s := range all {
		expired := v.Now.After(s.Cert.NotAfter)
		if expired && s.Renewed {
			continue
		}

		row := subordinateRow{
			Name:     kit.Untrusted(s.Name),
			Subject:  kit.Untrusted(dn.Text(s.Cert.RawSubject)),
			State:    v.Badge("ok", "state.valid"),
			Until:    v.Timestamp(s.Cert.NotAfter),
			To:       urls.Certificates.Search("serial:0x"+s.Serial(), 0),
			caLimits: limitsOf(v, s.Cert),
		}

		switch {
		case s.Revoked != nil:
			row.State = v.Badge("bad", "state.revoked")
		case expired:
			row.State = v.Badge("idle", "state.expired")
		case s.Renewed:
			row.State = v.Badge("idle", "subordinate.renewed")
		}

		if v.MayOn(rbac.Propose, rbac.Resource{}) && !s.Renewed {
			row.Acts = append(row.Acts, kit.ActionLink{Text: v.Lang.Text("subordinate.renew"), To: urls.CAs.Act("renew", s.Name)})
			if s.Revoked == nil && !expired {
				row.Acts = append(row.Acts,
					kit.ActionLink{Text: v.Lang.Text("revoke-ca.button"), To: urls.CAs.Act("revoke", s.Name), Danger: true})
			}
		}

		rows = append(rows, row)
	}

	return rows
}

// findSubordinate returns the certificates of the CA, whose key is elsewhere, that the path names: ordered by expiry, earliest first.
func (h *Handlers) findSubordinate(r *kit.Request) ([]ca.Subordinate, error) {
	issuers, err := h.Registry.Issuers(r.Context())
	return ca.SubordinatesNamed(issuers, r.PathValue("name")), err
}

var signFields = []string{"name", "parent", "profile", "csr", "path_len", "validity", "permit", "deny", "reason"}

// signPage is GET /console/cas/sign.
func (h *Handlers) signPage(w http.ResponseWriter, r *kit.Request) error {
	return h.showSign(w, r, map[string]string{"path_len": "0"}, nil)
}

// renewPage is GET /console/cas/{name}/renew: the same form, with the limits that the CA has.
func (h *Handlers) renewPage(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.findSubordinate(r)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return kit.Failure{Status: http.StatusNotFound, Text: "error.noCA"}
	}

	was := ca.LastSigned(all)
	permit, deny := certprofile.WithoutImplied(certpath.Rules(was.Cert))
	return h.showSign(w, r, map[string]string{
		"name": was.Name, "parent": was.Parent, "path_len": strconv.Itoa(was.Cert.MaxPathLen),
		"permit": strings.Join(permit, " "), "deny": strings.Join(deny, " "),
	}, nil)
}

// sign is POST /console/cas/sign: it drafts the proposal.
func (h *Handlers) sign(w http.ResponseWriter, r *kit.Request) error {
	values := map[string]string{}
	for _, name := range signFields {
		values[name] = strings.TrimSpace(r.Fields.Get(name))
	}

	csr, err := certfile.Request([]byte(values["csr"]))
	if err != nil {
		delete(values, "csr") // the value may be a private key
		return h.showSign(w, r, values, fmt.Errorf("csr: %w", err))
	}

	pathLen, err := strconv.Atoi(values["path_len"])
	if err != nil {
		return h.showSign(w, r, values, errors.New(r.Lang.Text("subordinate.pathLen")))
	}

	permit, anyName := ca.ReadPermitted(values["permit"])
	err = h.Drafts.Show(w, r, "cas", admin.SignSubordinate, admin.SubordinateParameters{
		Name: values["name"], Issuer: values["parent"], Profile: values["profile"], CSR: csr, PathLen: pathLen,
		Validity: values["validity"], Permit: permit, AnyName: anyName, Deny: certprofile.SplitRules(values["deny"]),
	})
	if f := kit.AsFailure(err); f.Status == http.StatusUnprocessableEntity {
		return h.showSign(w, r, values, errors.New(r.Lang.Detail(f)))
	}

	return err
}

func (h *Handlers) showSign(w http.ResponseWriter, r *kit.Request, values map[string]string, problem error) error {
	issuers, err := h.Registry.Issuers(r.Context())
	if err != nil {
		return err
	}

	profiles, err := h.Registry.Profiles(r.Context())
	if err != nil {
		return err
	}

	v := r.View("cas", "subordinate.title", nil)
	d := wizardData{
		Values:   values,
		Parents:  parentChoices(issuers, values["parent"]),
		Profiles: profileChoices(v, profiles, cmp.Or(values["profile"], ca.SubordinateProfile)),
	}

	status := http.StatusOK
	if problem != nil {
		d.Problem = kit.Verbatim(r.Lang.Error(problem))
		status = http.StatusUnprocessableEntity
	}

	return bundle.Show(w, status, "sign", v.With(d))
}
