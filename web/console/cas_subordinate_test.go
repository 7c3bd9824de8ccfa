package console_test

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"strings"
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestSigningAnotherCA(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	key, _ := SigningCA()
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "Mesh <CA>"}}, key)
	if err != nil {
		t.Fatal(err)
	}

	post := func(csr string) (int, string) {
		w := v.Do("POST", "/console/cas/sign", Form("form_token", f.FormTokenOf(v), "name", "mesh", "parent", "root",
			"profile", "subordinate", "path_len", "1", "permit", "mesh.test 10.0.0.0/8", "csr", csr))
		return w.Code, w.Body.String()
	}

	status, page := post(string(pem.EncodeToMemory(&pem.Block{Type: "NEW CERTIFICATE REQUEST", Bytes: der})))
	for _, want := range []string{`id="ask"`, "CA\\&gt;", "dns:mesh.test, ip:10.0.0.0/8", "not recorded in the audit log"} {
		if status != 200 || !strings.Contains(page, want) {
			t.Errorf("%d: the draft lacks %q", status, want)
		}
	}

	if !strings.Contains(page, "wider than the last certificate of mesh: path length 1 instead of") {
		t.Error("the draft does not warn of the greater path length")
	}

	status, page = post("-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----")
	if status != 422 || strings.Contains(page, "c2VjcmV0") || !strings.Contains(page, "mesh.test 10.0.0.0/8") {
		t.Errorf("a private key: %d\n%s", status, page)
	}
	if page := v.Get("/console/cas").Body.String(); !strings.Contains(page, `href="/console/cas/mesh/renew"`) {
		t.Error("the tree lacks the CA whose key is elsewhere")
	}
}

func TestTreeShowsAnEarlierEndOfTheChain(t *testing.T) {
	page := Filled(t).SignedIn(t).Get("/console/cas").Body.String()
	if n := strings.Count(page, "Chain valid until"); n != 1 {
		t.Errorf("%d CAs have an end of the chain, want 1", n)
	}
}
