package certificates_test

import (
	"encoding/json"
	"math/big"
	"slices"
	"testing"

	"github.com/cloudflare/cfssl/config"
	"github.com/cloudflare/cfssl/info"
	"github.com/cloudflare/cfssl/signer"

	. "chancery/test/kit/webtest"
)

// What cfssl's client sends of its own accord is accepted, and what the profile decides is refused by name.
func TestCfsslRequests(t *testing.T) {
	f := NewFixture(t)
	ask := func(r signer.SignRequest) (int, string) {
		r.Request = f.CSR
		body, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		w := f.Do(Call{Method: "POST", Path: "/api/v1/cfssl/sign", Body: string(body)})
		return w.Code, w.Body.String()
	}

	for name, r := range map[string]signer.SignRequest{
		"nothing more": {}, "metadata": {Metadata: map[string]any{"team": "a"}}, "no extensions": {Extensions: []signer.Extension{}},
	} {
		if code, text := ask(r); code != 200 {
			t.Errorf("%s: %d %s", name, code, text)
		}
	}

	for name, r := range map[string]signer.SignRequest{
		"subject": {Subject: &signer.Subject{CN: "x"}}, "serial": {Serial: big.NewInt(7)}, "crl_override": {CRLOverride: "http://x"},
		"extensions": {Extensions: []signer.Extension{{ID: config.OID{1, 2, 3}, Value: "0500"}}},
	} {
		code, text := ask(r)
		var p struct{ Type, Detail string }
		if err := json.Unmarshal([]byte(text), &p); err != nil || code != 400 || !slices.Contains([]string{name}, p.Detail[:len(name)]) {
			t.Errorf("%s: %d %s", name, code, text)
		}
	}
}

// cfssl info reports what a profile gives in cfssl's words.
func TestCfsslInfo(t *testing.T) {
	f := NewFixture(t)
	w := f.Do(Call{Method: "POST", Path: "/api/v1/cfssl/info", Body: `{"label": "issuing", "profile": "tls-client"}`})
	var answer struct {
		Success bool
		Result  info.Resp
	}
	if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil || !answer.Success || answer.Result.Certificate == "" {
		t.Fatalf("%v %s", err, w.Body)
	}
	if !slices.Contains(answer.Result.Usage, "client auth") || !slices.Contains(answer.Result.Usage, "digital signature") ||
		answer.Result.ExpiryString == "" {
		t.Errorf("%+v", answer.Result)
	}
}
