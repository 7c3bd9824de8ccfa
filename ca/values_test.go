package ca_test

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/san"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// These tests need no CA.

// unreadable is what crypto/x509 says of truncated bytes.
const unreadable = "malformed certificate"

func truncated(der []byte) []byte { return der[:len(der)-1] }

func hosts(values ...string) (names []san.Name) {
	for _, value := range values {
		names = append(names, san.Name{Kind: san.DNS, Value: value})
	}
	return names
}

func TestIssuerIsLoadableOnlyWithReadableCertificates(t *testing.T) {
	der := csrtest.NewExternalCA(time.Now()).Cert.Raw

	expect.Outcome(t, "a root", ca.CheckLoadable(der, nil), "")
	expect.Error(t, "a truncated certificate", ca.CheckLoadable(truncated(der), nil), "an issuer cannot work with it")
	expect.Error(t, "a truncated chain", ca.CheckLoadable(der, &ca.Adoption{Above: [][]byte{truncated(der)}}), "a certificate above it")
}

func TestUnreadableCertificateIsReportedAndMatchesNoKey(t *testing.T) {
	root := csrtest.NewExternalCA(time.Now()).Cert
	c := &ca.Certificate{Serial: "01", DER: truncated(root.Raw)}

	expect.Error(t, "OfCA", errorOf(c.OfCA()), unreadable)
	expect.Error(t, "EndEntity", c.EndEntity(), unreadable)
	expect.Error(t, "NewPutForeign", errorOf(ca.NewPutForeign([32]byte{}, ca.ForeignCertificate{DER: c.DER})), unreadable)
	expect.Error(t, "NewPutInventory", errorOf(ca.NewPutInventory(0, []ca.StoredCertificate{{DER: c.DER}})), unreadable)

	key := ca.KeyOf(root)
	byKey := ca.Query{Terms: []certsearch.Term{{Key: certsearch.ByKey, Octets: key[:]}}}
	expect.Equal(t, "whether the whole certificate has the key", byKey.Matches(&ca.Certificate{DER: root.Raw}), true)
	expect.Equal(t, "whether the truncated certificate has the key", byKey.Matches(c), false)
}

func TestRowOfAnImportedCertificateHasItsNamesAndKey(t *testing.T) {
	request := must(x509.ParseCertificateRequest(csrtest.Good()))
	der := csrtest.NewExternalCA(time.Now()).Sign(request, func(c *x509.Certificate) { c.DNSNames = []string{"old.lab.example"} })
	key := ca.KeyOf(must(x509.ParseCertificate(der)))

	row := must(ca.NewPutForeign([32]byte{}, ca.ForeignCertificate{DER: der})).Rows[0]
	expect.Equal(t, "the names", row.Names, "old.lab.example")
	expect.Equal(t, "the key", row.SPKI, key[:])
}

func TestHexSerialCannotBeReadAsDecimal(t *testing.T) {
	for serial, want := range map[string]string{"1234": "0x1234", "not a serial": "not a serial"} {
		expect.Equal(t, "HexSerial of "+serial, (&ca.Certificate{Serial: serial}).HexSerial(), want)
	}
}

func TestLineageIgnoresTheOrderOfNames(t *testing.T) {
	expect.Equal(t, "the lineage", ca.Lineage("p", hosts("b", "a", "b"), nil), ca.Lineage("p", hosts("a", "b"), nil))
}

func TestNextPageIsNeverBetweenOwnAndImportedCertificates(t *testing.T) {
	parse := func(n int64) error { return errorOf(ca.ParseNext(strconv.FormatInt(n, 10))) }
	expect.Boundary(t, "the lowest own position", 1, 0, parse)
	expect.Boundary(t, "the highest imported position", -1<<61, -1<<61+1, parse)
	expect.ErrorIs(t, "a word", errorOf(ca.ParseNext("last")), strconv.ErrSyntax)
}

func TestOnlyChainsWithARootBecomeCrossCertificates(t *testing.T) {
	root := csrtest.NewExternalCA(time.Now()).Cert.Raw
	all := ca.CrossCertificatesOf([][][]byte{{root}, {{1}, root}, {{2}, truncated(root)}})

	var roots []string
	for _, c := range all {
		roots = append(roots, c.Root())
	}
	expect.Equal(t, "the roots", roots, []string{"CN=Outer Root", ""})
}

func TestSubordinatesOfSeveralIssuersAreListedByExpiry(t *testing.T) {
	ending := func(name string, year int) ca.Subordinate {
		return ca.Subordinate{Name: name, Cert: &x509.Certificate{NotAfter: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)}}
	}
	issuers := []ca.IssuerInfo{
		{Subordinates: []ca.Subordinate{ending("mesh", 2032), ending("plant", 2033)}},
		{Subordinates: []ca.Subordinate{ending("mesh", 2031)}},
	}

	var years []int
	for _, s := range ca.SubordinatesNamed(issuers, "mesh") {
		years = append(years, s.Cert.NotAfter.Year())
	}
	expect.Equal(t, "the years", years, []int{2031, 2032})
}

func TestSettledRequestListsItsNamesOnlyIfItChoseAny(t *testing.T) {
	preview := &ca.Preview{Names: hosts("a.lab.example", "b.lab.example")}

	expect.Equal(t, "without choices", ca.Request{}.Settled(preview).Choices, ca.Choices{})
	chosen := ca.Request{Choices: ca.Choices{Names: hosts("b.lab.example")}}
	expect.Equal(t, "with a name", chosen.Settled(preview).Choices, ca.Choices{Names: preview.Names, ReplaceNames: true})

	expect.Equal(t, "Any without choices", ca.Choices{}.Any(), false)
	expect.Equal(t, "Any with a name", chosen.Choices.Any(), true)
}

func TestRequestForOfficersIsReadableAndNotRenewable(t *testing.T) {
	csr := csrtest.Good()
	expect.Outcome(t, "a plain request", errorOf(ca.Request{CSR: csr}.ForOfficers("issuing")), "")
	expect.Error(t, "a renewable request", errorOf(ca.Request{CSR: csr, Renewable: true}.ForOfficers("issuing")), "cannot renew itself")
	expect.Error(t, "a truncated CSR", errorOf(ca.Request{CSR: truncated(csr)}.ForOfficers("issuing")), "it is not DER")
}

func TestApprovedRequestReplacesNamesOnlyIfItListsAny(t *testing.T) {
	expect.Equal(t, "without names", must(ca.RequestOf(admin.IssueParameters{})).Choices, ca.Choices{})

	listed := must(ca.RequestOf(admin.IssueParameters{Names: []string{"dns:a.lab.example"}}))
	expect.Equal(t, "with a name", listed.Choices, ca.Choices{Names: hosts("a.lab.example"), ReplaceNames: true})

	expect.Error(t, "with an invalid name", errorOf(ca.RequestOf(admin.IssueParameters{Names: []string{"dns:a..b"}})), "names")
}

func TestPoliciesWithUnknownFieldsAreRefused(t *testing.T) {
	for name, text := range map[string]string{
		ca.ServerPolicy:      `{"issuer": "issuing", "colour": 1}`,
		ca.NamesDocument:     `{"colour": 1}`,
		ca.WitnessedDocument: `{"colour": 1}`,
	} {
		expect.Error(t, "the document "+name, ca.CheckServer(name, []byte(text)), "colour")
	}

	expect.Error(t, "CheckSettings", ca.CheckSettings("issuing", []byte(`{"colour": 1}`)), "colour")
	expect.Error(t, "CheckSettingsWith", ca.CheckSettingsWith(nil)("issuing", []byte(`{"colour": 1}`)), "colour")
}

func TestNewSerialsAreRandom(t *testing.T) {
	first, second := ca.NewSerial(), ca.NewSerial()
	if slices.Equal(first, second) {
		t.Errorf("two serials are both %x", first)
	}
	expect.Equal(t, fmt.Sprintf("the top bits of %x", first), first[0]>>6, 1)
}
