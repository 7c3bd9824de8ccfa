package signlimit_test

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/test/kit/expect"
)

// withField returns a DER sequence in which one field is replaced.
func withField(der []byte, index int, value any) []byte {
	var fields []asn1.RawValue
	must(asn1.Unmarshal(der, &fields))
	fields[index] = asn1.RawValue{FullBytes: must(asn1.Marshal(value))}
	return must(asn1.Marshal(fields))
}

func TestMalformedMessagesAreNotSigned(t *testing.T) {
	const issuer, validity, subject, publicKey, extensions = 3, 4, 5, 6, 7
	certificate := tbs(func(*x509.Certificate) {})
	response := ocspResponse(now)
	withoutStatus := struct {
		ID   int
		This time.Time `asn1:"generalized"`
		Next time.Time `asn1:"generalized,explicit,tag:0"`
	}{1, now, now}
	unknown := asn1.ObjectIdentifier{1, 2, 3}
	withExtensionList := func(list any) []byte {
		return withField(certificate, extensions, asn1.RawValue{FullBytes: must(asn1.MarshalWithParams(list, "explicit,tag:3"))})
	}
	end := now.Add(day)

	for _, c := range []struct {
		name, key string
		form      signlimit.Form
		message   []byte
		reason    string
	}{
		{"a certificate", "issuing", signlimit.OfCertificate, withField(certificate, validity, []any{now, end}), ""},
		{"no end", "issuing", signlimit.OfCertificate, withField(certificate, validity, []any{now}), "is malformed"},
		{"two ends", "issuing", signlimit.OfCertificate, withField(certificate, validity, []any{now, end, end}), "is malformed"},
		{"a number as subject", "issuing", signlimit.OfCertificate, withField(certificate, subject, []int{1}), "is malformed"},
		{"a text as subject", "issuing", signlimit.OfCertificate, withField(certificate, subject, ""), "is malformed"},
		{"a number as issuer", "issuing", signlimit.OfCertificate, withField(certificate, issuer, 1), "is malformed"},
		{"a number as key", "issuing", signlimit.OfCertificate, withField(certificate, publicKey, 1), "is malformed"},
		{"untagged extensions", "issuing", signlimit.OfCertificate, withField(certificate, extensions, [][]int{{}}), "is malformed"},
		{"a trailing byte", "issuing", signlimit.OfCertificate, slices.Concat(certificate, []byte{0}), "is malformed"},
		{"a text as extensions", "issuing", signlimit.OfCertificate, withExtensionList(""), "is malformed"},
		{"a number as extension ID", "issuing", signlimit.OfCertificate, withExtensionList([][]any{{1, []byte{}}}), "is malformed"},
		{"no extension value", "issuing", signlimit.OfCertificate, withExtensionList([][]any{{unknown}}), "is malformed"},
		{"a certificate as SSH certificate", "ssh", signlimit.OfSSH, certificate, "is malformed"},
		{"a CRL", "issuing", signlimit.OfCRL, crl(end), ""},
		{"a certificate as CRL", "issuing", signlimit.OfCRL, certificate, "TBSCertList is malformed"},
		{"a number as CRL issuer", "issuing", signlimit.OfCRL, withField(crl(end), 2, 1), "TBSCertList is malformed"},
		{"a number as thisUpdate", "issuing", signlimit.OfCRL, withField(crl(end), 3, 1), "TBSCertList is malformed"},
		{"a number as nextUpdate", "issuing", signlimit.OfCRL, withField(crl(end), 4, 1), "TBSCertList is malformed"},
		{"a byte after a CRL", "issuing", signlimit.OfCRL, append(crl(end), 0), "TBSCertList is malformed"},
		{"an OCSP response", "ocsp", signlimit.OfOCSP, response, ""},
		{"a number as producedAt", "ocsp", signlimit.OfOCSP, withField(response, 1, 1), "ResponseData is malformed"},
		{"a text as responses", "ocsp", signlimit.OfOCSP, withField(response, 2, ""), "ResponseData is malformed"},
		{"no status", "ocsp", signlimit.OfOCSP, withField(response, 2, []any{withoutStatus}), "ResponseData is malformed"},
		{"a byte after a response", "ocsp", signlimit.OfOCSP, slices.Concat(response, []byte{0}), "ResponseData is malformed"},
		{"a certificate as OCSP response", "ocsp", signlimit.OfOCSP, certificate, "ResponseData is malformed"},
	} {
		_, err := check(c.key, c.form, c.message)
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestMalformedTimestampsAreNotSigned(t *testing.T) {
	set := must(signlimit.NewSet(lab()))
	attributes, good := stamp("20300601120000Z")
	_, localTime := stamp("20300601120000")
	goodDigest := sha256.Sum256(good)

	const malformed = ": the TSTInfo is malformed"
	for name, c := range map[string]struct {
		info   []byte
		reason string
	}{
		"unchanged":        {good, ""},
		"a text as policy": {withField(good, 1, "not a policy"), malformed},
		"a text as serial": {withField(good, 3, "not a serial"), malformed},
		"a number as time": {withField(good, 4, 1), malformed},
		"a trailing byte":  {slices.Concat(good, []byte{0}), malformed},
		"local time":       {localTime, "the time of the TSTInfo is malformed"},
	} {
		digest := sha256.Sum256(c.info)
		message := bytes.Replace(attributes, goodDigest[:], digest[:], 1)
		request := signlimit.Request{Key: "tsa", Form: signlimit.OfTimestamp, Messages: [][]byte{message}, Contents: [][]byte{c.info}}
		_, err := set.Check(request, clock)
		expect.Outcome(t, name, err, c.reason)
	}
}

func TestMalformedSigningLimitsAreRefused(t *testing.T) {
	web := func(e signlimit.Entries) *signlimit.Certificates { return e["profile web"].Allowances[0].Certificates }

	for reason, change := range map[string]func(signlimit.Entries){
		"":                            func(signlimit.Entries) {},
		"not a key usage":             func(e signlimit.Entries) { web(e).KeyUsage = []string{"everything"} },
		"not an OID":                  func(e signlimit.Entries) { web(e).ExtKeyUsage = []string{"serverAuth"} },
		"not a rule for common names": func(e signlimit.Entries) { web(e).CommonName = "other" },
		"it has no version":           func(e signlimit.Entries) { e["profile web"] = signlimit.Entry{} },
		"needs keys":                  func(e signlimit.Entries) { e["ssh default"].Allowances[0].Keys = nil },
		"and a rate":                  func(e signlimit.Entries) { e["ssh default"].Allowances[0].PerHour = signlimit.MostRate + 1 },
		"rates of its issuers":        func(e signlimit.Entries) { e["profile web"].Allowances[0].PerHour = 10 },
		"needs principals":            func(e signlimit.Entries) { e["ssh default"].Allowances[0].SSH.Principals.Permit = nil },
	} {
		entries := lab()
		change(entries)
		_, err := signlimit.NewSet(entries)
		expect.Outcome(t, "NewSet", err, reason)
	}
}

func TestSigningRateMustBeInRange(t *testing.T) {
	for rate, reason := range map[uint64]string{
		signlimit.LeastRate - 1: "must be between",
		signlimit.LeastRate:     "",
		signlimit.MostRate:      "",
		signlimit.MostRate + 1:  "must be between",
	} {
		expect.Outcome(t, fmt.Sprint(rate, " per hour"), signlimit.Limits{PerHour: rate}.Check(), reason)
	}
}

func TestApprovedCertificateMustBeFullySpecified(t *testing.T) {
	for reason, change := range map[string]func(*signlimit.Approved){
		"":                         func(*signlimit.Approved) {},
		"the subject is malformed": func(a *signlimit.Approved) { a.Subject = a.Subject[1:] },
		"needs an issuer":          func(a *signlimit.Approved) { a.Issuer = "" },
		"one key":                  func(a *signlimit.Approved) { a.Key = quorum.HexHash(spkiOfKey) },
		"a lifetime":               func(a *signlimit.Approved) { a.Lifetime = 0 },
	} {
		approved := approvedLabCA()
		change(&approved)
		_, err := approved.Check()
		expect.Outcome(t, "Check", err, reason)
	}
}
