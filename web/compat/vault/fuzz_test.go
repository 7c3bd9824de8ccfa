package vault

import (
	"context"
	"encoding/json/v2"
	"testing"
	"time"

	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/sshca"
	"chancery/web/compat/gateway"
)

// Whatever a body is, it is answered or refused, and never counts as a fault of the server.
func FuzzBody(f *testing.F) {
	f.Add([]byte(`{"plaintext": "aG\nk=", "key_version": "1", "convergent_encryption": "False", "other": [1], "context": null}`))
	f.Add([]byte(`{"batch_input": [{"plaintext": 1234, "reference": 7}, null], "partial_failure_response_code": 207}`))
	f.Add([]byte(`{"batch_input": [[]]}`))
	f.Add([]byte(`plaintext=aGk%3D&nonce=`))

	answer := each(func(*call, context.Context, encryptRequest, encryptRequest) (*ciphertextAnswer, error) {
		return &ciphertextAnswer{}, nil
	}, encryptionLayout)
	f.Fuzz(func(t *testing.T, body []byte) {
		if object, err := formAsJSON(body); err == nil && formStart.Match(body) {
			body = object
		}
		c := &call{Backend: &gateway.Backend{Timeout: time.Minute, Refused: func(audit.Refusal) {}}, body: body, untimed: t.Context()}
		if _, err := answer(c, t.Context()); err != nil && !refusal.Is(err, refusal.Invalid) {
			t.Errorf("the body %q gives %v, want no error or the refusal of invalid input", body, err)
		}
	})
}

func FuzzSSHOrder(f *testing.F) {
	const key = `"public_key": "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB jane\n"`
	f.Add([]byte(`{` + key + `, "valid_principals": "a, b", "ttl": 60, "cert_type": "user", "extensions": {"permit-pty": null}}`))
	f.Add([]byte(`{` + key + `, "extensions": {}, "critical_options": {}, "key_id": ""}`))
	f.Add([]byte(`{"public_key": 1, "extensions": {"a": []}, "critical_options": "force-command"}`))

	f.Fuzz(func(t *testing.T, body []byte) {
		c := sshCall{call: &call{body: body}, signer: &sshca.Signer{Type: sshca.User}}
		o, err := c.readOrder()
		if err != nil && !refusal.Is(err, refusal.Invalid) || err == nil && (o.Key == nil || o.Lifetime < 0) {
			t.Errorf("readOrder of %q = %+v, %v; want a key and no negative lifetime, or the refusal of invalid input",
				body, o, err)
		}
	})
}

func FuzzPeriodAndHMAC(f *testing.F) {
	for _, seed := range []string{`"30d"`, `"-1h"`, `3600`, `vault:v1:aGk=`, `vault:v01:`} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		var p interval
		if err := json.Unmarshal([]byte(text), &p); err == nil && p < 0 {
			t.Errorf("%s is %d seconds", text, p)
		}
		if version, _, ok := readMAC(text); ok && version < 1 {
			t.Errorf("%s has the version %d", text, version)
		}
	})
}
