package certpath_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"testing"
	"time"

	"chancery/ca/certpath"
	"chancery/internal/dn"
	"chancery/test/kit/expect"
)

func nameDER(rdns ...pkix.RelativeDistinguishedNameSET) []byte {
	return must(asn1.Marshal(pkix.RDNSequence(rdns)))
}

// permittingSubject returns name constraints that permit one directory name.
func permittingSubject(name []byte) pkix.Extension {
	wrap := func(tag byte, content []byte) []byte { return append([]byte{tag, byte(len(content))}, content...) }
	return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 30}, Value: wrap(0x30, wrap(0xa0, wrap(0x30, wrap(0xa4, name))))}
}

func TestSubjectForExtendsThePermittedSubject(t *testing.T) {
	lab := must(dn.Name{{Type: "O", Value: "Lab"}}.DER())
	path := pathBelow(with(permittingSubject(lab)))

	for name, p := range map[string]certpath.Path{"of the root": path, "of the issuer": path[1:]} {
		subject := must(dn.FromDER(must(p.SubjectFor("probe"))))
		expect.Equal(t, "the subject under a constraint "+name, subject, dn.Name{{Type: "O", Value: "Lab"}, {Type: "CN", Value: "probe"}})
	}
	expect.Equal(t, "the subject without a constraint", must(path[:1].SubjectFor("probe")), nil)
}

func TestMalformedPermittedSubjectIsRefused(t *testing.T) {
	root := authority{}.sign("Root CA", with(permittingSubject([]byte{0x05, 0x00})))
	expect.Error(t, "Check", certpath.Check(root.cert, nil, root.cert.NotBefore), "an issuer cannot work with it")
}

func TestPlainNamesReplaceOnlyTheNames(t *testing.T) {
	cert := authority{}.sign("Root CA", plain).sign("Issuing CA", plain).cert

	for _, c := range []struct {
		issuer, subject bool
		want            string
	}{
		{true, false, "CN=Issuer CN=Issuing CA"},
		{false, true, "CN=Root CA CN=Subject"},
		{true, true, "CN=Issuer CN=Subject"},
	} {
		got := must(x509.ParseCertificate(certpath.WithPlainNames(cert.Raw, c.issuer, c.subject)))
		expect.Equal(t, "the issuer and the subject", fmt.Sprint(got.Issuer, " ", got.Subject), c.want)
		expect.Equal(t, "the signature", got.Signature, cert.Signature)
	}
}

func TestSameNameIgnoresTheOrderWithinAnRDN(t *testing.T) {
	unit := func(text string) pkix.AttributeTypeAndValue {
		return pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 11}, Value: text}
	}

	// DER sorts a set by its bytes, so capitals come first.
	first := nameDER(pkix.RelativeDistinguishedNameSET{unit("A"), unit("b")})
	second := nameDER(pkix.RelativeDistinguishedNameSET{unit("B"), unit("a")})
	expect.Equal(t, "SameName", certpath.SameName(first, second), true)
}

func TestAbovePrefersTheSignerAndThenTheLatestExpiry(t *testing.T) {
	root := authority{}.sign("Root CA", plain)
	issuer := root.sign("Issuing CA", plain).cert

	renewed := *root.cert
	renewed.Raw = []byte("renewed")
	renewed.NotAfter = renewed.NotAfter.Add(time.Hour)
	namesake := renewed
	namesake.Raw = []byte("namesake")
	namesake.PublicKey = issuer.PublicKey

	expect.Equal(t, "the renewed root", certpath.Above(issuer, []*x509.Certificate{root.cert, &renewed})[0].Raw, renewed.Raw)

	namesake.NotAfter = root.cert.NotAfter
	expect.Equal(t, "the signer", certpath.Above(issuer, []*x509.Certificate{&namesake, root.cert})[0].Raw, root.cert.Raw)
}

func TestAllowsRulesRefusesAMalformedRule(t *testing.T) {
	expect.Error(t, "AllowsRules", pathBelow(plain).AllowsRules([]string{"ip:x"}), "is not a valid name rule")
}
