package console_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestOneKeyHasOnePage(t *testing.T) {
	v := Filled(t).SignedIn(t)
	for from, to := range map[string]string{
		"sealing/orders": "orders", "signing/contracts": "contracts", "keys/orders.v2": "orders/versions",
		"keys/issuing/rotate": "issuing/versions", "keys/orders.v2/retire": "orders",
	} {
		if got := v.Get("/console/" + from).Header().Get("Location"); got != "/console/keys/"+to {
			t.Errorf("%s leads to %q, want the key %s", from, got, to)
		}
	}

	Has(t, v.Get("/console/keys/orders"), 200, "Usable", "/keys/orders/disable", "/keys/orders/rotate", "/keys/orders.v2/export")
	Has(t, v.Get("/console/keys/orders/versions"), 200, "Retired", "Current", "/orders/pending?version=1")
	Has(t, v.Get("/console/keys/issuing"), 200, "/console/cas/issuing/rotate", "A CA uses this key", "hsm.export_ca_keys")
	Has(t, v.Get("/console/keys/contracts/public.pem"), 200, "BEGIN PUBLIC KEY")
	Has(t, v.Get("/console/keys/orders/public.pem"), 404)
	if page := Has(t, v.Get("/console/keys?q=ORD"), 200, `data-key="orders"`); strings.Count(page, "data-key=") != 1 {
		t.Errorf("the search for ORD must list one key:\n%s", page)
	}
}

func TestActivity(t *testing.T) {
	v := Filled(t).SignedIn(t)
	Has(t, v.Get("/console/keys/orders/activity?from=2026-01-01&to=2026-01-31"), 200, "31 Jan: 4,800", "4,711", "Decrypt")
	Has(t, v.Get("/console/keys/orders/activity?from=2026-02-01&to=2026-01-31"), 200, "Invalid date range", `aria-invalid`)
	Has(t, v.Get("/console/keys/orders/activity-report?period=all&format=csv"), 200, "machine:app/officer:ada,Decrypt,4711", "'=machine:ci")
}

func TestErrorsStandBesideTheirField(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	for _, c := range []struct{ path, field, value, says string }{
		{"new", "name", "Not A Name", "lower-case"},
		{"new", "name", "orders", "is taken"},
		{"new", "name", "import", "This name is reserved"},
		{"orders/schedule", "every", "soon", "whole number"},
		{"contracts/export", "recipient", "my key", "Enter a PEM-encoded public key"},
	} {
		Has(t, v.Post("/console/keys/"+c.path, "form_token", f.FormTokenOf(v), c.field, c.value), 422, c.says, c.value, "aria-invalid")
	}
}

func TestImportNamesWhatTheOutputLacks(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	const wrapped = "-----BEGIN WRAPPED KEY-----\r\nAAAA\r\n-----END WRAPPED KEY-----\r\n"
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	spki, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}

	public := string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: spki}))
	for purpose, says := range map[string]string{"sealing": "and the check value", "issuer": "no certificate for this key"} {
		answer := v.Post("/console/keys/import", "form_token", f.FormTokenOf(v), "session", "s", "name", "old", "purpose", purpose,
			"wrapped", wrapped+public)
		Has(t, answer, 422, says, `name="purpose" value="`+purpose+`"`, "AAAA\r\n-----END WRAPPED KEY")
	}
}

func TestRotationCanLeaveTheNamedHSMs(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	Lacks(t, Has(t, v.Get("/console/keys/contracts/rotate"), 200), `name="all_hsms"`)

	for i := range f.Keys {
		f.Keys[i].Confined = f.Keys[i].Name == "contracts"
	}

	for page, fields := range map[string][]string{"rotate": nil, "schedule": {"every", "90", "ahead", "1"}} {
		path := "/console/keys/contracts/" + page
		fields = append(fields, "form_token", f.FormTokenOf(v))
		Has(t, v.Get(path), 200, `name="all_hsms"`)
		Has(t, v.Post(path, fields...), 200, "exist only on these HSMs")
		Lacks(t, Has(t, v.Post(path, append(fields, "all_hsms", "yes")...), 200, "copied to all HSMs"), "exist only on these HSMs")
	}
}

func TestANewEncryptionKeyIsShownAsAES256GCM(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	Lacks(t, Has(t, v.Get("/console/keys/new?purpose=sealing"), 200, `<option value="">AES-256-GCM`), "HMAC-256")

	// The stored values remain in the signed data, which is folded.
	review := Has(t, v.Post("/console/keys/new", "form_token", f.FormTokenOf(v), "name", "invoices", "purpose", "sealing"), 200,
		"generate-key invoices sealing HMAC-256")
	shown, _, _ := strings.Cut(review, `id="signed-data"`)
	wantInOrder(t, shown, "Data encryption", "AES-256-GCM")
	Lacks(t, shown, ">HMAC-256<", ">sealing<")
}
