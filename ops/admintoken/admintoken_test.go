package admintoken_test

import (
	"context"
	"crypto/sha256"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ops/admintoken"
	"chancery/test/kit/expect"
)

// site is a CA in memory, with its own clock.
type site struct {
	t        *testing.T
	settings map[string][]byte
	entries  []audit.Entry
	users    admin.History
	now      time.Time
	older    int // nodes
}

func (s *site) Setting(_ context.Context, name string) ([]byte, error) {
	value, ok := s.settings[name]
	if !ok {
		return nil, audit.ErrNotFound
	}
	return value, nil
}

func (s *site) Write(_ context.Context, rows ...audit.RowChange) error {
	for _, row := range rows {
		setting := row.(ca.PutSetting)
		if s.settings[setting.Name] != nil {
			return audit.ErrExists
		}
		s.settings[setting.Name] = setting.Value
	}
	return nil
}

func (s *site) Append(ctx context.Context, e audit.Entry, rows ...audit.RowChange) (audit.Appended, error) {
	s.entries = append(s.entries, e)
	return audit.Appended{}, s.Write(ctx, rows...)
}

func (s *site) OlderNodes(context.Context) (int, error) { return s.older, nil }

func withKey(name string, role rbac.Role) quorum.Officer {
	return quorum.Officer{Name: name, SPKI: []byte(name), Roles: []rbac.Assignment{{Role: role}}}
}

func withPasskey(name string, role rbac.Role) quorum.Officer {
	return quorum.Officer{Name: name, Passkeys: []quorum.Passkey{{}}, Roles: []rbac.Assignment{{Role: role}}}
}

var (
	carol = withKey("carol", rbac.CryptoOfficer)
	ada   = withKey("ada", rbac.Administrator)
)

// twoOfficersAnd returns a user list with a quorum of two.
func twoOfficersAnd(more ...quorum.Officer) quorum.UserList {
	officers := []quorum.Officer{withKey("alice", rbac.CryptoOfficer), withKey("bob", rbac.CryptoOfficer)}
	return quorum.UserList{Version: 1, Quorum: 2, Officers: append(officers, more...)}
}

func newSite(t *testing.T, users quorum.UserList) *site {
	s := &site{t: t, settings: map[string][]byte{}, users: admin.History{Base: users}, now: time.Unix(1800000000, 0)}
	expect.Outcome(t, "Create", s.Write(t.Context(), admintoken.Create(sha256.Sum256([]byte("secret")), 0, s.now)...), "")
	return s
}

// upgradedSite has only the token's hash, as earlier versions stored it.
func upgradedSite(t *testing.T, users quorum.UserList) *site {
	s := newSite(t, users)
	delete(s.settings, "admin-token-terms")
	return s
}

func (s *site) change(users quorum.UserList) {
	s.users.Changes = append(s.users.Changes, quorum.UserListChange{UserList: users})
}

// start returns the token as a node has it that has just started.
func (s *site) start() *admintoken.Token {
	s.t.Helper()
	token, err := admintoken.Open(s.t.Context(), admintoken.Config{
		Ledger: s, Settings: s, Nodes: s, Now: func() time.Time { return s.now },
		UserLists: func(context.Context) (admin.History, error) { return s.users, nil },
	}, len(s.users.Changes))
	if err != nil {
		s.t.Fatal(err)
	}
	return token
}

func stopped(t *testing.T, token *admintoken.Token) bool {
	t.Helper()
	is, err := token.Stopped(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return is
}

func TestWhichUsersStopANewToken(t *testing.T) {
	votingAdministrator := twoOfficersAnd()
	votingAdministrator.Officers[0].Roles = []rbac.Assignment{{Role: rbac.CryptoOfficer}, {Role: rbac.Administrator}}

	for name, c := range map[string]struct {
		users quorum.UserList
		want  bool
	}{
		"two officers":                         {twoOfficersAnd(), false},
		"three officers":                       {twoOfficersAnd(carol), false},
		"an administrator with a CLI key":      {twoOfficersAnd(ada), true},
		"an administrator with a passkey":      {twoOfficersAnd(withPasskey("ada", rbac.Administrator)), true},
		"a third officer with a passkey":       {twoOfficersAnd(withPasskey("carol", rbac.CryptoOfficer)), true},
		"an auditor with a passkey":            {twoOfficersAnd(withPasskey("eve", rbac.Auditor)), false},
		"an administrator whose vote is vital": {votingAdministrator, false},
	} {
		expect.Equal(t, "Stopped with "+name, stopped(t, newSite(t, c.users).start()), c.want)
	}
}

func TestRemovingTheAdministratorDoesNotReviveTheToken(t *testing.T) {
	s := newSite(t, twoOfficersAnd(carol))
	s.change(twoOfficersAnd(carol, ada))
	s.change(twoOfficersAnd(carol))
	expect.Equal(t, "Stopped", stopped(t, s.start()), true)
}

func TestExpiryOutlastsAClockThatIsSetBack(t *testing.T) {
	s := newSite(t, twoOfficersAnd(carol))
	s.now = s.now.Add(admintoken.Lifetime - time.Second)
	expect.Equal(t, "Stopped before the expiry", stopped(t, s.start()), false)

	s.now = s.now.Add(time.Second)
	expect.Equal(t, "Stopped at the expiry", stopped(t, s.start()), true)

	s.now = s.now.Add(-time.Hour)
	expect.Equal(t, "Stopped with an earlier clock", stopped(t, s.start()), true)
	expect.Equal(t, "entries", len(s.entries), 1)
}

func TestTokenStaysWhileNobodyElseCanMakeARequest(t *testing.T) {
	s := newSite(t, twoOfficersAnd())
	token := s.start()
	s.now = s.now.AddDate(1, 0, 0)

	expect.Error(t, "Revoke", token.Revoke(t.Context(), admin.Principal{Kind: admin.ByAdminToken}, "leaked"), "first add an administrator")
	expect.Equal(t, "Stopped", stopped(t, token), false)

	s.change(twoOfficersAnd(carol))
	expect.Equal(t, "Stopped with a third officer", stopped(t, token), true)
}

func TestRevocationHoldsOnEveryNode(t *testing.T) {
	users := twoOfficersAnd(carol)
	s := newSite(t, users)
	here, there := s.start(), s.start()
	officer := admin.PrincipalOf(users, carol)

	auditor := admin.PrincipalOf(users, withKey("eve", rbac.Auditor))
	expect.Error(t, "Revoke by an auditor", here.Revoke(t.Context(), auditor, "leaked"), "lacks the permission")

	s.older = 1
	expect.Error(t, "Revoke beside an older node", here.Revoke(t.Context(), officer, "leaked"), "an older version")
	expect.Equal(t, "Stopped before the revocation", stopped(t, there), false)

	s.older = 0
	expect.Outcome(t, "Revoke", here.Revoke(t.Context(), officer, "leaked"), "")
	expect.Equal(t, "Stopped on another node", stopped(t, there), true)
	expect.Outcome(t, "Revoke again", there.Revoke(t.Context(), officer, "leaked"), "")
}

func TestUpgradedTokenGetsOneAnnouncedPeriod(t *testing.T) {
	s := upgradedSite(t, twoOfficersAnd(ada))
	expect.Equal(t, "Stopped at the first start", stopped(t, s.start()), false)

	s.now = s.now.Add(admintoken.UpgradePeriod - time.Second)
	expect.Equal(t, "Stopped after a restart", stopped(t, s.start()), false)

	s.now = s.now.Add(time.Second)
	expect.Equal(t, "Stopped after the period", stopped(t, s.start()), true)
}

func TestUpgradeRevivesNoToken(t *testing.T) {
	users := twoOfficersAnd()
	users.Officers[0].Passkeys = []quorum.Passkey{{}}
	expect.Equal(t, "Stopped", stopped(t, upgradedSite(t, users).start()), true)
}

func TestMatches(t *testing.T) {
	token := newSite(t, twoOfficersAnd()).start()
	expect.Equal(t, "Matches(the token)", token.Matches("secret"), true)
	expect.Equal(t, "Matches(another text)", token.Matches("secrets"), false)
}

func (s *site) UserLists(context.Context) (admin.History, error) { return s.users, nil }

func (s *site) LiveServiceAccounts(context.Context, time.Time) ([]admin.ServiceAccount, error) {
	return []admin.ServiceAccount{
		{Name: "shop", Owner: quorum.AdminToken},
		{Name: "transferred", Owner: quorum.AdminToken, Adopted: s.now},
		{Name: "personal", Owner: "officer:alice"},
	}, nil
}

func TestRestoreRevivesNoAccountOfAStoppedToken(t *testing.T) {
	inManifest := func(s *site) (names []string) {
		accounts, err := admintoken.ManifestAccounts{All: s, Settings: s, Users: s}.LiveServiceAccounts(t.Context(), s.now)
		expect.Outcome(t, "LiveServiceAccounts", err, "")
		for _, one := range accounts {
			names = append(names, one.Name)
		}
		return names
	}

	s := newSite(t, twoOfficersAnd(carol))
	expect.Equal(t, "while the token works", inManifest(s), []string{"shop", "transferred", "personal"})
	expect.Outcome(t, "Revoke", s.start().Revoke(t.Context(), admin.Principal{Kind: admin.ByAdminToken}, "leaked"), "")
	expect.Equal(t, "after its revocation", inManifest(s), []string{"transferred", "personal"})

	s = newSite(t, twoOfficersAnd(carol, ada))
	expect.Equal(t, "with an administrator, who stops a new token too", inManifest(s), []string{"shop", "transferred", "personal"})
	s.change(twoOfficersAnd(carol))
	expect.Equal(t, "after the administrator has left", inManifest(s), []string{"transferred", "personal"})
}
