package web_test

import (
	"reflect"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/internal/refusal"
	. "chancery/test/kit/webtest"
)

// What policy or authentication refuses is counted once, by what it was and where; nothing that was sent is among it. Faults
// and syntax errors are not counted.
func TestRefusalsAreCounted(t *testing.T) {
	f := NewFixture(t)
	issue := Call{Method: "POST", Path: CertsPath, Body: f.IssueBody()}
	for _, x := range []struct {
		name string
		call Call
		fail error
		want *audit.Refusal // without the client
	}{
		{"no token", Call{Path: CertsPath, NoToken: true}, nil, &audit.Refusal{Kind: "api:unauthorized", Detail: CertsPath}},
		{"wrong token", Call{Path: CertsPath + "/4f2a", NoToken: true, Header: map[string]string{"Authorization": "Bearer canary"}}, nil,
			&audit.Refusal{Kind: "api:unauthorized", Detail: CertsPath + "/:serial"}},
		{"no such role", Call{Path: CertsPath, Header: map[string]string{"Authorization": "Bearer role:signer"}}, nil,
			&audit.Refusal{Kind: "api:forbidden", Detail: CertsPath}},
		{"not for this key", Call{
			Method: "POST", Path: "/api/v1/sign/cms", Body: `{"sha256": "` + strings.Repeat("ab", 32) + `"}`,
			Header: map[string]string{"Authorization": "Bearer role:signer,key=canary"},
		}, nil, &audit.Refusal{Kind: "api:forbidden", Detail: "/api/v1/sign/cms"}},
		{"hidden", Call{
			Path: CertsPath + "/4f2a", Header: map[string]string{"Authorization": "Bearer role:registration-officer,issuer=canary"},
		}, nil, nil},
		{"bad name", issue, &refusal.Error{Code: refusal.BadName, Field: "csr.subjectAltName", Detail: "canary"},
			&audit.Refusal{Kind: "api:rejectedIdentifier", Detail: "csr.subjectAltName"}},
		{"bad key", issue, &refusal.Error{Code: refusal.BadPublicKey, Field: "csr.subjectPublicKeyInfo"},
			&audit.Refusal{Kind: "api:badPublicKey", Detail: "csr.subjectPublicKeyInfo"}},
		{"a CA", Call{Method: "POST", Path: CertsPath + "/51/revoke", Body: `{"reason": "keyCompromise"}`}, nil,
			&audit.Refusal{Kind: "api:needs-officers", Detail: CertsPath + "/:serial/revoke"}},
		{"other key", Call{
			Method: "POST", Path: "/api/v1/sign/cms", Body: `{"sha256": "` + strings.Repeat("ab", 32) + `", "key": "issuing"}`,
		}, nil, &audit.Refusal{Kind: "api:no-key", Detail: "/key"}},
		{"other site", Call{Method: "POST", Path: CertsPath, Body: "{}", Header: map[string]string{"Origin": "https://evil.example"}}, nil,
			&audit.Refusal{Kind: "api:cross-origin", Detail: CertsPath}},
		{"no PEM", Call{Method: "POST", Path: CertsPath, Body: `{"csr": "x", "profile": "tls-server"}`}, nil, nil},
		{"no issuer", issue, &refusal.Error{Code: refusal.IssuerUnavailable, Field: "issuer"}, nil},
		{"fault", issue, audit.ErrUnavailable, nil},
		{"nothing there", Call{Path: CertsPath + "/00"}, nil, nil},
		{"well", Call{Path: CertsPath}, nil, nil},
	} {
		f.CA.Mu.Lock()
		f.CA.Fail, f.CA.Refusals = x.fail, nil
		f.CA.Mu.Unlock()
		f.Do(x.call)

		var want []audit.Refusal
		if x.want != nil {
			x.want.Client = "192.0.2.1"
			want = []audit.Refusal{*x.want}
		}
		if !reflect.DeepEqual(f.CA.Refusals, want) {
			t.Errorf("%s: counted %+v, want %+v", x.name, f.CA.Refusals, want)
		}
	}
}

// The address of the requester goes with the request, and nothing in a header changes it.
func TestClientAddress(t *testing.T) {
	f := NewFixture(t)
	h := map[string]string{"X-Forwarded-For": "198.51.100.9", "X-Real-Ip": "198.51.100.9", "Forwarded": "for=198.51.100.9"}
	if w := f.Do(Call{Method: "POST", Path: CertsPath, Body: f.IssueBody(), Header: h}); w.Code != 201 || f.CA.Asked.Client != "192.0.2.1" {
		t.Errorf("issuing = %d for the client %q, want 201 and 192.0.2.1", w.Code, f.CA.Asked.Client)
	}
	if w := f.Do(Call{Method: "POST", Path: CertsPath + "/4f2a/revoke", Body: `{"reason": "superseded"}`, Header: h}); w.Code != 200 ||
		f.CA.Revoked[0].Client != "192.0.2.1" {
		t.Errorf("revoking = %d with %+v, want 200 and the client 192.0.2.1", w.Code, f.CA.Revoked)
	}
}
