package issue

import (
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/certsearch"
	"chancery/ca/csr"
	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// mode is what the form is for. It appears in the keys of texts.
type mode string

const (
	fresh   mode = "new"
	renew   mode = "renew"   // the earlier certificate stays valid
	reissue mode = "reissue" // the earlier certificate can be revoked with it
)

// subjectField precedes the short name of an attribute in the form.
const subjectField = "subject."

// wish is what the user asks for.
type wish struct {
	Profile, Issuer, Names, KeyType, CSR, Reason string
	Subject                                      map[string]string
	Revoke                                       bool
}

func readWish(r *kit.Request) wish {
	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	w := wish{
		Profile: field("profile"), Issuer: field("issuer"), Names: field("names"), KeyType: field("key_type"), CSR: field("csr"),
		Reason: field("reason"), Revoke: field("revoke") == "yes", Subject: map[string]string{},
	}
	for _, name := range certprofile.AttributeNames() {
		if value := field(subjectField + name); value != "" {
			w.Subject[name] = value
		}
	}
	return w
}

// wishFor asks for the like of an earlier certificate.
func wishFor(c *ca.Certificate, x *x509.Certificate) wish {
	var names []string
	for _, n := range c.Names {
		names = append(names, n.Value)
	}
	return wish{
		Profile: c.Profile,
		Issuer:  c.Issuer,
		Names:   strings.Join(names, "\n"),
		Subject: certprofile.SubjectAttributes(x.Subject),
		Revoke:  true,
		KeyType: strings.NewReplacer("ECDSA ", "", "RSA ", "RSA-").Replace(kit.KeyType(x.PublicKey)),
	}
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
	wish
	Mode       mode
	To         urls.Path
	Once       string // makes a form that is sent twice issue once
	Profiles   []profileChoice
	Issuers    []kit.Choice
	KeyTypes   []kit.Choice
	Attributes []attributeField
	MayRevoke  bool
	Unsaved    []certificates.Row
	Problem    kit.Verbatim
}

// usableIssuers lists the issuers with which the user can get a certificate of a profile, the default first.
func (pg *Pages) usableIssuers(r *kit.Request, p *certprofile.Profile, all []ca.IssuerInfo) (out []string) {
	who := r.Session.Principal
	// A user without a passkey could be one of the officers who then vote.
	if !p.For(certprofile.Requests) || !p.MayAsk(who.Requester()) || p.Approval && who.Kind != admin.ByOfficer {
		return nil
	}
	usual := pg.Registry.IssuerFor(r.Context(), p.Name, "")
	for _, i := range all {
		switch {
		case i.Revoked || i.Closed || !who.May(admin.IssueCertificates, admin.Resource{Issuer: i.Name, Profile: p.Name}):
		case i.Name == usual:
			out = slices.Insert(out, 0, i.Name)
		case slices.Contains(p.Issuers, i.Name) || len(p.Issuers) == 0 && i.Parent != i.Name:
			out = append(out, i.Name)
		}
	}
	return out
}

// newForm fills the form; earlier is nil for a new certificate.
func (pg *Pages) newForm(r *kit.Request, v *kit.View, m mode, asked wish, earlier *ca.Certificate) (formData, error) {
	d := formData{wish: asked, Mode: m, To: urls.Issue.New(), Once: rand.Text()}
	if earlier != nil {
		d.To, d.MayRevoke = urls.Certificates.Change(string(m), earlier.Serial), m == reissue && mayRevoke(r, earlier)
	}
	profiles, err := pg.Registry.Profiles(r.Context())
	if err != nil {
		return d, err
	}
	issuers, err := pg.Registry.Issuers(r.Context())
	if err != nil {
		return d, err
	}
	var offered, attributes []string
	for _, p := range profiles {
		usable := pg.usableIssuers(r, p, issuers)
		if len(usable) == 0 {
			continue
		}
		offered, attributes = append(offered, usable...), append(attributes, p.Subject.Take...)
		choice := profileChoice{
			Name: p.Name, About: v.ProfileDescription(p.Description), Validity: v.Duration(p.Validity.Std()), Approval: p.Approval,
			Chosen: p.Name == asked.Profile, Named: len(p.Names.Kinds) > 0, Keys: strings.Trim(fmt.Sprint(p.Keys), "[]"),
			Subject: strings.Join(p.Subject.Take, " "), Issuers: strings.Join(usable, " "),
		}
		if choice.Chosen {
			d.Profiles, d.Issuer = slices.Insert(d.Profiles, 0, choice), cmp.Or(d.Issuer, usable[0])
		} else {
			d.Profiles = append(d.Profiles, choice)
		}
	}
	slices.Sort(offered)
	d.Issuers, d.KeyTypes = kit.Choices(slices.Compact(offered), d.Issuer), kit.Choices(csr.KeyTypes, asked.KeyType)
	for _, name := range certprofile.AttributeNames() {
		if slices.Contains(attributes, name) {
			d.Attributes = append(d.Attributes, attributeField{name, v.Label("attribute.", name), asked.Subject[name]})
		}
	}
	unsaved, err := pg.Catalog.UnsavedKeys(r.Context(), r.Session.Principal.Requester(), v.Now)
	d.Unsaved = certificates.Rows(v, unsaved)
	return d, err
}

func mayRevoke(r *kit.Request, c *ca.Certificate) bool {
	return !c.Is(certsearch.Revoked, r.Site.Now()) &&
		r.Session.Principal.May(admin.RevokeCertificates, admin.Resource{Issuer: c.Issuer, Profile: c.Profile})
}

// formPage is GET /console/certificates/new, and renew and reissue of a certificate.
func (pg *Pages) formPage(m mode) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		if m == fresh {
			return pg.showForm(w, r, m, wish{Profile: "tls-server"}, nil, "")
		}
		c, x, err := pg.load(r)
		if err != nil {
			return err
		}
		return pg.showForm(w, r, m, wishFor(c, x), c, "")
	}
}

func (pg *Pages) showForm(w http.ResponseWriter, r *kit.Request, m mode, asked wish, earlier *ca.Certificate, problem string) error {
	if strings.Contains(asked.CSR, "PRIVATE KEY") {
		asked.CSR = ""
	}
	v, status := r.View("certificates", "issue.title."+string(m), nil), http.StatusOK
	d, err := pg.newForm(r, v, m, asked, earlier)
	if err != nil {
		return err
	}
	if d.Problem = kit.Verbatim(problem); problem != "" {
		status = http.StatusUnprocessableEntity
	}
	if m == fresh {
		v.SetEquivalent("cert issue www.example.internal --profile tls-server --out www", "")
	}
	return bundle.Show(w, status, "issue", v.With(d))
}
