package cas

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/ops/keys"
	"chancery/web/console/kit"
)

// wizardFields are the answers of all steps. Each page carries them all, so nothing is stored before the request is signed.
var wizardFields = []string{"step", "name", "parent", "CN", "O", "C", "subject", "profile", "algorithm", "permit", "deny", "reason"}

type wizardData struct {
	Step                          string // identity, key or limits
	Values                        map[string]string
	Parents, Profiles, Algorithms []kit.Choice
	Problem                       kit.Verbatim
}

// wizardPage is GET /console/cas/new.
func (h *Handlers) wizardPage(w http.ResponseWriter, r *kit.Request) error {
	return h.showWizard(w, r, "identity", nil)
}

// wizardStep is POST of the same path. The field step says where the user wants to go; the answers before it are checked first.
func (h *Handlers) wizardStep(w http.ResponseWriter, r *kit.Request) error {
	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	p := admin.IssuerParameters{
		Name: field("name"), Parent: field("parent"), Profile: field("profile"), Algorithm: field("algorithm"),
		Subject: dn.FromMap(map[string]string{"CN": field("CN"), "O": field("O"), "C": strings.ToUpper(field("C"))}),
		Permit:  certprofile.SplitRules(field("permit")), Deny: certprofile.SplitRules(field("deny")),
	}
	p.Subject = p.Subject.Filter(func(a dn.Attribute) bool { return a.Value != "" })

	all, err := h.Registry.Issuers(r.Context())
	if err != nil {
		return err
	}

	more, unread := dn.Parse(field("subject"))
	p.Subject = more.Merge(p.Subject)
	_, problem := certprofile.SubjectDER(p.Subject)
	problem = cmp.Or(hsmconfig.CheckName("name", p.Name), unread, problem)
	if slices.ContainsFunc(all, func(i ca.IssuerInfo) bool { return i.Name == p.Name }) {
		problem = errors.New(r.Lang.Text("newca.taken", p.Name))
	}

	switch step := field("step"); {
	case problem != nil:
		return h.showWizard(w, r, "identity", problem)
	case step == "identity" || step == "key" || step == "limits":
		return h.showWizard(w, r, step, nil)
	}

	err = h.Drafts.Show(w, r, "cas", admin.MakeIssuer, p)
	if f := kit.AsFailure(err); f.Status == http.StatusUnprocessableEntity {
		return h.showWizard(w, r, "limits", errors.New(r.Lang.Detail(f)))
	}

	return err
}

func (h *Handlers) showWizard(w http.ResponseWriter, r *kit.Request, step string, problem error) error {
	issuers, err := h.Registry.Issuers(r.Context())
	if err != nil {
		return err
	}

	profiles, err := h.Registry.Profiles(r.Context())
	if err != nil {
		return err
	}

	v, status := r.View("cas", "newca.title", nil), http.StatusOK
	d := wizardData{Step: step, Values: map[string]string{}}
	for _, name := range wizardFields {
		d.Values[name] = r.Fields.Get(name)
	}

	d.Parents = parentChoices(issuers, d.Values["parent"])
	profiles = slices.DeleteFunc(slices.Clone(profiles), func(p *certprofile.Profile) bool { return p.Name == ca.SubordinateProfile })
	profile := cmp.Or(d.Values["profile"], "issuing")
	d.Profiles = profileChoices(v, profiles, profile)
	algorithms := append([]string{"P-384", "P-256", "RSA-3072", "RSA-4096"}, keys.PostQuantum(h.Cluster.HSMs(), audit.PurposeIssuer)...)
	d.Algorithms = kit.Choices(algorithms, cmp.Or(d.Values["algorithm"], h.defaultAlgorithm(profiles, profile)))
	if problem != nil {
		d.Problem, status = kit.Verbatim(r.Lang.Error(problem)), http.StatusUnprocessableEntity
	}

	return bundle.Show(w, status, "newca", v.With(d))
}

// defaultAlgorithm returns the best algorithm that the HSMs and a profile allow.
func (h *Handlers) defaultAlgorithm(profiles []*certprofile.Profile, profile string) string {
	return keyalg.Preferred(func(algorithm string) bool {
		lacks := func(m hsmstore.HSMStatus) bool { return m.Role == hsmstore.RoleAll && !m.Profile.Offers(algorithm) }
		forbids := func(p *certprofile.Profile) bool { return p.Name == profile && !p.AllowsKey(algorithm) }
		return !slices.ContainsFunc(h.Cluster.HSMs(), lacks) && !slices.ContainsFunc(profiles, forbids)
	})
}

// parentChoices are the CAs that may sign another.
func parentChoices(issuers []ca.IssuerInfo, chosen string) (out []kit.Choice) {
	for _, i := range issuers {
		if x, err := certfile.Parse(i.DER); err == nil && !x.MaxPathLenZero && !i.Revoked && !i.Closed {
			out = append(out, kit.Choices([]string{i.Name}, chosen)...)
		}
	}
	return out
}

// profileChoices are the profiles of CAs below another.
func profileChoices(v *kit.View, profiles []*certprofile.Profile, chosen string) (out []kit.Choice) {
	for _, p := range profiles {
		if p.For(certprofile.Issuers) && !p.SelfSigned {
			text := fmt.Sprintf("%s (%s)", v.ProfileDescription(p.Description), v.Duration(p.Validity.Std()))
			out = append(out, kit.Choice{Value: p.Name, Text: text, Chosen: p.Name == chosen})
		}
	}
	return out
}
