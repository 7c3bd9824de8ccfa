package console_test

import (
	"strings"
	"testing"

	"chancery/hsmstore/protocol/keyalg"
	. "chancery/test/kit/consoletest"
)

func TestAlgorithmsWaitForTheCount(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	const page = "/console/algorithms"
	poll := func() int { return v.Get(page, Header("HX-Request-Type", "partial")).Code }
	f.Counting = true
	Has(t, v.Get(page), 200, "Counting certificates.")
	Has(t, v.Get(page+"/cbom.json"), 303)
	if code := poll(); code != 204 {
		t.Errorf("while counting: %d", code)
	}

	f.Counting = false
	if code := poll(); code != 303 {
		t.Errorf("when it is done: %d", code)
	}
	Has(t, v.Get(page), 200, "Download CBOM", "q=state%3Agood")
	Has(t, v.Get(page+"/cbom.json"), 200, `"specVersion": "1.6"`)
}

func TestMLDSAIsOfferedWhereAnHSMHasIt(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	check := func(want bool, purposes ...string) {
		t.Helper()

		for _, purpose := range purposes {
			page := v.Get("/console/keys/new?purpose=" + purpose)
			if purpose == "issuer" {
				page = v.Post("/console/cas/new", "form_token", f.FormTokenOf(v), "step", "key", "name", "pq", "CN", "PQ")
			}
			if got := strings.Contains(page.Body.String(), `<option value="ML-DSA-65"`); got != want || page.Code != 200 {
				t.Errorf("%s: status %d, offered %v", purpose, page.Code, got)
			}
		}
	}

	check(true, "issuer", "ocsp", "code", "document", "timestamp")
	check(false, "openpgp", "digest", "ssh-user", "sealing")
	f.HSMs[0].Profile.Lacks = keyalg.MLDSA
	check(true, "issuer", "code")

	for i := range f.HSMs {
		f.HSMs[i].Profile.Lacks = keyalg.MLDSA
	}
	check(false, "issuer", "code")
}
