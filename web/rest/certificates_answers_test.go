package rest_test

import (
	"context"
	"encoding/json/v2"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	. "chancery/test/kit/webtest"
)

// users is [FakeServiceAccounts] with two more tokens: an officer who must sign requests, and a user of single sign-on.
type users struct{ FakeServiceAccounts }

func (u users) ByToken(ctx context.Context, token string) (admin.Principal, error) {
	kind, ok := map[string]admin.PrincipalKind{"officer": admin.ByOfficer, "sso": admin.ByOIDC}[token]
	if !ok {
		return u.FakeServiceAccounts.ByToken(ctx, token)
	}
	return admin.Principal{Kind: kind, Name: "dan", Assignments: []rbac.Assignment{{Role: rbac.RegistrationOfficer}}}, nil
}

// These are the released responses where the console answers differently: the status, the problem type and the place of the error.
func TestReleasedRefusalsOfRevocationAndIssuance(t *testing.T) {
	const (
		other      = "role:registration-officer,issuer=other"
		limited    = "role:registration-officer,issuer=issuing"
		superseded = `{"reason": "superseded"}`
		many       = `{"query": "-san:nowhere", "reason": "keyCompromise"`
	)
	key := strings.Repeat("ab", 32)

	for _, c := range []struct {
		name, token, path, body string
		status                  int
		problem, at             string
	}{
		{"an unreadable certificate", other, "certificates/4f2a/revoke", superseded, 404, "not-found", "serial"},
		{"a readable certificate, before the body", other + "+auditor", "certificates/4f2a/revoke", `{`, 403, "forbidden", ""},
		{"a CA", Token, "certificates/51/revoke", superseded, 403, "needs-officers", "serial"},
		{"an ambiguous serial", Token, "certificates/4f2b/revoke", superseded, 400, "bad-parameter", "serial"},
		{"an ambiguous release", Token, "certificates/4f2b/release", `{}`, 400, "bad-parameter", "serial"},
		{
			"same_key without a compromise", Token, "certificates/4f2a/revoke", `{"reason": "superseded", "same_key": true}`,
			400, "bad-parameter", "/same_key",
		},
		{"a key by a limited role", limited, "revocations", `{"key": "` + key + `", "reason": "superseded"}`, 403, "forbidden", ""},
		{"many by an officer", "officer", "revocations", many + `}`, 403, "needs-officers", "/query"},
		{"many keys by an officer", "officer", "revocations", many + `, "same_key": true}`, 403, "needs-officers", "/query"},
		{"many by single sign-on", "sso", "revocations", many + `}`, 403, "forbidden", ""},
		{"a preview of a key by a limited role", limited, "revocations/preview", `{"keys": ["` + key + `"]}`, 403, "forbidden", ""},
		{"a preview by name without the audit log", "officer", "revocations/preview", `{"key_name": "release"}`, 403, "forbidden", ""},
		{"another issuer, before the CSR", other, "certificates", `{"profile": "tls-server", "csr": "x"}`, 403, "forbidden", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := NewFixture(t, func(p *Parts) { p.ServiceAccounts = users{p.ServiceAccounts.(FakeServiceAccounts)} })
			f.CA.Newest[1].Namesakes = []string{"other"}

			header := map[string]string{"Authorization": "Bearer " + c.token}
			w := f.Do(Call{Method: "POST", Path: "/api/v1/" + c.path, Body: c.body, Header: header})

			var got struct{ Type, Field, Parameter string }
			if err := json.Unmarshal(w.Body.Bytes(), &got, json.MatchCaseInsensitiveNames(true)); err != nil {
				t.Fatal(err)
			}
			if w.Code != c.status || !strings.HasSuffix(got.Type, "/"+c.problem) || got.Field+got.Parameter != c.at {
				t.Errorf("got %d %s, want %d %s at %q", w.Code, w.Body, c.status, c.problem, c.at)
			}
			if len(f.CA.Revoked) != 0 {
				t.Errorf("revoked %+v, want nothing", f.CA.Revoked)
			}
		})
	}
}

// No officer voted on a short-lived CA, so the API revokes it without them. The console's page for one certificate does not.
func TestShortLivedCAIsRevokedWithoutOfficers(t *testing.T) {
	f := NewFixture(t)
	f.CA.Newest[2].Profile = ca.BriefCAProfile
	f.CA.Newest[2].Requester = "machine:mesh"

	if w := f.Do(Call{Method: "POST", Path: CertsPath + "/51/revoke", Body: `{"reason": "superseded"}`}); w.Code != 200 {
		t.Errorf("got %d %s, want 200", w.Code, w.Body)
	}
}
