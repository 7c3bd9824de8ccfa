package console_test

import (
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"chancery/kms/blob"
	"chancery/test/fake/fakeencryption"
	. "chancery/test/kit/consoletest"
)

func TestTenantPages(t *testing.T) {
	v := Filled(t).SignedIn(t)
	const key = "/console/tenant-keys/" + fakeencryption.TenantID
	Has(t, v.Get("/console/tenant-keys?q=42"), 200, key, "Pending destruction", "after="+fakeencryption.TenantID)
	page := Has(t, v.Get(key+"?period=last-month"), 200, "prod/Orders", "No key material is erased", "Enable key")
	if strings.Contains(page, "app<b>") || strings.Contains(page, "\u202e") {
		t.Error("a program's text is shown as it came")
	}
	token := regexp.MustCompile(`name="form_token" value="([^"]+)"`).FindStringSubmatch(page)[1]
	Has(t, v.Do("POST", key+"/switch", Form("form_token", token, "act", "enable")), 303)
	Has(t, v.Do("POST", key+"/switch", Form("form_token", token, "act", "destroy")), 400)
}

func TestEncryptionPages(t *testing.T) {
	v := Filled(t).SignedIn(t)
	Has(t, v.Get("/console/sealing"), 200, "/console/keys/orders", "/console/key-stores/aws")
	page := Has(t, v.Get("/console/ciphertexts/"+fakeencryption.ID), 200, "context.customer=42", "Decryption failed",
		"/uses/1/proof.json?use=0", "ddee00")
	if strings.Contains(page, "42<b>") || strings.Contains(page, "\u202e") {
		t.Error("a context is shown as it came")
	}
	Has(t, v.Get("/console/uses/9/proof.json?use=3"), 200, "[9, 3]")

	token := regexp.MustCompile(`name="form_token" value="([^"]+)"`).FindStringSubmatch(Has(t, v.Get("/console/ciphertexts"), 200))[1]
	trace := func(token, text, file string) *httptest.ResponseRecorder {
		return v.Upload("/console/ciphertexts", [][3]string{{"form_token", "", token}, {"text", "", text}, {"file", "f", file}})
	}
	h := blob.Header{Version: 1}
	for _, w := range []*httptest.ResponseRecorder{trace(token, blob.VaultText(h.Bytes()), ""), trace(token, "", string(h.Bytes()))} {
		if to := w.Header().Get("Location"); to != "/console/ciphertexts/"+h.ID() {
			t.Errorf("status %d to %q", w.Code, to)
		}
	}
	Has(t, trace(token, fakeencryption.ID, string(h.Bytes())), 200, fakeencryption.ID, h.ID())
	Has(t, trace(token, "nothing", ""), 200, "No Chancery ciphertext")
	Has(t, trace("wrong", fakeencryption.ID, ""), 403)
	Has(t, v.Do("POST", "/console/key-stores/aws", Form("form_token", token, "machine", "aws-2")), 200,
		`"/xks/aws/kms/xks/v1"`, "CHANCERYAAAA")
	Has(t, v.Do("POST", "/console/key-stores/aws", Form("form_token", token, "machine", "other")), 400)
}
