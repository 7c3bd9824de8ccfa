package test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"chancery/test/kit/browse"
)

// task is what an administrator wants to get done, step by step: one click, or one field filled. The steps are bounded, as
// people take seconds for each; how long the console takes is only reported.
type task struct {
	b     *browser
	name  string
	steps int
	began time.Time
}

func (b *browser) task(name string) *task { return &task{b: b, name: name, began: time.Now()} }

func (k *task) step(a ...chromedp.Action[chromedp.Void]) {
	k.b.t.Helper()
	k.steps++
	k.b.do(a...)
}

func (k *task) done(most int) {
	k.b.t.Helper()
	k.b.t.Logf("task %q: %d steps, in which browser and server took %s", k.name, k.steps, time.Since(k.began).Round(10*time.Millisecond))
	if k.steps > most {
		k.b.t.Errorf("%s takes %d steps, %d were enough", k.name, k.steps, most)
	}
}

// enter returns a value that someone pastes or chooses.
func enter(selector, value string) chromedp.Action[chromedp.Void] {
	text, _ := json.Marshal(value) // a string always can be
	return doing(fmt.Sprintf(
		`{ const e = document.querySelector(%q); e.value = %s; e.dispatchEvent(new Event('input', {bubbles: true})); }`, selector, text))
}

func doing(script string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, tg *chromedp.Target) error {
		_, err := chromedp.Evaluate[any](script)(ctx, tg)
		return err
	})
}

// compromisedKey: a private key was found where it should not be. Its public half is pasted, and all that has it is
// revoked.
func compromisedKey(t *testing.T, s *site, b *browser, base string) {
	key := must1(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	client, token := s.client(), s.token()
	for i := range 2 {
		csr := must1(x509.CreateCertificateRequest(rand.Reader,
			&x509.CertificateRequest{DNSNames: []string{fmt.Sprintf("stolen%d.example.lab", i)}}, key))
		if _, err := s.api(client, token, "POST", "/api/v1/certificates", map[string]string{
			"csr": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr})), "profile": "tls-server",
		}, nil); err != nil {
			t.Fatal(err)
		}
	}
	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must1(x509.MarshalPKIXPublicKey(&key.PublicKey))})
	b.do(chromedp.Navigate(base), browse.Shown("#sign-out"))
	k := b.task("find and revoke by compromised key")
	k.step(browse.Click(`a[data-go="c"]`), browse.Shown("#q"))
	k.step(enter("#q", string(public)), browse.Shown(`#results [data-rows="2"]`))
	k.step(browse.Click("#revoke-found"), browse.Shown("#do-bulk"))
	k.step(enter("#why", "keyCompromise"))
	k.step(browse.Click("#do-bulk"), browse.Shown(`#bulk-done[data-revoked="2"]`))
	k.done(5)
}

// failedOrder: someone asks why a certificate did not come. An order of ACME has failed before.
func failedOrder(b *browser, base string) {
	b.do(chromedp.Navigate(base), browse.Shown("#sign-out"))
	k := b.task("explain a failed order")
	k.step(browse.Click(`a[data-go="e"]`), browse.Shown("#orders"))
	k.step(browse.Click("#orders tbody a"), browse.Shown("#remedy"))
	if text := b.text("#remedy"); !strings.Contains(text, "port 80") {
		b.t.Errorf("the remedy: %s", text)
	}
	k.done(2)
}

// revokeAlone lets one person revoke three certificates of a search at most.
func revokeAlone(t *testing.T, s *site) {
	f := must1(os.OpenFile(s.overlayFile, os.O_APPEND|os.O_WRONLY, 0))
	defer f.Close()
	if _, err := f.WriteString("revoke_alone: 3\n"); err != nil {
		t.Fatal(err)
	}
}

// fleetByOfficers: a search finds more than one person may revoke. Officers decide about exactly these.
func fleetByOfficers(t *testing.T, s *site, b *browser, base string) {
	line := commandLine{t, s}
	waits, _, _ := strings.Cut(line.run(5, "cert", "revoke", "--search", "chart", "--reason", "superseded"), "\n")
	b.do(chromedp.Navigate(base+"approvals/"+waits), browse.Shown(".words"))
	if words := b.text(".words"); !strings.Contains(words, "chart5.example.lab") {
		t.Errorf("the request in words: %s", words)
	}
	line.run(0, "approve", "cancel", waits)
	b.do(chromedp.Navigate(base+"certificates/revoke?q=chart"), browse.Shown("#officers"), enter("#why", "superseded"),
		browse.Click("#draft"), browse.Click("#ask"), browse.Shown("#vote-rows"))
	id := b.text("#proposal-id")
	if _, err := s.issue(s.client(), s.token(), "chart-later.example.lab"); err != nil {
		t.Fatal(err)
	}
	if result := s.approve(id); fmt.Sprint(result["revoked"]) != "6" {
		t.Errorf("officers revoked %v", result)
	}
	b.do(chromedp.Navigate(base+"certificates?q=chart+state:good"), browse.Shown(`#results [data-rows="1"]`))
	if text := b.text("#results"); !strings.Contains(text, "chart-later") {
		t.Errorf("what is left is not the one that came later: %s", text)
	}
	s.auditVerify()
}
