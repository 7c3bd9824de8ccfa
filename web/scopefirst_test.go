package web_test

import (
	"strings"
	"testing"
)

// Once a request says what it is about, a caller without the permission on that is refused, whatever else is wrong with it.
func TestPermissionBeforeValidation(t *testing.T) {
	const (
		registrar = "role:registration-officer,issuer=other"
		reader    = registrar + "+administrator" // sees every certificate
		signer    = "role:signer,key=other"
		sealer    = "role:sealer,key=other+opener,key=other"
	)
	f := newFixture(t)
	for _, c := range []struct{ who, path, body string }{
		{registrar, "/certificates", `{"profile": "tls-server", "csr": "x"}`},
		{registrar, "/cfssl/sign", `{"crl_override": "x"}`},
		{registrar, "/issuers/issuing/reports", `{`},
		{registrar, "/revocations", `{"key": "` + strings.Repeat("ab", 32) + `", "reason": "fun"}`},
		{reader, "/certificates/4f2a/revoke", `{`},
		{reader, "/certificates/4f2a/revoke", `{"reason": "fun"}`},
		{reader, "/certificates/4f2a/release", `{`},
		{reader, "/renewals", `{"serials": ["4f2a"], "waves": 2}`},
		{"role:auditor", "/profiles/web/preview", `{"document": {}, "csr": "x"}`},
		{"role:auditor", "/profiles/web/shadow", `{"document": {}}`},
		{signer, "/sign/cms", `{"sha256": "x"}`},
		{signer, "/sign/batched", `{}`},
		{signer, "/sign/file?timestamp=perhaps", `x`},
		{signer, "/sign/file?key=document&level=x", `x`},
		{sealer, "/sealing/seal", `{"key": "orders"}`},
		{sealer, "/sealing/open", `{"key": "orders"}`},
		{sealer, "/sealing/decrypt", `{"key": "inbox", "padding": "x"}`},
	} {
		for who, want := range map[string]int{c.who: 403, token: 400} {
			if status, problem := f.as(who, call{method: "POST", path: "/api/v1" + c.path, body: c.body}); status != want {
				t.Errorf("%s with %s by %s: %d %s, want %d", c.path, c.body, who, status, problem, want)
			}
		}
	}
}
