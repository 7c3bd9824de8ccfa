package certprofile

import (
	"crypto/x509"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.step.sm/crypto/x509util"

	"chancery/audit"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/internal/jsondoc"
	"chancery/internal/refusal"
)

// A profile may have a template for what its other members cannot express: text in the language of step-ca's certificate templates, with
// the same data (.Subject, .SANs) and functions, that renders to JSON. Its output is only a proposal: only the members of [rendered] may
// appear there, each is checked like what users write into a profile, and it has no control over names, key, validity or issuer.
//
// Text from the requester goes through the template, which invites an injection into the JSON around it (a 2020 CVE in a
// similar product). So a request whose texts have a quote, a backslash or a bracket is refused, and the output must parse to
// known members.

// rendered is the output of a template.
type rendered struct {
	Subject     map[string]texts `json:"subject"`
	SANs        jsontext.Value   `json:"sans"` // allowed, as templates commonly have it; only the checked names are used
	KeyUsage    []string         `json:"keyUsage"`
	ExtKeyUsage []string         `json:"extKeyUsage"`
	Policies    []OID            `json:"policyIdentifiers"`
	Extensions  []Extension      `json:"extensions"`
}

// texts is one string or several.
type texts []string

func (l *texts) UnmarshalJSON(b []byte) error {
	var one string
	if err := json.Unmarshal(b, &one); err == nil {
		*l = texts{one}
		return nil
	}
	return json.Unmarshal(b, (*[]string)(l))
}

// templateAttributes are the names that templates have for attributes of a subject.
var templateAttributes = map[string]string{
	"country":            "C",
	"province":           "ST",
	"locality":           "L",
	"streetAddress":      "STREET",
	"postalCode":         "postalCode",
	"organization":       "O",
	"organizationalUnit": "OU",
	"commonName":         "CN",
	"serialNumber":       "serialNumber",
}

// maxTemplate bounds a template and what it renders to, in bytes.
const maxTemplate = 16 << 10

func (p *Profile) checkTemplate() error {
	switch {
	case p.Template == "":
		return nil
	case len(p.Template) > maxTemplate || p.IsCA():
		return fmt.Errorf("template: it may have at most %d bytes and cannot be used for issuers", maxTemplate)
	}

	if err := x509util.ValidateTemplate([]byte(p.Template)); err != nil {
		return fmt.Errorf("template: %w", err)
	}

	// A trial finds the faults that show only in the output. The template may refuse the sample's name, which is not one.
	_, err := p.render("a.example", []san.Name{{Kind: san.DNS, Value: "a.example"}})
	if _, refused := errors.AsType[*refusal.Error](err); refused {
		return nil
	}

	return err
}

// isSafeInTemplate reports whether a text from a request cannot change the JSON into which a template writes it.
func isSafeInTemplate(text string) bool {
	if len(text) > san.MaxURI || !utf8.ValidString(text) {
		return false
	}
	return !strings.ContainsAny(text, "\"\\{}[]`") && !strings.ContainsFunc(text, unicode.IsControl)
}

// render fills in the template for a common name and names.
func (p *Profile) render(cn string, names []san.Name) (out rendered, err error) {
	var values []string
	for _, n := range names {
		values = append(values, n.Value)
	}

	for _, v := range append(values, cn) {
		if !isSafeInTemplate(v) {
			return out, refusal.New(refusal.BadCSR, "csr",
				"%q has a quote, bracket, backslash or control character, or is too long, which profile %s cannot accept",
				refusal.Clip(v), p.Name)
		}
	}

	var o x509util.Options
	if err := x509util.WithTemplate(p.Template, x509util.CreateTemplateData(cn, values))(&x509.CertificateRequest{}, &o); err != nil {
		if said := (*x509util.TemplateError)(nil); errors.As(err, &said) { // raised by its fail function
			return out, refusal.New(refusal.BadCSR, "csr", "profile %s refuses it: %s", p.Name, audit.Text(said.Message, 300))
		}
		return out, fmt.Errorf("template: %w", err)
	}
	if o.CertBuffer.Len() > maxTemplate {
		return out, errors.New("template: its output is too long")
	}

	if err := json.Unmarshal(o.CertBuffer.Bytes(), &out, json.RejectUnknownMembers(true)); err != nil {
		return out, fmt.Errorf("template: its output: %w", jsondoc.Explain(err, &out))
	}

	for name := range out.Subject {
		if templateAttributes[name] == "" {
			return out, fmt.Errorf("template: its output: subject has no field %q", refusal.Clip(name))
		}
	}

	return out, nil
}

// ApplyTemplate returns the profile as its template changes it for one request: another profile, validated like any other, whose subject
// comes from the template.
func (p *Profile) ApplyTemplate(cn string, names []san.Name) (*Profile, []byte, error) {
	q, subject, err := p.applyTemplate(cn, names)
	if err != nil && refusal.As(err) == nil {
		err = refusal.New(refusal.BadCSR, "csr", "the template of profile %s fails for this request: %s",
			p.Name, audit.Text(err.Error(), 300))
	}
	return q, subject, err
}

func (p *Profile) applyTemplate(cn string, names []san.Name) (*Profile, []byte, error) {
	r, err := p.render(cn, names)
	if err != nil {
		return nil, nil, err
	}

	// A SID from a template could be made of the requester's text, and would not have passed the checks of a name.
	if slices.ContainsFunc(r.Extensions, Extension.isSID) {
		return nil, nil, errors.New("a template cannot write a SID; allow the kind sid instead")
	}

	s := p.Spec
	s.Template = ""
	s.SigningLimit = nil
	if r.KeyUsage != nil {
		s.KeyUsage = r.KeyUsage
	}
	if r.ExtKeyUsage != nil {
		s.ExtKeyUsage = r.ExtKeyUsage
	}

	for _, id := range r.Policies {
		s.Policies = append(slices.Clip(s.Policies), PolicyID{ID: id})
	}

	s.Extensions = append(slices.Clip(s.Extensions), r.Extensions...)

	// The changed profile passes all checks of a profile that users wrote. It keeps the digest of the profile that the officers approved.
	q, err := New(p.Name, s)
	if err != nil {
		return nil, nil, fmt.Errorf("template: its output: %w", err)
	}
	q.digest = p.digest

	var subject dn.Name
	for name, values := range r.Subject {
		for _, text := range values {
			if text != "" {
				subject = append(subject, dn.Attribute{Type: templateAttributes[name], Value: text})
			}
		}
	}

	for _, a := range subject {
		if err := q.checkAttribute(a); err != nil {
			return nil, nil, err
		}
	}

	der, err := subject.Sorted().DER()
	return q, der, err
}
