package admin_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
)

func TestPass(t *testing.T) {
	now := time.Unix(1790000000, 0)
	p := admin.Passes{Secret: []byte(strings.Repeat("s", 32)), Now: func() time.Time { return now }}
	build := admin.Principal{
		Kind: admin.ByWorkload, Name: "ci.example/repo:app", Assignments: []admin.Assignment{{Role: admin.Signer, Key: "release"}},
		Claims: map[string]string{"ref": "refs/heads/main"},
	}
	token, err := p.Issue(build)
	if err != nil || !admin.IsPass(token) {
		t.Fatal(token, err)
	}
	who, err := p.Principal(token)
	if err != nil || who.Requester() != "oidc:ci.example/repo:app" || who.Claims["ref"] != "refs/heads/main" {
		t.Fatalf("%+v %v", who, err)
	}
	for _, perm := range admin.Permissions() {
		if who.May(perm, admin.Resource{Key: "release"}) != (perm == admin.SignDocuments) || who.May(perm, admin.Resource{Key: "other"}) {
			t.Errorf("a build and %s", perm)
		}
	}
	for name, as := range map[string][]admin.Assignment{
		"nothing": nil, "issuing": {{Role: admin.RegistrationOfficer}}, "both": {{Role: admin.Signer}, {Role: admin.Administrator}},
	} {
		more := build
		more.Assignments = as
		if token, err := p.Issue(more); err == nil {
			t.Errorf("ATTACK WORKED: a pass for %s: %s", name, token)
		}
	}
	// Every byte counts, the last bits of base64 too.
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(token, "chw_"))
	if err != nil {
		t.Fatal(err)
	}
	for i := range raw {
		bad := slices.Clone(raw)
		bad[i] ^= 1
		if _, err := p.Principal("chw_" + base64.RawURLEncoding.EncodeToString(bad)); !errors.Is(err, admin.ErrUnknownMachine) {
			t.Fatalf("ATTACK WORKED: octet %d changed: %v", i, err)
		}
	}
	if token, err := (admin.Passes{}).Issue(build); err == nil {
		t.Errorf("ATTACK WORKED: a pass by an empty secret: %s", token)
	}
	forged := hmac.New(sha256.New, nil)
	forged.Write(append([]byte("chancery/pass/v1\n"), raw[sha256.Size:]...))
	if who, err := (admin.Passes{Now: p.Now}).Principal("chw_" +
		base64.RawURLEncoding.EncodeToString(append(forged.Sum(nil), raw[sha256.Size:]...))); !errors.Is(err, admin.ErrUnknownMachine) {
		t.Errorf("ATTACK WORKED: anybody makes a pass where there is no secret: %+v", who)
	}
	other := admin.Passes{Secret: []byte(strings.Repeat("t", 32)), Now: p.Now}
	for name, try := range map[string]func() (admin.Principal, error){
		"of another CA": func() (admin.Principal, error) { return other.Principal(token) },
		"empty":         func() (admin.Principal, error) { return p.Principal("chw_") },
		"without mark":  func() (admin.Principal, error) { return p.Principal(strings.TrimPrefix(token, "chw_")) },
		"too late": func() (admin.Principal, error) {
			now = now.Add(admin.PassLife)
			return p.Principal(token)
		},
	} {
		if who, err := try(); !errors.Is(err, admin.ErrUnknownMachine) || who.Name != "" {
			t.Errorf("ATTACK WORKED: %s: %+v %v", name, who, err)
		}
	}
}

func TestPassIsRefusedToOthersThanWorkloads(t *testing.T) {
	p := admin.Passes{Secret: []byte(strings.Repeat("s", 32))}
	token, err := p.Issue(admin.Principal{Name: "ada", Assignments: []admin.Assignment{{Role: admin.Signer}}})
	if token != "" || err == nil || !strings.HasSuffix(err.Error(), ": only workloads get one") {
		t.Errorf("got the token %q and the error %q", token, err)
	}
}
