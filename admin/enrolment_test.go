package admin_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/test/kit/expect"
)

func TestEnrolmentNeedsAValidNameAndRoles(t *testing.T) {
	enrolments := newRoom(t, 2, "ada", "bob").enrolments()

	for _, c := range []struct {
		name   string
		roles  []rbac.Assignment
		reason string
	}{
		{"dan", role(rbac.Auditor), ""},
		{"dan", nil, "at least one role"},
		{"dan", role(rbac.Auditor, rbac.Signer), "no other role"},
		{"dan/officer:ada", role(rbac.Auditor), "must not contain a slash"},
	} {
		_, _, err := enrolments.Open(t.Context(), c.name, c.roles, quorum.AdminToken, time.Hour)
		expect.Outcome(t, fmt.Sprint(c.name, c.roles), err, c.reason)
	}
}

func TestEnrolmentRefusesAWeakPasskey(t *testing.T) {
	enrolments := newRoom(t, 2, "ada", "bob").enrolments()
	secret, _, err := enrolments.Open(t.Context(), "dan", role(rbac.Auditor), quorum.AdminToken, time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	for curve, reason := range map[elliptic.Curve]string{elliptic.P256(): "", elliptic.P224(): "a passkey must be ES256"} {
		_, err := enrolments.AddPasskey(t.Context(), secret, newAuthenticator(must(ecdsa.GenerateKey(curve, rand.Reader))).Passkey)
		expect.Outcome(t, curve.Params().Name, err, reason)
	}
	expect.Equal(t, "the number of stored passkeys", len(must(enrolments.Find(t.Context(), secret)).Passkeys), 1)
}

func TestEnrolmentLinkExpires(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	enrolments := r.enrolments()
	secret, _, err := enrolments.Open(t.Context(), "dan", role(rbac.Auditor), quorum.AdminToken, time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	expires := r.now.Load() + 3600
	for now, reason := range map[int64]string{expires - 1: "", expires: "has expired"} {
		r.now.Store(now)
		_, err := enrolments.Find(t.Context(), secret)
		expect.Outcome(t, "Find", err, reason)
	}
}
