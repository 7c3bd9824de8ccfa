package ca_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestProfileWithApprovalNeedsOneForEachRequest(t *testing.T) {
	a := home(t).ownNode(t)
	hooks(a).SwapProfile("tls-server", func(s *certprofile.Spec) { s.Approval = true })
	r := serverRequest()
	expectPrepare(t, "no approval", a, r, "officers must approve")

	r.Grant = grantOf(must(r.ForOfficers("issuing")).Act())
	other := serverRequest()
	other.Grant = r.Grant
	expectPrepare(t, "the approval of another request", a, other, "is not in the grant")
	expectPrepare(t, "its approval", a, r, "")
	expectPrepare(t, "the same approval again", a, r, "already spent")
}

func TestRequestForOfficersHasNoExactTimes(t *testing.T) {
	csr := csrtest.Good()
	for _, c := range []struct {
		name    string
		request ca.Request
		reason  string
	}{
		{"a lifetime", ca.Request{CSR: csr, Choices: ca.Choices{Lifetime: time.Hour}}, ""},
		{"a start", ca.Request{CSR: csr, NotBefore: time.Now()}, "in place of exact times"},
		{"an end", ca.Request{CSR: csr, NotAfter: time.Now()}, "in place of exact times"},
	} {
		_, err := c.request.ForOfficers("issuing")
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestProfileServesOnlyItsRequesters(t *testing.T) {
	a := home(t).ownNode(t)
	hooks(a).SwapProfile("tls-server", func(s *certprofile.Spec) { s.Requesters = []string{"officer:ada"} })

	for requester, reason := range map[string]string{"officer:ada": "", "officer:adam": "not for this requester"} {
		r := serverRequest()
		r.Requester = requester
		expectPrepare(t, requester, a, r, reason)

		r.Through = requester
		r.Requester = "test"
		expectPrepare(t, "a request through "+requester, a, r, reason)
	}
}

func TestKeysOfTheCAGetNoRequestedCertificate(t *testing.T) {
	a := home(t).ownNode(t)
	r := serverRequest()
	expectPrepare(t, "the requester's key", a, r, "")

	r.CSR = must(a.CreateCSR(t.Context(), "spare", nil, "test"))
	expectPrepare(t, "a key that is reserved for an issuer", a, r, "the key belongs to this CA")
}

func TestProfileCanRequireANewKey(t *testing.T) {
	h := home(t)
	a := h.ownNode(t)
	hooks(a).SwapProfile("tls-server", func(s *certprofile.Spec) { s.FreshKey = true })
	r := serverRequest()

	h.Issue(t, a, r.CSR)
	expectPrepare(t, "the same key again", a, r, "already has a certificate")
}

func TestRenewalKeepsItsNamesAndSubject(t *testing.T) {
	h := home(t)
	a := h.ownNode(t)
	hooks(a).SwapProfile("tls-server", func(s *certprofile.Spec) {
		s.Template = `{"subject": {"commonName": {{ toJson .Subject.CommonName }}}}`
	})
	request := func(hosts ...string) []byte {
		return csrtest.WithSubject(pkix.Name{CommonName: hosts[0]}, x509.CertificateRequest{DNSNames: hosts})
	}
	old := must(x509.ParseCertificate(h.Issue(t, a, request("a.lab.internal", "b.lab.internal")).DER))

	for hosts, reason := range map[string]string{
		"a.lab.internal b.lab.internal": "",
		"b.lab.internal a.lab.internal": "a different subject",
		"a.lab.internal c.lab.internal": "must ask for exactly",
		"a.lab.internal":                "must ask for exactly",
	} {
		expectPrepare(t, hosts, a, ca.Request{Profile: "tls-server", CSR: request(strings.Fields(hosts)...), Renews: old}, reason)
	}
}

func TestRequestedValidityMustFitTheProfile(t *testing.T) {
	h := home(t)
	now := h.Now().Add(aDay)
	a := h.Another(t, "issuing", func() time.Time { return now }, h.DB.CA())
	longest := certprofile.Builtin()["tls-server"].Validity.Std()

	for _, c := range []struct {
		name    string
		request ca.Request
		reason  string
	}{
		{"the earliest start", ca.Request{NotBefore: now.Add(-time.Hour)}, ""},
		{"an earlier start", ca.Request{NotBefore: now.Add(-time.Hour - time.Second)}, "between an hour ago and"},
		{"a distant start", ca.Request{NotBefore: now.Add(longest + time.Second)}, "between an hour ago and"},
		{"the latest end", ca.Request{NotAfter: now.Add(longest)}, ""},
		{"a later end", ca.Request{NotAfter: now.Add(longest + 2*time.Minute)}, "is too late"},
		{"an immediate end", ca.Request{NotAfter: now}, "is too early"},
		{"the longest lifetime", ca.Request{Choices: ca.Choices{Lifetime: longest}}, ""},
		{"a longer lifetime", ca.Request{Choices: ca.Choices{Lifetime: longest + time.Second}}, "allows 1m to"},
		{"a second's lifetime", ca.Request{Choices: ca.Choices{Lifetime: time.Second}}, "allows 1m to"},
		{"an end and a lifetime", ca.Request{NotAfter: now.Add(aDay), Choices: ca.Choices{Lifetime: aDay}}, "not both"},
	} {
		c.request.Profile = "tls-server"
		c.request.CSR = serverRequest().CSR
		expectPrepare(t, c.name, a, c.request, c.reason)
	}
}

func TestNumberOfTypedNamesIsLimited(t *testing.T) {
	for count, reason := range map[int]string{100: "", 101: "at most 100"} {
		_, err := ca.ReadNames(slices.Repeat([]string{"a.lab"}, count))
		expect.Outcome(t, fmt.Sprint(count, " names"), err, reason)
	}
}

func TestApprovalNeedsACSRWithAKnownKey(t *testing.T) {
	for reason, der := range map[string][]byte{
		"":                         csrtest.Good(),
		"it is not DER":            csrtest.Good()[:100],
		"csr.subjectPublicKeyInfo": csrtest.WithKey(csrtest.OtherSPKI([]byte{1}, []int{1, 2, 3})),
	} {
		_, err := ca.KeyInTerms(der)
		expect.Outcome(t, "KeyInTerms", err, reason)
	}
}

func TestShadowNeedsACertificate(t *testing.T) {
	h := home(t)
	csr := serverRequest().CSR
	for reason, der := range map[string][]byte{"": h.Issue(t, h.Authority, csr).DER, "cannot be read as a certificate": csr} {
		_, err := h.Authority.Shadow(t.Context(), "tls-server", nil, "issuing", der)
		expect.Outcome(t, "Shadow", err, reason)
	}
}
