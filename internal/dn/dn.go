// Package dn is the distinguished name (RFC 5280 §4.1.2.4) as a sequence of attributes: as users type it ([Parse]), as documents have it
// (JSON and YAML), and as certificates do ([FromDER], [Name.DER]).
package dn

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"

	"chancery/internal/certfile"
)

// Attribute is one type and value.
type Attribute struct {
	Type   string // as [TypeNamed] returns it
	Value  string
	Joined bool // the attribute belongs to the same relative name as the attribute before it
}

func (a Attribute) String() string { return a.Type + "=" + a.Value }

// Name has its attributes in the order of the certificate: usually the most general first.
type Name []Attribute

// FromMap returns attributes by their types as a name in the usual order.
func FromMap(values map[string]string) Name {
	n := Name{}
	for name, value := range values {
		if known, err := TypeNamed(name); err == nil { // DER refuses the others
			name = known
		}
		n = append(n, Attribute{Type: name, Value: value})
	}
	slices.SortFunc(n, func(a, b Attribute) int { return strings.Compare(a.String(), b.String()) })
	return n.Sorted()
}

// FromDER reads a Name, as leniently as certificates and requests are read. A value that is not a string is empty.
func FromDER(der []byte) (Name, error) {
	if len(der) == 0 {
		return nil, nil
	}

	sequence, err := certfile.ParseName(der)
	if err != nil {
		return nil, fmt.Errorf("reading a distinguished name: %w", err)
	}

	var n Name
	for _, set := range sequence {
		for i, a := range set {
			value, _ := a.Value.(string)
			n = append(n, Attribute{Type: typeWithID(a.Type), Value: value, Joined: i > 0})
		}
	}

	return n, nil
}

// DER checks and encodes the name; nil if it is empty. The error names the attribute and what is allowed.
func (n Name) DER() ([]byte, error) {
	if len(n) == 0 {
		return nil, nil
	}

	var sequence pkix.RDNSequence
	for i, a := range n {
		t, err := lookup(a.Type)
		if err != nil {
			return nil, fmt.Errorf("subject: %w", err)
		}
		if why := a.Problem(); why != "" {
			return nil, fmt.Errorf("subject.%s: %s", a.Type, why)
		}

		encoded := pkix.AttributeTypeAndValue{Type: t.id, Value: a.Value} // PrintableString if it can be, else UTF8String
		if t.ia5 {
			encoded.Value = asn1.RawValue{Tag: asn1.TagIA5String, Bytes: []byte(a.Value)}
		}
		if i == 0 || !a.Joined {
			sequence = append(sequence, nil)
		}

		last := len(sequence) - 1
		sequence[last] = append(sequence[last], encoded)
	}

	return asn1.Marshal(sequence)
}

// Values returns the values of one type, in order.
func (n Name) Values(typ string) (out []string) {
	for _, a := range n {
		if a.Type == typ {
			out = append(out, a.Value)
		}
	}
	return out
}

// CommonName returns the last CN, which is the CN that names the holder; "" if there is none.
func (n Name) CommonName() string {
	for _, a := range slices.Backward(n) {
		if a.Type == CN {
			return a.Value
		}
	}
	return ""
}

// WithCommonName returns a copy in which [Name.CommonName] is cn.
func (n Name) WithCommonName(cn string) Name {
	for i, a := range slices.Backward(n) {
		if a.Type == CN {
			n = slices.Clone(n)
			n[i].Value = cn
			return n
		}
	}
	return n.Merge(Name{{Type: CN, Value: cn}})
}

// Filter returns the attributes for which keep is true.
func (n Name) Filter(keep func(Attribute) bool) (out Name) {
	open := false // an attribute of this relative name was kept
	for _, a := range n {
		open = open && a.Joined
		if keep(a) {
			a.Joined = open
			out = append(out, a)
			open = true
		}
	}
	return out
}

// Merge returns the attributes of both names, each name's in their order. An attribute of other stands before the first attribute of n that
// follows it in the usual order.
func (n Name) Merge(other Name) (out Name) {
	for _, a := range n {
		for len(other) > 0 && (other[0].Joined || !a.Joined && rank(other[0].Type) < rank(a.Type)) {
			out = append(out, other[0])
			other = other[1:]
		}
		out = append(out, a)
	}
	return append(out, other...)
}

// Sorted returns the attributes in the usual order, each as a relative name of its own.
func (n Name) Sorted() Name {
	n = slices.Clone(n)
	for i := range n {
		n[i].Joined = false
	}
	slices.SortStableFunc(n, func(a, b Attribute) int { return rank(a.Type) - rank(b.Type) })
	return n
}

// Repeats reports whether a type occurs twice.
func (n Name) Repeats() bool {
	seen := map[string]bool{}
	for _, a := range n {
		if seen[a.Type] {
			return true
		}
		seen[a.Type] = true
	}
	return false
}

// String writes the name in human-readable form, as RFC 4514 §2 does: from its end.
func (n Name) String() string {
	var b strings.Builder
	for i, a := range slices.Backward(n) {
		b.WriteString(a.Type + "=" + escape(a.Value, `,+"\<>;`))
		switch {
		case i == 0:
		case a.Joined:
			b.WriteByte('+')
		default:
			b.WriteByte(',')
		}
	}

	return b.String()
}

// Slashed writes the name as OpenSSL's -subj takes it, which [Parse] reads back in exactly this order.
func (n Name) Slashed() string {
	var b strings.Builder
	for _, a := range n {
		if a.Joined {
			b.WriteByte('+')
		} else {
			b.WriteByte('/')
		}
		b.WriteString(a.Type + "=" + escape(a.Value, `/+\"`))
	}
	return b.String()
}

func escape(value, special string) string {
	var b strings.Builder
	for i := range len(value) {
		c := value[i]
		if strings.IndexByte(special, c) >= 0 || i == 0 && c == '#' || c == ' ' && (i == 0 || i == len(value)-1) {
			b.WriteByte('\\')
		}
		b.WriteByte(c)
	}
	return b.String()
}

// Text returns the DER of a name that crypto/x509 has parsed as [Name.String] writes it. Unlike pkix.Name, it keeps the order
// and every attribute.
func Text(der []byte) string {
	n, err := FromDER(der)
	if err != nil {
		return fmt.Sprintf("#%x", der)
	}
	return n.String()
}
