package signlimit_test

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"net/url"
	"strings"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit/logformat"
	"chancery/internal/period"
	"chancery/test/kit/expect"
)

var spkiOfKey = sha256.Sum256(must(x509.MarshalPKIXPublicKey(key.Public())))

// knownAs returns the keys of a signer that has the key of all test certificates.
func knownAs(name string, purpose logformat.Purpose) signlimit.OwnKeys {
	return func(spki [32]byte) (signlimit.OwnKey, bool) {
		return signlimit.OwnKey{Name: name, Purpose: purpose}, spki == spkiOfKey
	}
}

func noOwnKeys([32]byte) (signlimit.OwnKey, bool) { return signlimit.OwnKey{}, false }

// labCA returns the certificate of a CA for lab.example, after a change.
func labCA(change func(*x509.Certificate)) []byte {
	return tbs(func(c *x509.Certificate) {
		c.Subject = pkix.Name{CommonName: "Lab CA"}
		c.IsCA = true
		c.MaxPathLenZero = true
		c.KeyUsage = x509.KeyUsageCertSign
		c.ExtKeyUsage = nil
		c.DNSNames = nil
		c.PermittedDNSDomains = []string{"lab.example"}
		c.PermittedDNSDomainsCritical = true
		c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 2, 3}, Value: []byte{5, 0}}}
		change(c)
	})
}

func approvedLabCA() signlimit.Approved {
	a := must(signlimit.Like(labCA(func(*x509.Certificate) {})))
	a.Issuer = "root"
	a.CA = "issuing"
	a.Lifetime = period.Duration(90 * day)
	return a
}

func TestOnlyTheApprovedCertificatePasses(t *testing.T) {
	type cert = x509.Certificate
	set := must(signlimit.NewSet(lab()))
	own := knownAs("issuing", logformat.PurposeIssuer)

	for _, c := range []struct {
		name   string
		change func(*cert)
		reason string
	}{
		{"another serial and CRL", func(c *cert) { c.SerialNumber.SetInt64(9); c.CRLDistributionPoints[0] += "x" }, ""},
		{"a shorter one", func(c *cert) { c.NotAfter = now.Add(day) }, ""},
		{"a longer one", func(c *cert) { c.NotAfter = now.Add(91 * day) }, "expires too late"},
		{"an earlier one", func(c *cert) { c.NotBefore = now.Add(-2 * time.Hour) }, "starts too early"},
		{"another subject", func(c *cert) { c.Subject.CommonName = "Bank" }, "another subject"},
		{"a longer path", func(c *cert) { c.MaxPathLen = 1 }, "other names, usages, constraints"},
		{"no constraints", func(c *cert) { c.PermittedDNSDomains = nil }, "other names, usages, constraints"},
		{"a name", func(c *cert) { c.DNSNames = []string{"bank.example"} }, "other names, usages, constraints"},
		{"another value of an extension", func(c *cert) { c.ExtraExtensions[0].Value[0] = 4 }, "other names, usages, constraints"},
	} {
		expect.Outcome(t, c.name, set.CheckApproved(approvedLabCA(), "root", labCA(c.change), now, clock, own), c.reason)
	}
}

func TestApprovalNamesItsKeys(t *testing.T) {
	set := must(signlimit.NewSet(lab()))
	check := func(a signlimit.Approved, signer string, own signlimit.OwnKeys) error {
		return set.CheckApproved(a, signer, labCA(func(*x509.Certificate) {}), now, clock, own)
	}

	a := approvedLabCA()
	expect.Error(t, "another issuer", check(a, "issuing", knownAs("issuing", logformat.PurposeIssuer)), "another issuer")
	expect.Error(t, "a stranger's key", check(a, "root", noOwnKeys), "another key")
	expect.Error(t, "the key of another CA", check(a, "root", knownAs("root", logformat.PurposeIssuer)), "another key")
	expect.Error(t, "a key for digests", check(a, "root", knownAs("issuing", logformat.PurposeDigest)), "another key")

	a.CA = ""
	a.Key = quorum.HexHash(spkiOfKey)
	expect.Outcome(t, "the key with the hash", check(a, "root", noOwnKeys), "")
	a.Key = quorum.HexHash([32]byte{})
	expect.Error(t, "a key with another hash", check(a, "root", noOwnKeys), "another key")
}

func TestApprovalInWords(t *testing.T) {
	expect.Equal(t, "the words", approvedLabCA().Words(),
		`one certificate for the signer's key of CA issuing; for up to 90d; subject "CN=Lab CA"; a CA with the path length 0; `+
			`usages keyCertSign; constrained to dns:lab.example; extension 1.2.3, in DER 300806022a0304020500`)
}

func TestOwnKeysGetOnlyTheirUsageAndNames(t *testing.T) {
	forCode := func(commonName string, uris ...string) []byte {
		return tbs(func(c *x509.Certificate) {
			c.Subject = pkix.Name{CommonName: commonName}
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}
			c.DNSNames = nil
			for _, uri := range uris {
				c.URIs = append(c.URIs, must(url.Parse(uri)))
			}
		})
	}
	nightly := forCode("Code signing, key nightly", "https://ca.example/api/v1/keys/nightly")
	twoURIs := forCode("Code signing, key nightly", "https://ca.example/api/v1/keys/nightly", "https://ca.example/api/v1/keys/release")
	codeAndOCSP := func(c *x509.Certificate) {
		c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning, x509.ExtKeyUsageOCSPSigning}
	}
	twoCommonNames := func(c *x509.Certificate) {
		cn := asn1.ObjectIdentifier{2, 5, 4, 3}
		c.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{Type: cn, Value: "Code signing, key nightly"}, {Type: cn, Value: "Bank"}}
		c.DNSNames = nil
	}
	own := knownAs("nightly", logformat.PurposeCode)

	// These certificates are self-signed, so the organization is the issuer's.
	below := func(organization, commonName string) []byte {
		return tbs(func(c *x509.Certificate) {
			c.Subject = pkix.Name{Organization: []string{organization}, CommonName: commonName}
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}
			c.DNSNames = nil
		})
	}

	for _, c := range []struct {
		name   string
		tbs    []byte
		own    signlimit.OwnKeys
		reason string
	}{
		{"its own", nightly, own, ""},
		{"that of its first version", nightly, knownAs("nightly.v2", logformat.PurposeCode), ""},
		{"a stranger's key", nightly, noOwnKeys, "not the signer's"},
		{"a key for digests", nightly, knownAs("nightly", logformat.PurposeDigest), "is for digest"},
		{"a key with a longer name", nightly, knownAs("nightly.vx", logformat.PurposeCode), "names of key"},
		{"the CN of another key", forCode("Code signing, key release"), own, "names of key"},
		{"the URI of another key", forCode("Code signing, key nightly", "https://ca.example/api/v1/keys/release"), own, "names of key"},
		{"a second URI, of another key", twoURIs, own, "names of key"},
		{"no extended usage", tbs(func(c *x509.Certificate) { c.ExtKeyUsage = nil }), own, "is for code"},
		{"a second usage", tbs(codeAndOCSP), own, "is for code"},
		{"a second CN", tbs(twoCommonNames), own, "names of key"},
		{"a key without a version number", nightly, knownAs("nightly.v", logformat.PurposeCode), "names of key"},
		{"a key whose name is a number", nightly, knownAs("2", logformat.PurposeCode), "names of key"},
		{"the issuer's organization", below("Lab (UK)", "Lab (UK) (nightly)"), own, ""},
		{"that with another key", below("Lab", "Lab (release)"), own, "names of key"},
		{"that with two keys", below("Lab", "Lab (release) (nightly)"), own, "names of key"},
		{"another organization", below("Lab", "Bank (nightly)"), own, "names of key"},
		{"only the key, below an organization", below("Lab", "nightly"), own, "names of key"},
		{"a CN without the purpose", forCode("nightly"), own, "names of key"},
		{"a URI of two keys", forCode("Code signing, key nightly", "https://ca/api/v1/keys/a#/api/v1/keys/nightly"), own, "names of key"},
	} {
		expect.Outcome(t, c.name, signlimit.CheckForOwnKey(c.tbs, c.own), c.reason)
	}
}

// An approval that is accepted can be shown in one line.
func FuzzApproved(f *testing.F) {
	f.Add(approvedLabCA().Subject, approvedLabCA().Extensions)
	f.Fuzz(func(t *testing.T, subject, extensions []byte) {
		a := signlimit.Approved{Issuer: "root", CA: "a", Lifetime: 1, Subject: subject, Extensions: extensions}
		if _, err := a.Check(); err == nil && strings.ContainsAny(a.Words(), "\r\n\x1b") {
			t.Errorf("the words %q have a control character", a.Words())
		}
	})
}
