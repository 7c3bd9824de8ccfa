package certprofile

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"strings"

	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// Omission is something that a request asked for and its certificate lacks.
type Omission struct {
	Part  string // one word: a type of attribute, a kind of name, keyUsage, extKeyUsage, extension, or order
	Value string
}

// Omissions are all that one request asked for in vain.
type Omissions []Omission

// maxOmissions bounds an answer; a request can have thousands of attributes.
const maxOmissions = 50

// LeftOut lists what a request asked for and its certificate lacks, so that the requester can be told. Both are DER, and have
// been checked before.
func LeftOut(request, certificate []byte) Omissions {
	r, err := certfile.ParseRequest(request)
	if err != nil {
		return nil
	}
	c, err := certfile.Parse(certificate)
	if err != nil {
		return nil
	}
	return LeftOutOf(r, c)
}

// LeftOutOf is [LeftOut] for what is already parsed.
func LeftOutOf(r *x509.CertificateRequest, c *x509.Certificate) Omissions {
	out := attributesLeftOut(r.RawSubject, c.RawSubject)
	asked := &CSR{CertificateRequest: r}
	if asked.ReadNames() == nil {
		got := san.Of(c)
		for _, n := range asked.Names {
			if !slices.Contains(got, n) {
				out = append(out, Omission{string(n.Kind), n.Value})
			}
		}
	}

	out = append(out, ExtensionsLeftOut(r, c)...)
	return out[:min(len(out), maxOmissions)]
}

// ExtensionsLeftOut is the part of [LeftOutOf] that has no personal data: extensions and usages.
func ExtensionsLeftOut(r *x509.CertificateRequest, c *x509.Certificate) (out Omissions) {
	for _, e := range r.Extensions {
		out = append(out, extensionLeftOut(e, c)...)
	}
	return out[:min(len(out), maxOmissions)]
}

// attributesLeftOut lists the attributes of the requested subject that the issued subject lacks, and "order" if it has them in another
// order.
func attributesLeftOut(requested, issued []byte) (out Omissions) {
	asked, _ := dn.FromDER(requested) // crypto/x509 has read both
	got, _ := dn.FromDER(issued)

	last := 0
	reordered := false
	for _, a := range asked {
		at := slices.IndexFunc(got, func(b dn.Attribute) bool { return a.Type == b.Type && strings.EqualFold(a.Value, b.Value) })
		if at >= 0 {
			reordered = reordered || at < last
			last = at
			got[at].Type = "" // so that it does not match a repetition too
		} else if a.Value != "" {
			out = append(out, Omission{a.Type, a.Value})
		}
	}

	if reordered {
		out = append(out, Omission{"order", "request"})
	}

	return out
}

func extensionLeftOut(e pkix.Extension, c *x509.Certificate) (out Omissions) {
	switch {
	case e.Id.Equal(OIDSAN), e.Id.Equal(OIDBasicConstraints):
	case e.Id.Equal(OIDKeyUsage):
		var bits asn1.BitString
		_, _ = asn1.Unmarshal(e.Value, &bits) // CheckExtension has read it
		for i := range 9 {
			if usage := x509.KeyUsage(1 << i); bits.At(i) != 0 && c.KeyUsage&usage == 0 {
				out = append(out, Omission{"keyUsage", usageNames(usage)})
			}
		}
	case e.Id.Equal(OIDExtKeyUsage):
		var ids []asn1.ObjectIdentifier
		_, _ = asn1.Unmarshal(e.Value, &ids) // likewise
		for _, id := range ids {
			if !slices.Contains(strings.Fields(extKeyUsagesOf(c)), id.String()) {
				out = append(out, Omission{"extKeyUsage", usageName(id)})
			}
		}
	case !slices.ContainsFunc(c.Extensions, func(have pkix.Extension) bool { return have.Id.Equal(e.Id) }):
		name := e.Id.String()
		if e.Id.Equal(oidTLSFeature) {
			name = "must-staple (" + name + ")"
		}
		out = append(out, Omission{"extension", name})
	}

	return out
}

func usageName(id asn1.ObjectIdentifier) string {
	for name, known := range extUsages {
		if known.Equal(id) {
			return name
		}
	}
	return id.String()
}

// Texts returns each as "O=Corp".
func (all Omissions) Texts() (out []string) {
	for _, o := range all {
		out = append(out, o.Part+"="+refusal.Clip(o.Value))
	}
	return out
}

// Warnings returns a sentence that names them all; none if nothing was left out.
func (all Omissions) Warnings(profile string) []string {
	if len(all) == 0 {
		return nil
	}
	return []string{"profile " + profile + " leaves these parts of the request out: " + strings.Join(all.Texts(), ", ")}
}
