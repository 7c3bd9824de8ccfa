package admin_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
)

// shop is a service account of dan, who is an administrator. It lasts 90 days, and its first token is in use.
type shop struct {
	*room
	m     *admin.ServiceAccounts
	dan   admin.Principal
	first string
	one   admin.ServiceAccount
}

func newShop(t *testing.T, tokenLifetime time.Duration) *shop {
	s := &shop{room: newRoom(t, 2, "ada", "bob"), dan: officer("dan", role(rbac.Administrator))}
	s.run()
	s.m = s.serviceAccounts(rbac.Assignment{Role: rbac.Administrator})
	var err error
	s.first, s.one, err = s.m.NewRenewableToken(t.Context(), s.dan, "shop", role(rbac.Decrypter), 90*aDay, tokenLifetime)
	if err != nil {
		t.Fatal(err)
	}
	s.works("at first", s.first)
	return s
}

func (s *shop) wait(d time.Duration) { s.now.Add(int64(d / time.Second)) }

func (s *shop) works(when string, tokens ...string) {
	s.t.Helper()
	for _, token := range tokens {
		p, err := s.m.ByToken(s.t.Context(), token)
		if err != nil {
			s.t.Fatalf("%s: ByToken: %v", when, err)
		}
		if got, want := p.Requester(), "machine:shop/officer:dan"; got != want {
			s.t.Fatalf("%s: the token is that of %s, want %s", when, got, want)
		}
	}
}

func (s *shop) ended(when string, tokens ...string) {
	s.t.Helper()
	for _, token := range tokens {
		if _, err := s.m.ByToken(s.t.Context(), token); !errors.Is(err, admin.ErrUnknownServiceAccount) {
			s.t.Fatalf("%s: a token has not ended: %v", when, err)
		}
	}
}

func (s *shop) refused(err error, words string) {
	s.t.Helper()
	if r := refusal.As(err); r == nil || !strings.Contains(r.Detail, words) {
		s.t.Fatalf("%v, want a refusal with %q", err, words)
	}
}

func (s *shop) token(token string, _ admin.ServiceAccount, err error) string {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	return token
}

func (s *shop) rotate() string {
	s.t.Helper()
	return s.token(s.m.RotateToken(s.t.Context(), s.dan, s.one.ID, admin.Rotation{Overlap: aDay}))
}

func (s *shop) renewOwn(token string) string {
	s.t.Helper()
	return s.token(s.m.RenewOwnToken(s.t.Context(), token, time.Hour))
}

func grantOf(acts ...string) *admin.Grant { return must(admin.Genesis(audit.Head{}, acts)) }

func TestTwoCredentialsOverlap(t *testing.T) {
	s := newShop(t, 0)
	pepper := []byte("pepper")
	id, secret, _ := admin.AccessKey(s.first, pepper)
	byAWS := func() error {
		_, err := s.m.ByAccessKey(t.Context(), id, pepper, func(got string) bool { return got == secret })
		return err
	}
	mislaid := s.rotate()
	second := s.rotate()
	s.ended("a token that was replaced before its first use", mislaid)
	s.works("in the overlap", s.first, second)

	during := byAWS()
	s.wait(aDay)
	s.ended("after the overlap", s.first)
	if after := byAWS(); during != nil || after == nil {
		t.Errorf("the old AWS access key in the overlap: %v; after it: %v", during, after)
	}

	third := s.rotate()
	if err := s.m.EndOverlap(t.Context(), s.dan, s.one.ID, "switched"); err != nil {
		t.Fatal(err)
	}

	s.ended("after the overlap was ended", second)
	s.works("after the overlap was ended", third)
	if all := must(s.m.List(t.Context())); len(all) != 2 || !all[0].Expires.Equal(s.one.Expires) {
		t.Errorf("after four rotations: %+v", all)
	}
}

func TestRevokingAnAccountEndsAllItsCredentials(t *testing.T) {
	for by, pick := range map[string]func(admin.Credentials) string{
		"the account's ID":   func(all admin.Credentials) string { return all[0].Account },
		"the current token":  func(all admin.Credentials) string { return all[0].ID },
		"the replaced token": func(all admin.Credentials) string { return all[1].ID },
	} {
		s := newShop(t, 7*aDay)
		second := s.renewOwn(s.first)
		third := s.renewOwn(second)
		s.works(by, second, third)
		if err := s.m.Revoke(t.Context(), s.dan, pick(must(s.m.List(t.Context()))), "leaked"); err != nil {
			t.Fatal(err)
		}

		s.ended("revoked by "+by, s.first, second, third)
		_, _, err := s.m.RotateToken(t.Context(), s.dan, s.one.ID, admin.Rotation{})
		s.refused(err, "already revoked")
	}
}

func TestWhoGetsANewCredential(t *testing.T) {
	s := newShop(t, 0)
	_, _, err := s.m.RotateToken(t.Context(), officer("eve", role(rbac.Administrator)), s.one.ID, admin.Rotation{})
	s.refused(err, "only its owner")
	_, _, err = s.m.RenewOwnToken(t.Context(), s.first, 0)
	s.refused(err, "may not renew")
	_, _, err = s.m.RotateToken(t.Context(), s.dan, s.one.ID, admin.Rotation{Overlap: 31 * aDay})
	s.refused(err, "overlap")
	_, _, err = s.m.RotateToken(t.Context(), s.dan, "", admin.Rotation{})
	s.refused(err, "no service account")

	// The owner replaces a token that has leaked: it must not undo that.
	next := s.token(s.m.RotateToken(t.Context(), s.dan, s.one.ID, admin.Rotation{Overlap: aDay, TokenLifetime: 7 * aDay}))
	_, _, err = s.m.RenewOwnToken(t.Context(), s.first, 0)
	s.refused(err, "already replaced")
	s.works("renewed", s.renewOwn(next))
}

func TestOnlyOneHolderOfATokenGoesOn(t *testing.T) {
	s := newShop(t, 7*aDay)
	lost := s.renewOwn(s.first)
	s.wait(50 * time.Minute)
	second := s.renewOwn(s.first)
	s.ended("its response was lost", lost)
	s.works("the second attempt", second)
	_, _, err := s.m.RenewOwnToken(t.Context(), s.first, time.Hour)
	s.refused(err, "already replaced")

	s.wait(10 * time.Minute)
	s.ended("an hour after the first attempt", s.first)
	s.wait(7 * aDay)
	s.ended("not renewed in time", second)
	s.works("from the owner", s.rotate())
}

func TestOnlyOfficersExtendAnAccountThatRenewsItself(t *testing.T) {
	s := newShop(t, 40*aDay)
	s.wait(35 * aDay)
	token := s.renewOwn(s.first)
	s.wait(35 * aDay)
	token, last, err := s.m.RenewOwnToken(t.Context(), token, 0)
	if err != nil || !last.Expires.Equal(s.one.End()) {
		t.Fatalf("until %s, and the account ends at %s: %v", last.Expires, s.one.End(), err)
	}

	s.works("near the end", token)
	due := must(s.m.DueForRenewal(t.Context()))
	if len(due) != 1 {
		t.Fatalf("due: %+v", due)
	}

	p := admin.RenewServiceAccountsParameters{
		ServiceAccounts: []admin.RenewedServiceAccount{due[0].Renewed()}, Until: s.m.Now().Add(365 * aDay),
	}
	token = s.renewOwn(s.renewOwn(token)) // while the request waits
	must(s.m.Renew(t.Context(), grantOf(quorum.RenewServiceAccountAct(s.one.ID, "shop", p.Until)), p))
	s.wait(39 * aDay)
	s.works("after the first end", token)
	s.wait(aDay)
	s.ended("a token's life after the vote", token)
}

func TestAnAccountOfTheOrganisation(t *testing.T) {
	s := newShop(t, 7*aDay)
	ctx := t.Context()
	_, voter, _ := s.m.NewToken(ctx, s.dan, "voter", role(rbac.Administrator), aDay)
	s.refused(s.m.MayAdopt(ctx, admin.AdoptServiceAccountParameters{RenewedServiceAccount: voter.Renewed()}), "only the roles")
	planned := admin.PlanToken()
	rotation := admin.RotateServiceAccountParameters{
		RenewedServiceAccount: s.one.Renewed(), TokenDigest: admin.TokenDigest(planned), Overlap: 60,
	}
	s.refused(s.m.MayRotate(ctx, rotation), "only its owner")

	s.roles()
	s.ended("its owner has left", s.first)
	p := admin.AdoptServiceAccountParameters{RenewedServiceAccount: s.one.Renewed()}
	if err := s.m.Adopt(ctx, nil, p); !errors.Is(err, quorum.ErrNotGranted) {
		t.Fatalf("without officers: %v", err)
	}
	if err := s.m.Adopt(ctx, grantOf(p.Act()), p); err != nil {
		t.Fatal(err)
	}
	second := s.renewOwn(s.first)
	s.works("adopted", s.first, second)
	if lost := must(s.m.Ownerless(ctx, must(s.m.List(ctx)))); len(lost) != 1 || !lost[voter.ID] {
		t.Errorf("ownerless: %v", lost)
	}
	who := must(s.m.ByToken(ctx, second))
	s.refused(s.approvals.Room(ctx, who.Proposer()), "cannot request approval")
	if !slices.Equal(who.Assignments, role(rbac.Decrypter)) {
		t.Errorf("roles: %v", who.Assignments)
	}

	_, _, err := s.m.RotateToken(ctx, s.dan, s.one.ID, admin.Rotation{})
	s.refused(err, "the officers decide")
	s.ended("before the vote", planned)
	must(s.m.Rotate(ctx, grantOf(rotation.Act()), rotation))
	s.works("after the vote", second, planned)
	s.refused(s.m.MayRotate(ctx, rotation), "not the digest of a new")
	s.wait(time.Minute)
	s.ended("after the overlap", s.first, second)
}
