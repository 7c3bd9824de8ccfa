package certpath_test

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"chancery/ca/certpath"
	"chancery/ca/san"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestCANeedsASubject(t *testing.T) {
	expect.Error(t, "Check", certpath.Check(authority{}.sign("", plain).cert, nil, time.Now()), "has an empty subject")
}

func TestRootWhoseSignatureCannotBeCheckedIsKnownByItsKeyIdentifiers(t *testing.T) {
	for _, c := range []struct {
		authority, subject string
		want               bool
	}{{"a", "a", true}, {"a", "b", false}, {"a", "", true}, {"", "b", true}} {
		cert := &x509.Certificate{AuthorityKeyId: []byte(c.authority), SubjectKeyId: []byte(c.subject)}
		expect.Equal(t, "IsRoot with the identifiers "+c.authority+"/"+c.subject, certpath.IsRoot(cert), c.want)
	}
}

func TestRootThatWasSignedAgainIsNoOtherChain(t *testing.T) {
	root := authority{}.sign("Root CA", plain)
	again := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, root.cert, root.cert, root.key.Public(), root.key))))
	expect.Equal(t, "the number of chains", len(certpath.OtherChains(root.cert, nil, []*x509.Certificate{again}, time.Now())), 0)
}

func TestMalformedURIsAndPoliciesAreRefused(t *testing.T) {
	constrained := authority{}.sign("Root CA", func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"lab"} })
	path := certpath.Path{must(certpath.Read("root", constrained.cert))}
	expect.Error(t, "a URI", path.Allows(&x509.Certificate{}, []san.Name{{Kind: san.URI, Value: "https://%"}}), "without a host name")

	root := authority{}.sign("Root CA", plain)
	strict := root.sign("Issuing CA", with(csrtest.RequirePolicy(0)))
	path = certpath.Path{must(certpath.Read("issuing", strict.cert)), must(certpath.Read("root", root.cert))}
	template := &x509.Certificate{ExtraExtensions: []pkix.Extension{{Id: []int{2, 5, 29, 32}, Value: []byte{1}}}}
	expect.Error(t, "policies", path.Allows(template, nil), "reading back the policies")
}

func TestMappingOfAPolicyCountsUntilItIsInhibited(t *testing.T) {
	ours, theirs := must(x509.ParseOID("1.2.3")), must(x509.ParseOID("1.2.4"))

	for inhibitAfter, reason := range map[int]string{1: "", 0: "has none in common"} {
		path := certpath.Path{
			{Cert: &x509.Certificate{
				Policies: []x509.OID{theirs}, PolicyMappings: []x509.PolicyMapping{{IssuerDomainPolicy: theirs, SubjectDomainPolicy: ours}},
			}},
			{Cert: &x509.Certificate{
				Policies: []x509.OID{theirs}, RequireExplicitPolicyZero: true,
				InhibitPolicyMapping: inhibitAfter, InhibitPolicyMappingZero: inhibitAfter == 0,
			}},
			{Cert: &x509.Certificate{}},
		}
		expect.Outcome(t, "a mapped policy", path.Allows(&x509.Certificate{Policies: []x509.OID{ours}}, nil), reason)
	}
}

func TestSignerThatExpiresLastIsPreferredToANamesake(t *testing.T) {
	root := authority{}.sign("Root CA", func(c *x509.Certificate) { c.NotAfter = c.NotAfter.Add(time.Hour) })
	issuer := root.sign("Issuing CA", plain)

	above := certpath.Above(issuer.cert, []*x509.Certificate{authority{}.sign("Root CA", plain).cert, root.cert})
	expect.Equal(t, "whether it is the signer", len(above) == 1 && above[0] == root.cert, true)
}

func TestRequiredPoliciesAreListedInOrderAndOnce(t *testing.T) {
	first, second := must(x509.ParseOID("1.2.3")), must(x509.ParseOID("1.2.4"))
	strict := &x509.Certificate{Policies: []x509.OID{second, first, second}, RequireExplicitPolicyZero: true}
	lenient := &x509.Certificate{Policies: strict.Policies}
	path := certpath.Path{{Name: "lenient", Cert: lenient}, {Name: "strict", Cert: strict}, {Cert: strict}}

	expect.Error(t, "Allows", path.Allows(&x509.Certificate{}, nil),
		"issuer strict requires a certificate policy; add one of these to the policies of the profile: 1.2.3, 1.2.4")
}

func TestColonInThePathOfAURIMattersOnlyUnderConstraintsOnURIs(t *testing.T) {
	names := []san.Name{{Kind: san.URI, Value: "spiffe://host.lab/a:b"}}

	for reason, domains := range map[string][]string{"": nil, "OpenSSL does not find its host": {".lab"}} {
		root := authority{}.sign("Root CA", func(c *x509.Certificate) {
			c.PermittedDNSDomains = []string{"lab"}
			c.PermittedURIDomains = domains
		})
		path := certpath.Path{must(certpath.Read("root", root.cert))}
		expect.Outcome(t, "Allows", path.Allows(&x509.Certificate{}, names), reason)
	}
}
