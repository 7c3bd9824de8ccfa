package admin_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/test/kit/expect"
)

// keyRoles returns n different roles that a service account may have.
func keyRoles(n int) (roles []rbac.Assignment) {
	for i := range n {
		roles = append(roles, must(rbac.ParseAssignment(fmt.Sprint("signer,key=key-", i))))
	}
	return roles
}

func TestServiceAccountsAreAcceptedUpToEachLimit(t *testing.T) {
	s := newShop(t, 0)
	var created int
	create := func(roles []rbac.Assignment, lifetime time.Duration) error {
		created++
		_, _, err := s.m.NewToken(t.Context(), s.dan, fmt.Sprint("robot-", created), roles, lifetime)
		return err
	}
	lasting := func(lifetime time.Duration) error { return create(role(rbac.Signer), lifetime) }
	const longest = admin.MaxServiceAccountLifetime

	expect.Boundary(t, "the shortest lifetime", time.Minute, time.Minute-1, lasting)
	expect.Boundary(t, "the longest lifetime", longest, longest+1, lasting)
	expect.Boundary(t, "the roles", quorum.MaxRoles, quorum.MaxRoles+1, func(n int) error { return create(keyRoles(n), aDay) })
	expect.Boundary(t, "the roles of a login", quorum.MaxRoles, quorum.MaxRoles+1, func(n int) error {
		return admin.CheckProgramRoles(keyRoles(n))
	})

	overlapping := func(overlap time.Duration) error { return admin.Rotation{Overlap: overlap}.Check() }
	expect.Boundary(t, "the shortest overlap", 0, -1, overlapping)
	expect.Boundary(t, "the longest overlap", admin.MaxOverlap, admin.MaxOverlap+1, overlapping)

	withTokens := func(lifetime time.Duration) error { return admin.Rotation{TokenLifetime: lifetime}.Check() }
	expect.Boundary(t, "the shortest lifetime of a token", time.Minute, time.Minute-1, withTokens)
	expect.Boundary(t, "the longest lifetime of a token", longest, longest+1, withTokens)

	renew := func(accounts int, lifetime time.Duration) error {
		return s.m.MayRenew(t.Context(), admin.RenewServiceAccountsParameters{
			ServiceAccounts: slices.Repeat([]admin.RenewedServiceAccount{s.one.Renewed()}, accounts), Until: s.m.Now().Add(lifetime),
		})
	}
	const skew = 5 * time.Minute
	expect.Boundary(t, "the longest renewal", longest+skew, longest+skew+1, func(d time.Duration) error { return renew(1, d) })
	expect.Boundary(t, "the renewed accounts", admin.MaxRenewed, admin.MaxRenewed+1, func(n int) error { return renew(n, longest) })
}

func TestLastUseOfATokenIsNotedOnceAMinute(t *testing.T) {
	s := newShop(t, 0)
	first := s.m.Now()
	lastUse := func() time.Duration {
		return must(s.m.Storage.ServiceAccount(t.Context(), s.one.ID)).LastUsed.Sub(first)
	}

	s.wait(59 * time.Second)
	must(s.m.ByToken(t.Context(), s.first))
	expect.Equal(t, "the last use after 59 seconds", lastUse(), 0)

	s.wait(time.Second)
	must(s.m.ByToken(t.Context(), s.first))
	expect.Equal(t, "the last use after a minute", lastUse(), time.Minute)
}

func TestEnrolmentsAreAcceptedUpToEachLimit(t *testing.T) {
	enrolments := newRoom(t, 2, "ada", "bob").enrolments()
	var opened int
	var secret string
	open := func(lifetime time.Duration) error {
		next, _, err := enrolments.Open(t.Context(), fmt.Sprint("user-", opened), role(rbac.Auditor), quorum.AdminToken, lifetime)
		if err == nil {
			secret = next
			opened++
		}
		return err
	}

	expect.Boundary(t, "the shortest lifetime", time.Minute, time.Minute-1, open)
	expect.Boundary(t, "the longest lifetime", admin.MaxEnrolment, admin.MaxEnrolment+1, open)

	var passkeys int
	for passkeys < 9 && errorOf(enrolments.AddPasskey(t.Context(), secret, newAuthenticator(p256()).Passkey)) == nil {
		passkeys++
	}
	expect.Equal(t, "the passkeys of one link", passkeys, 4)
}
