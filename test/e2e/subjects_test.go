package e2e

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/acme"

	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

func TestSubjectsAsPeopleTypeThem(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	says := func(code int, want string, args ...string) string {
		t.Helper()
		out := s.Command(code, append([]string{"cert"}, args...)...)
		if !strings.Contains(out, want) {
			t.Errorf("%q lacks %q:\n%s", args, want, out)
		}
		return out
	}
	fresh := func() string { return filepath.Join(t.TempDir(), "new") }

	t.Step("every CN is shown and found", func() {
		const subject = "/O=a/CN=postgres/CN=jane"
		out := says(0, "upn:j@a.lab", "issue", "upn:j@a.lab", "--profile", "person", "--subject", subject, "--out", fresh())
		says(0, "CN=jane,CN=postgres,O=a", "show", strings.Fields(out)[1])
		for _, search := range []string{"postgres", "CN=Jane", "upn:j@a.lab"} {
			says(0, "postgres, jane upn:j@a.lab", "list", search)
		}
	})

	t.Step("a person's name does not become hosts", func() {
		says(2, "--subject", "issue", "Jane Doe", "--profile", "vpn", "--out", fresh())
		says(0, "web1 web2", "issue", "web1 web2", "--out", fresh())
	})

	const withO = `{"keys": ["P-256"], "validity": "7d", "key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"],
		"subject": {"take": ["O"]}, "names": {"kinds": ["dns"]}}`
	s.PutInForce(map[string]string{"profiles/tls-server": withO, "profiles/vpn": withO})

	t.Step("the officers' profile of the same name takes a list of hosts", func() {
		says(0, "web1 web2", "issue", "web1 web2", "--profile", "vpn", "--out", fresh())
	})

	t.Step("a lint is an ACME problem", func() {
		request := &x509.CertificateRequest{DNSNames: []string{"a.localhost"}, Subject: pkix.Name{Organization: []string{"A &amp; B"}}}
		_, err := site.NewResponder(t, s.Challenge).Certificate(s.AcmeClient(), "a.localhost", request)
		problem, ok := errors.AsType[*acme.Error](err)
		if !ok {
			t.Fatalf("the order = %v, want an ACME problem", err)
		}
		expect.Equal(t, "its status", problem.StatusCode, http.StatusBadRequest)
		expect.Equal(t, "its type", problem.ProblemType, "urn:ietf:params:acme:error:badCSR")
		expect.Contains(t, "its detail", problem.Detail, "e_subj_contains_html_entities")
	})
}
