package certprofile

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"chancery/ca/san"
	"chancery/internal/refusal"
)

// SubjectSpec says what appears in the subject (RFC 5280 §4.1.2.6). Attributes have their usual
// short names: C, ST, L, STREET, postalCode, O, OU, CN, GN, SN, title, UID, serialNumber.
type SubjectSpec struct {
	Take    []string          `json:"take,omitzero"`    // from the request, if present
	Require []string          `json:"require,omitzero"` // of those
	Fixed   map[string]string `json:"fixed,omitzero"`   // whatever the request says
}

// attribute is a kind of subject attribute.
type attribute struct {
	name string
	id   asn1.ObjectIdentifier
	max  int // characters, RFC 5280 appendix A.1
}

// attributes in the order in which they appear in a subject, the most general first.
var attributes = []attribute{
	{"C", asn1.ObjectIdentifier{2, 5, 4, 6}, 2},
	{"ST", asn1.ObjectIdentifier{2, 5, 4, 8}, 128},
	{"L", asn1.ObjectIdentifier{2, 5, 4, 7}, 128},
	{"STREET", asn1.ObjectIdentifier{2, 5, 4, 9}, 128},
	{"postalCode", asn1.ObjectIdentifier{2, 5, 4, 17}, 40},
	{"O", asn1.ObjectIdentifier{2, 5, 4, 10}, 64},
	{"OU", asn1.ObjectIdentifier{2, 5, 4, 11}, 64},
	{"CN", oidCommonName, maxCommonName},
	{"GN", asn1.ObjectIdentifier{2, 5, 4, 42}, 64},
	{"SN", asn1.ObjectIdentifier{2, 5, 4, 4}, 64},
	{"title", asn1.ObjectIdentifier{2, 5, 4, 12}, 64},
	{"UID", asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 1}, 64},
	{"serialNumber", asn1.ObjectIdentifier{2, 5, 4, 5}, 64},
}

func attributeNamed(name string) (attribute, error) {
	i := slices.IndexFunc(attributes, func(a attribute) bool { return a.name == name })
	if i < 0 {
		var all []string
		for _, a := range attributes {
			all = append(all, a.name)
		}
		return attribute{}, fmt.Errorf("%q is not a supported subject attribute; allowed: %s", refusal.Clip(name), strings.Join(all, ", "))
	}
	return attributes[i], nil
}

func (s *SubjectSpec) check() error {
	for _, name := range slices.Concat(s.Take, s.Require, slices.Sorted(maps.Keys(s.Fixed))) {
		if _, err := attributeNamed(name); err != nil {
			return fmt.Errorf("subject: %w", err)
		}
	}
	for _, r := range s.Require {
		if !slices.Contains(s.Take, r) {
			return fmt.Errorf("subject.require: %s is not among the attributes taken from requests (take)", r)
		}
	}
	for name, value := range s.Fixed {
		a, _ := attributeNamed(name) // checked above
		if why := a.valueProblem(value); why != "" {
			return fmt.Errorf("subject.fixed.%s: %s", name, why)
		}
		if slices.Contains(s.Take, name) {
			return fmt.Errorf("subject: %s is both fixed and taken from requests", name)
		}
	}
	return nil
}

// valueProblem says why a text cannot be the value of an attribute, or "".
func (a attribute) valueProblem(s string) string {
	switch {
	case s == "" || !utf8.ValidString(s) || utf8.RuneCountInString(s) > a.max:
		return fmt.Sprintf("it must have 1 to %d characters in UTF-8", a.max)
	case strings.TrimSpace(s) != s || !norm.NFC.IsNormalString(s):
		return "it has leading or trailing spaces, or is not in normalization form C"
	case strings.ContainsFunc(s, func(r rune) bool {
		return r != ' ' && !unicode.IsGraphic(r) || unicode.In(r, unicode.Cf, unicode.Zl, unicode.Zp)
	}):
		return "it has invisible characters or characters that change the text direction"
	case a.name == "C" && strings.ContainsFunc(s, func(r rune) bool { return r < 'A' || r > 'Z' }):
		return "it must be two capital letters (ISO 3166-1)"
	}
	return ""
}

// SubjectOf builds the subject of a certificate from what was asked for, and its DER; that is empty if there are no
// attributes, as for most servers.
func (p *Profile) SubjectOf(asked pkix.Name) (der []byte, err error) {
	values := map[string][]string{}
	for name, v := range p.Subject.Fixed {
		values[name] = []string{v}
	}
	for _, name := range p.Subject.Take {
		a, err := attributeNamed(name)
		if err != nil {
			return nil, err
		}
		for _, have := range asked.Names {
			if !have.Type.Equal(a.id) {
				continue
			}
			v, ok := have.Value.(string)
			if why := a.valueProblem(v); !ok || why != "" {
				return nil, refusal.New(refusal.BadCSR, "csr.subject."+name, "%q cannot be used in a certificate: %s", refusal.Clip(v), why)
			}
			values[name] = append(values[name], v)
		}
		if len(values[name]) > 4 || len(values[name]) > 1 && name != "OU" {
			return nil, refusal.New(refusal.BadCSR, "csr.subject."+name, "there are %d of them; send one", len(values[name]))
		}
	}
	for _, name := range p.Subject.Require {
		if len(values[name]) == 0 {
			return nil, refusal.New(refusal.BadCSR, "csr.subject."+name, "it is missing; profile %s needs %s in the subject",
				p.Name, strings.Join(p.Subject.Require, ", "))
		}
	}
	return encodeSubject(values)
}

// SubjectDER makes the subject of a CA from attributes by their short names, as {"O": "Lab", "CN":
// "Lab Root"}. The error names the attribute and what is allowed.
func SubjectDER(attributes map[string]string) ([]byte, error) {
	if attributes["CN"] == "" {
		return nil, errors.New("subject: a CA needs a CN")
	}
	return EncodeSubject(attributes)
}

// SubjectAttributes returns the attributes of a subject by their short names; of repeated ones, the last.
func SubjectAttributes(subject pkix.Name) map[string]string {
	out := map[string]string{}
	for _, have := range subject.Names {
		if i := slices.IndexFunc(attributes, func(a attribute) bool { return a.id.Equal(have.Type) }); i >= 0 {
			out[attributes[i].name] = fmt.Sprint(have.Value)
		}
	}
	return out
}

// EncodeSubject is [SubjectDER] for any subject.
func EncodeSubject(attributes map[string]string) ([]byte, error) {
	values := map[string][]string{}
	for name, v := range attributes {
		a, err := attributeNamed(name)
		if err != nil {
			return nil, fmt.Errorf("subject: %w", err)
		}
		if why := a.valueProblem(v); why != "" {
			return nil, fmt.Errorf("subject.%s: %s", name, why)
		}
		values[name] = []string{v}
	}
	return encodeSubject(values)
}

// SubjectOf is the inverse of [SubjectDER]: the attributes of a CA's subject by their short names.
func SubjectOf(c *x509.Certificate) (map[string]string, error) {
	out := map[string]string{}
	for _, v := range c.Subject.Names {
		i := slices.IndexFunc(attributes, func(a attribute) bool { return a.id.Equal(v.Type) })
		text, ok := v.Value.(string)
		if i < 0 || !ok || out[attributes[i].name] != "" {
			return nil, fmt.Errorf("subject %s: it has an attribute twice, or one that is unknown (%s)", c.Subject, v.Type)
		}
		out[attributes[i].name] = text
	}
	return out, nil
}

func encodeSubject(values map[string][]string) ([]byte, error) {
	var seq pkix.RDNSequence
	for _, a := range attributes {
		for _, v := range values[a.name] {
			seq = append(seq, pkix.RelativeDistinguishedNameSET{{Type: a.id, Value: v}})
		}
	}
	if len(seq) == 0 {
		return nil, nil
	}
	der, err := asn1.Marshal(seq)
	if err != nil {
		return nil, fmt.Errorf("encoding the subject: %w", err)
	}
	return der, nil
}

// FreeCommonName reports whether the CN of requests may be any text: where certificates name
// hosts, it can only repeat one of them (CA/Browser Forum BR §7.1.4.2.2 a).
func (p *Profile) FreeCommonName() bool {
	return !slices.Contains(p.Names.Kinds, san.DNS) && !slices.Contains(p.Names.Kinds, san.IP)
}

// AttributeNames lists the short names of the attributes that a subject can have.
func AttributeNames() (out []string) {
	for _, a := range attributes {
		out = append(out, a.name)
	}
	return out
}
