package issue

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/certsearch"
	"chancery/ca/csr"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/period"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// mode is what the form is for. It appears in the keys of texts.
type mode string

const (
	modeNew     mode = "new"
	modeRenew   mode = "renew"   // the earlier certificate stays valid
	modeReissue mode = "reissue" // the earlier certificate can be revoked with it
)

// subjectField precedes the short name of an attribute in the form.
const subjectField = "subject."

// ownFields are the types of attributes that have a field of their own.
var ownFields = slices.DeleteFunc(dn.Types(), func(typ string) bool { return !dn.Classic(typ) })

// formValues are what the user has filled in, or what the form begins with.
type formValues struct {
	Profile, Issuer, Names, KeyType, CSR, Reason string
	Subject                                      map[string]string // one value for each type
	Whole                                        string            // a distinguished name, for what those cannot say
	Revoke                                       bool

	Lifetime, NotBefore, NotAfter string
	Renewable                     bool // the certificate may renew itself beyond the chosen end
	ReplaceNames                  bool // the names of the CSR are left out
}

func readValues(r *kit.Request) formValues {
	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	values := formValues{
		Profile: field("profile"), Issuer: field("issuer"), Names: field("names"), KeyType: field("key_type"), CSR: field("csr"),
		Reason: field("reason"), Revoke: field("revoke") == "yes", Subject: map[string]string{}, Whole: field("subject"),
		Lifetime: field("lifetime"), NotBefore: field("not_before"), NotAfter: field("not_after"),
		ReplaceNames: field("replace_names") == "yes", Renewable: field("renewable") == "yes",
	}
	for _, name := range ownFields {
		if value := field(subjectField + name); value != "" {
			values.Subject[name] = value
		}
	}

	return values
}

// template returns the request that the form describes.
func (values formValues) template() (*x509.CertificateRequest, error) {
	whole, err := dn.Parse(values.Whole)
	if err != nil {
		return nil, refusal.New(refusal.BadName, "subject", "%v", err)
	}
	return csr.Template(values.Names, whole.Merge(dn.FromMap(values.Subject)))
}

// request returns what the form asks for beside the CSR. Times are read in the user's zone.
func (values formValues) request(zone *time.Location) (r ca.Request, err error) {
	r = ca.Request{Profile: values.Profile, Issuer: values.Issuer, Renewable: values.Renewable}

	// A CSR that script made has the names already.
	if values.CSR != "" {
		r.Choices.ReplaceNames = values.ReplaceNames
		if r.Choices.Names, err = csr.Names(values.Names); err != nil {
			return r, err
		}
	}

	if values.Lifetime != "" {
		lifetime, err := period.Parse(strings.ToLower(values.Lifetime))
		if err != nil {
			return r, refusal.New(refusal.BadValidity, "lifetime", "%v", err)
		}

		// Zero would mean that none was chosen. One second is refused with the profile's limits.
		r.Choices.Lifetime = max(lifetime.Std(), time.Second)
	}

	if r.NotBefore, err = period.Start(values.NotBefore, zone); err != nil {
		return r, refusal.New(refusal.BadValidity, "not_before", "%v", err)
	}
	if r.NotAfter, err = period.End(values.NotAfter, zone); err != nil {
		return r, refusal.New(refusal.BadValidity, "not_after", "%v", err)
	}

	return r, nil
}

// valuesOf fills the form from an earlier certificate.
func valuesOf(c *ca.Certificate, x *x509.Certificate) formValues {
	var names []string
	for _, n := range c.Names {
		names = append(names, n.Typed())
	}

	values := formValues{
		Profile: cmp.Or(c.Profile, "tls-server"), // an imported certificate has none
		Issuer:  c.Issuer,
		Names:   strings.Join(names, "\n"),
		Subject: map[string]string{},
		Revoke:  true,
		KeyType: strings.NewReplacer("ECDSA ", "", "RSA ", "RSA-").Replace(certfile.KeyType(x.PublicKey)),
	}

	subject, _ := dn.FromDER(x.RawSubject) // crypto/x509 has read it
	for _, a := range subject {
		if slices.Contains(ownFields, a.Type) {
			values.Subject[a.Type] = a.Value
		}
	}

	if !slices.Equal(dn.FromMap(values.Subject), subject) {
		values.Subject, values.Whole = nil, subject.Slashed()
	}
	if len(subject) == 1 && len(names) > 0 && subject.CommonName() == names[0] && len(x.DNSNames) > 0 {
		values.Subject = nil // the default, which follows the names if they are changed
	}

	return values
}

// profileChoice is a profile with its meaning. Script reads the lists, separated by spaces, to offer only what it allows.
type profileChoice struct {
	Name, Validity         string
	About                  kit.Untrusted
	Approval, Chosen       bool
	Keys, Subject, Issuers string
	Named                  bool // its certificates have alternative names
}

type attributeField struct{ Name, Label, Value string }

type formData struct {
	formValues
	Mode       mode
	To         urls.Path
	Once       string // makes a form that is sent twice issue once
	Profiles   []profileChoice
	Withheld   string // profiles that need an approval which the user cannot request
	Issuers    []kit.Choice
	KeyTypes   []kit.Choice
	Attributes []attributeField
	MayRevoke  bool
	Unsaved    []certificates.Row
	Problem    kit.Verbatim
}

// newForm fills the form; earlier is nil for a new certificate.
func (h *Handlers) newForm(r *kit.Request, v *kit.View, m mode, values formValues, earlier *ca.Certificate) (formData, error) {
	d := formData{formValues: values, Mode: m, To: urls.Issue.New(), Once: rand.Text()}
	if earlier != nil {
		d.To = urls.Certificates.Change(string(m), earlier.Serial)
		d.MayRevoke = m == modeReissue && mayRevoke(r, earlier)
	}

	profiles, err := h.Registry.Profiles(r.Context())
	if err != nil {
		return formData{}, err
	}

	issuers, err := h.Registry.Issuers(r.Context())
	if err != nil {
		return formData{}, err
	}

	var offered, attributes, withheld []string
	for _, p := range profiles {
		usable := h.RA.UsableIssuers(r.Context(), r.Session.Principal, p, issuers)
		if len(usable) == 0 {
			continue
		}
		if p.Approval && v.NeedsPasskey() {
			withheld = append(withheld, p.Name)
			continue
		}

		offered = append(offered, usable...)
		typed := p.Taken()
		if p.Subject.CommonName == certprofile.MatchingName { // it is the first name
			typed = slices.DeleteFunc(slices.Clone(typed), func(typ string) bool { return typ == dn.CN })
		}
		attributes = append(attributes, typed...)

		choice := profileChoice{
			Name: p.Name, About: v.ProfileDescription(p.Description), Validity: v.Duration(p.Validity.Std()), Approval: p.Approval,
			Chosen: p.Name == values.Profile, Named: len(p.Names.Kinds) > 0, Keys: keyTypesOf(p),
			Subject: strings.Join(typed, " "), Issuers: strings.Join(usable, " "),
		}
		if choice.Chosen {
			d.Profiles = slices.Insert(d.Profiles, 0, choice)
			d.Issuer = cmp.Or(d.Issuer, usable[0])
		} else {
			d.Profiles = append(d.Profiles, choice)
		}
	}

	d.Withheld = strings.Join(withheld, ", ")
	slices.Sort(offered)
	d.Issuers = kit.Choices(slices.Compact(offered), d.Issuer)
	d.KeyTypes = kit.Choices(csr.KeyTypes, cmp.Or(values.KeyType, keyalg.Best()))

	for _, name := range ownFields {
		if slices.Contains(attributes, name) {
			d.Attributes = append(d.Attributes, attributeField{name, v.Label("attribute.", name), values.Subject[name]})
		}
	}

	unsaved, err := h.Catalog.UnsavedKeys(r.Context(), r.Session.Principal.Requester(), v.Now)
	if err != nil {
		return formData{}, err
	}
	d.Unsaved = certificates.Rows(v, unsaved)
	return d, nil
}

func mayRevoke(r *kit.Request, c *ca.Certificate) bool {
	return !c.Is(certsearch.Revoked, r.Site.Now()) && ra.MayRevoke(r.Session.Principal, c) == nil
}

// formPage is GET /console/certificates/new, and renew and reissue of a certificate.
func (h *Handlers) formPage(m mode) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		if m == modeNew {
			return h.showForm(w, r, m, formValues{Profile: "tls-server"}, nil, "")
		}
		c, x, err := h.pathCertificate(r)
		if err != nil {
			return err
		}

		values := valuesOf(c, x)
		if values.Lifetime, err = h.chosenLifetime(r.Context(), c); err != nil {
			return err
		}
		return h.showForm(w, r, m, values, c, "")
	}
}

// chosenLifetime returns the lifetime of a certificate that is shorter than its profile's, so that a renewal does not lengthen it
// unnoticed. For any other it returns "".
func (h *Handlers) chosenLifetime(ctx context.Context, c *ca.Certificate) (string, error) {
	profiles, err := h.Registry.Profiles(ctx)
	if err != nil {
		return "", err
	}

	at := slices.IndexFunc(profiles, func(p *certprofile.Profile) bool { return p.Name == c.Profile })
	if at < 0 || c.EndsWithIssuer {
		return "", nil
	}

	span := c.NotAfter.Sub(c.NotBefore) + time.Second
	if span >= profiles[at].Validity.Std() {
		return "", nil
	}

	// The backdating is not part of what was asked for. It is at most a few minutes, and less under a new issuer or for exact times.
	lifetime := max(span-profiles[at].Backdate.Std(), time.Minute).Round(time.Minute)
	if lifetime > 24*time.Hour {
		lifetime = lifetime.Round(time.Hour)
	}
	return period.Duration(min(lifetime, profiles[at].Validity.Std())).String(), nil
}

func (h *Handlers) showForm(
	w http.ResponseWriter, r *kit.Request, m mode, values formValues, earlier *ca.Certificate, problem string,
) error {
	if strings.Contains(values.CSR, "PRIVATE KEY") { // pasted by mistake, and not to be sent back
		values.CSR = ""
	}

	v := r.View("certificates", "issue.title."+string(m), nil)
	d, err := h.newForm(r, v, m, values, earlier)
	if err != nil {
		return err
	}

	status := http.StatusOK
	if problem != "" {
		d.Problem = kit.Verbatim(problem)
		status = http.StatusUnprocessableEntity
	}
	if m == modeNew {
		v.SetEquivalent("cert issue www.example.internal --profile tls-server --out www", "")
	}

	return bundle.Show(w, status, "issue", v.With(d))
}

// keyTypesOf lists the types of key that a profile allows. The first is the default, which script selects if the chosen type is not listed.
func keyTypesOf(p *certprofile.Profile) string {
	preferred := keyalg.Preferred(func(kind string) bool { return p.AllowsKey(kind) && slices.Contains(csr.KeyTypes, kind) })

	var kinds []string
	for _, kind := range p.Keys {
		if string(kind) == preferred {
			kinds = slices.Insert(kinds, 0, preferred)
		} else {
			kinds = append(kinds, string(kind))
		}
	}
	return strings.Join(kinds, " ")
}
