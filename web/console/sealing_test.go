package console_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/kms/blob"
	"chancery/test/fake/fakesealing"
	"chancery/web/console/sealing"
)

func sealingPages() *sealing.Pages {
	return &sealing.Pages{
		Service: fakesealing.Service{Text: "<b>\u202e"},
		Proof: func(_ context.Context, done uint64, use int) ([]byte, error) {
			return fmt.Appendf(nil, "[%d, %d]", done, use), nil
		},
		NewToken: func(context.Context, admin.Principal, string, []admin.Assignment, time.Duration) (string, admin.Machine, error) {
			return "chy_0000000000000000_" + strings.Repeat("0", 64), admin.Machine{}, nil
		},
	}
}

func TestSealingPages(t *testing.T) {
	v := filled(t).signedIn(t)
	has(t, v.get("/console/sealing"), 200, "/console/sealing/orders", "/console/key-stores/aws")
	has(t, v.get("/console/sealing/orders"), 200, "Version 2", "4,711", "Can be destroyed from", "/orders/pending?version=1")
	page := has(t, v.get("/console/ciphertexts/"+fakesealing.ID), 200, "context.customer=42", "Did not decrypt",
		"/uses/1/proof.json?use=0", "ddee00")
	if strings.Contains(page, "42<b>") || strings.Contains(page, "\u202e") {
		t.Error("a context is shown as it came")
	}
	has(t, v.get("/console/uses/9/proof.json?use=3"), 200, "[9, 3]")

	token := regexp.MustCompile(`name="form_token" value="([^"]+)"`).FindStringSubmatch(has(t, v.get("/console/ciphertexts"), 200))[1]
	trace := func(token, text, file string) *httptest.ResponseRecorder {
		return v.upload("/console/ciphertexts", [][3]string{{"form_token", "", token}, {"text", "", text}, {"file", "f", file}})
	}
	h := blob.Header{Version: 1}
	for _, w := range []*httptest.ResponseRecorder{trace(token, blob.VaultText(h.Bytes()), ""), trace(token, "", string(h.Bytes()))} {
		if to := w.Header().Get("Location"); to != "/console/ciphertexts/"+h.ID() {
			t.Errorf("status %d to %q", w.Code, to)
		}
	}
	has(t, trace(token, fakesealing.ID, string(h.Bytes())), 200, fakesealing.ID, h.ID())
	has(t, trace(token, "nothing", ""), 200, "No Chancery ciphertext")
	has(t, trace("wrong", fakesealing.ID, ""), 403)
	has(t, v.do("POST", "/console/key-stores/aws", form("form_token", token, "machine", "aws-2")), 200,
		`"/xks/aws/kms/xks/v1"`, "CHANCERYAAAA")
	has(t, v.do("POST", "/console/key-stores/aws", form("form_token", token, "machine", "other")), 400)
}
