package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"testing"

	"chancery/test/kit/browse"
	"chancery/test/kit/site"
)

// compromisedKey: a private key was found where it should not be. Its public half is pasted, and all that has it is
// revoked.
func compromisedKey(t *testing.T, s *site.Site, b *site.Browser, base string) {
	key := must1(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	client, token := s.Client(), s.Token()
	for i := range 2 {
		csr := must1(x509.CreateCertificateRequest(rand.Reader,
			&x509.CertificateRequest{DNSNames: []string{fmt.Sprintf("stolen%d.example.lab", i)}}, key))
		if _, err := s.API(client, token, "POST", "/api/v1/certificates", map[string]string{
			"csr": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr})), "profile": "tls-server",
		}, nil); err != nil {
			t.Fatal(err)
		}
	}

	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must1(x509.MarshalPKIXPublicKey(&key.PublicKey))})
	b.Do(browse.Open(base), browse.Shown("#who"))
	k := b.Task("find and revoke by compromised key")
	k.Step(browse.Click("#menu-certificates"), browse.Shown("#q"))
	k.Step(site.Enter("#q", string(public)), browse.Shown(`#results [data-rows="2"]`))
	k.Step(browse.Click("#revoke-found"), browse.Shown("#do-bulk"))
	k.Step(browse.Click(`#why [value="keyCompromise"]`))
	k.Step(browse.Click("#do-bulk"), browse.Shown(`#bulk-done[data-revoked="2"]`))
	k.Done(5)
}

// failedOrder: someone asks why a certificate did not come. An order of ACME has failed before.
func failedOrder(b *site.Browser, base string) {
	b.Do(browse.Open(base), browse.Shown("#who"))
	k := b.Task("explain a failed order")
	k.Step(browse.Click("#menu-acme"), browse.Shown("#orders"))
	k.Step(browse.Click("#orders tbody a"), browse.Shown("#remedy"))
	if text := b.Text("#remedy"); !strings.Contains(text, "Open the port") {
		b.T.Errorf("the remedy: %s", text)
	}
	k.Done(2)
}

// revokeAlone lets one person revoke three certificates of a search at most.
func revokeAlone(t *testing.T, s *site.Site) {
	f := must1(os.OpenFile(s.OverlayFile, os.O_APPEND|os.O_WRONLY, 0))
	defer f.Close()
	if _, err := f.WriteString("revoke_alone: 3\n"); err != nil {
		t.Fatal(err)
	}
}

// fleetByOfficers: a search finds more than one person may revoke. Officers decide about exactly these.
func fleetByOfficers(t *testing.T, s *site.Site, b *site.Browser, base string) {
	line := site.CommandLine{T: t, S: s}
	if out := line.Run(2, "cert", "revoke", "--search", "chrat"); !strings.Contains(out, `matches "chrat"`) {
		t.Errorf("a mistyped search:\n%s", out)
	}

	waits, _, _ := strings.Cut(line.Run(5, "cert", "revoke", "--search", "chart", "--cause", "superseded"), "\n")
	b.Do(browse.Open(base+"approvals/"+waits), browse.Shown(".words"))
	if words := b.Text(".words"); !strings.Contains(words, "chart5.example.lab") {
		t.Errorf("the request in words: %s", words)
	}

	line.Run(0, "approve", "cancel", waits)
	b.Do(browse.Open(base+"certificates/revoke?q=chart"), browse.Shown("#officers"), browse.Click(`#why [value="superseded"]`),
		browse.Click("#draft"), browse.Click("#ask"), browse.Shown("#vote-rows"))

	id := b.RequestID()
	if _, err := s.Issue(s.Client(), s.Token(), "chart-later.example.lab"); err != nil {
		t.Fatal(err)
	}
	if result := s.Approve(id); fmt.Sprint(result["revoked"]) != "6" {
		t.Errorf("officers revoked %v", result)
	}

	b.Do(browse.Open(base+"certificates?q=chart+state:good"), browse.Shown(`#results [data-rows="1"]`))
	if text := b.Text("#results"); !strings.Contains(text, "chart-later") {
		t.Errorf("what is left is not the one that came later: %s", text)
	}
	s.AuditVerify()
}
