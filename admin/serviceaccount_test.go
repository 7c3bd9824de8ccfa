package admin_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/test/kit/expect"
)

// serviceAccounts is where machines of a room get access. Its officers are ada and bob by their
// CLI keys, and dan, by a passkey, with the roles.
func (r *room) serviceAccounts(roles ...rbac.Assignment) *admin.ServiceAccounts {
	r.t.Helper()

	dan := newAuthenticator(p256())
	err := r.change(func(n *quorum.UserList) {
		n.RPID, n.Origins = rpID, []string{origin}
		n.Officers = append(n.Officers, quorum.Officer{Name: "dan", Passkeys: []quorum.Passkey{dan.Passkey}, Roles: roles})
	})
	if err != nil {
		r.t.Fatal(err)
	}

	return &admin.ServiceAccounts{
		Ledger: r.ledger, Storage: r.db.ServiceAccounts(), Approvals: r.approvals, Now: func() time.Time {
			return time.Unix(r.now.Load(), 0)
		},
	}
}

// roles gives dan other roles; none: dan leaves.
func (r *room) roles(roles ...rbac.Assignment) {
	r.t.Helper()
	err := r.change(func(n *quorum.UserList) {
		i := slices.IndexFunc(n.Officers, func(o quorum.Officer) bool { return o.Name == "dan" })
		if n.Officers[i].Roles = roles; len(roles) == 0 {
			n.Officers = slices.Delete(n.Officers, i, i+1)
		}
	})
	if err != nil {
		r.t.Fatal(err)
	}
}

func role(rs ...rbac.Role) (out []rbac.Assignment) {
	for _, one := range rs {
		out = append(out, rbac.Assignment{Role: one})
	}
	return out
}

func officer(name string, roles []rbac.Assignment) admin.Principal {
	return admin.Principal{Kind: admin.ByOfficer, Name: name, Assignments: roles}
}

// A machine has access from its creation until it ends, and both events are in the ledger.
func TestServiceAccount(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()

	ctx, adm := t.Context(), role(rbac.Administrator)
	m := r.serviceAccounts(adm...)
	before := r.leaves(audit.OpServiceAccount)
	only := []rbac.Assignment{{Role: rbac.Signer, Key: "release"}}
	token, one, err := m.NewToken(ctx, officer("dan", adm), "build.ci-1", only, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if prefix := "chy_" + one.ID + "_"; len(token) != len("chy_")+16+1+64 || !strings.HasPrefix(token, prefix) {
		t.Errorf("the token is %s, want %s and 64 characters, with an ID of 16", token, prefix)
	}
	expect.Equal(t, "the owner", one.Owner, "officer:dan")
	expect.Equal(t, "the lifetime", one.Expires.Sub(one.Created), time.Hour)

	p, err := m.ByToken(ctx, token)
	if err != nil {
		t.Fatalf("ByToken: %v", err)
	}
	expect.Equal(t, "the kind of principal", p.Kind, admin.ByServiceAccount)
	expect.Equal(t, "the requester", p.Requester(), "machine:build.ci-1/officer:dan")
	expect.Equal(t, "the roles", p.Assignments, only)

	// Of the secret, only its digest is kept.
	kept := must(r.db.ServiceAccounts().ServiceAccount(ctx, one.ID))
	_, secret, _ := strings.Cut(strings.TrimPrefix(token, "chy_"), "_")
	expect.Equal(t, "the stored digest of the secret", kept.Secret, sha256.Sum256([]byte(secret)))
	if strings.Contains(fmt.Sprintf("%+v", kept), secret) {
		t.Errorf("the stored machine contains its secret: %+v", kept)
	}

	// A use is noted at most once a minute.
	at := time.Unix(r.now.Load(), 0).UTC()
	if !kept.LastUsed.Equal(at) {
		t.Errorf("last used %s, want %s", kept.LastUsed, at)
	}

	for _, c := range []struct {
		after int64
		want  time.Time
	}{{59, at}, {1, at.Add(time.Minute)}, {30, at.Add(time.Minute)}} {
		r.now.Add(c.after)
		if _, err := m.ByToken(ctx, token); err != nil {
			t.Fatal(err)
		}
		if got := must(r.db.ServiceAccounts().ServiceAccount(ctx, one.ID)).LastUsed; !got.Equal(c.want) {
			t.Errorf("last used %s, want %s", got, c.want)
		}
	}

	if err := m.Revoke(ctx, officer("dan", adm), one.ID, "test"); err != nil {
		t.Fatal(err)
	}
	if _, err := m.ByToken(ctx, token); !errors.Is(err, admin.ErrUnknownServiceAccount) {
		t.Errorf("ATTACK WORKED: revoked: %v", err)
	}

	if err := m.Revoke(ctx, officer("dan", adm), one.ID, "test"); !refused(err, refusal.Closed, "already revoked") {
		t.Errorf("revoked twice: %v", err)
	}
	if err := m.Revoke(ctx, officer("dan", adm), "0123456789abcdef", "test"); !refused(err, refusal.NoSuchItem, "no service account") {
		t.Errorf("one that is not there: %v", err)
	}
	if n := r.leaves(audit.OpServiceAccount) - before; n != 2 {
		t.Errorf("%d entries, want one for its access and one for its end", n)
	}

	// It expires to the second.
	token, one, err = m.NewToken(ctx, officer("dan", adm), "build.ci-1", only, time.Minute)
	if err != nil {
		t.Fatal(err)
	}

	r.now.Add(59)
	if _, err := m.ByToken(ctx, token); err != nil {
		t.Error(err)
	}

	r.now.Add(1)
	if _, err := m.ByToken(ctx, token); !errors.Is(err, admin.ErrUnknownServiceAccount) {
		t.Errorf("ATTACK WORKED: expired at %s: %v", one.Expires, err)
	}
	r.verify()
}

// No other text is a token, and nothing reveals what was wrong with it.
func TestAttack_WEB_06_Tokens(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	ctx, adm := t.Context(), role(rbac.Administrator)
	m := r.serviceAccounts(adm...)
	token, one, err := m.NewToken(ctx, officer("dan", adm), "one", role(rbac.Signer), time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	other, _, err := m.NewToken(ctx, officer("dan", adm), "two", role(rbac.Auditor), time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	spki := sha256.Sum256([]byte("k"))
	cert, err := m.AddCertificate(ctx, officer("dan", adm), "three", [32]byte{1}, spki, role(rbac.Auditor), time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	secret := token[len(token)-64:]
	for name, text := range map[string]string{
		"empty": "", "prefix": "chy_", "id alone": "chy_" + one.ID, "no secret": "chy_" + one.ID + "_",
		"secret of another": "chy_" + one.ID + "_" + other[len(other)-64:],
		"unknown id":        "chy_0123456789abcdef_" + secret, "zeros": "chy_" + one.ID + "_" + strings.Repeat("0", 64),
		"one digit less": token[:len(token)-1], "one more": token + "0",
		"large letters": "chy_" + one.ID + "_" + strings.ToUpper(secret), "no prefix": strings.TrimPrefix(token, "chy_"),
		"twice": token + token, "space": " " + token, "line end": token + "\n",
		"digest of the secret": "chy_" + one.ID + "_" + fmt.Sprintf("%x", one.Secret), "wildcard": "chy_%%%%%%%%%%%%%%%%_" + secret,
		"SQL":                      "chy_' OR 1=1 OR id='_" + secret,
		"a certificate as a token": "chy_" + cert.ID + "_" + fmt.Sprintf("%x", spki),
	} {
		if p, err := m.ByToken(ctx, text); !errors.Is(err, admin.ErrUnknownServiceAccount) || err != admin.ErrUnknownServiceAccount ||
			p.Kind != "" ||
			len(p.Assignments) > 0 {
			t.Errorf("ATTACK WORKED: %s: %+v %v", name, p, err)
		}
	}

	if _, err := m.ByToken(ctx, token); err != nil {
		t.Errorf("the right one: %v", err)
	}
}

// A client certificate is known by its issuer's key and its own, by both.
func TestServiceAccountCertificate(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	ctx, adm := t.Context(), role(rbac.Administrator)
	m := r.serviceAccounts(adm...)
	issuer, spki := [32]byte{1}, [32]byte{2}
	one, err := m.AddCertificate(ctx, officer("dan", adm), "robot", issuer, spki, role(rbac.Auditor), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the name that ByCertificate finds", must(m.ByCertificate(ctx, issuer, spki)).Name, "robot")

	tok, _, err := m.NewToken(ctx, officer("dan", adm), "token", role(rbac.Auditor), time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string][2][32]byte{
		"another issuer": {{3}, spki}, "another key": {issuer, {3}}, "the other way round": {spki, issuer},
		"no issuer": {{}, spki}, "nothing": {},
		"a token's secret": {{}, sha256.Sum256([]byte(tok[len(tok)-64:]))},
	} {
		if _, err := m.ByCertificate(ctx, c[0], c[1]); !errors.Is(err, admin.ErrUnknownServiceAccount) {
			t.Errorf("ATTACK WORKED: %s: %v", name, err)
		}
	}

	if _, err := m.AddCertificate(ctx, officer("dan", adm), "second", issuer, spki, role(rbac.Signer), time.Hour); !refused(err,
		refusal.Closed, "revoke that first") {
		t.Errorf("one certificate, two machines: %v", err)
	}
	if err := m.Revoke(ctx, officer("dan", adm), one.ID, "renewed"); err != nil {
		t.Fatal(err)
	}

	if _, err := m.ByCertificate(ctx, issuer, spki); !errors.Is(err, admin.ErrUnknownServiceAccount) {
		t.Errorf("ATTACK WORKED: revoked: %v", err)
	}
	if _, err := m.AddCertificate(ctx, officer("dan", adm), "second", issuer, spki, role(rbac.Signer), time.Hour); err != nil {
		t.Error(err)
	}
}

// Nobody makes a machine that can do more than they could give.
func TestAttack_WEB_07_ServiceAccounts(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	ctx := t.Context()
	m := r.serviceAccounts(role(rbac.Administrator)...)
	both := role(rbac.Administrator, rbac.CryptoOfficer)
	limited := []rbac.Assignment{{Role: rbac.Administrator, Key: "release"}}
	refusedFor := func(name string, by admin.Principal, roles []rbac.Assignment, code refusal.Code) {
		t.Helper()
		token, _, err := m.NewToken(ctx, by, "robot", roles, time.Hour)
		if !refused(err, code, "") {
			t.Errorf("ATTACK WORKED: %s: %v", name, err)
		}
		if _, err := m.ByToken(ctx, token); !errors.Is(err, admin.ErrUnknownServiceAccount) {
			t.Errorf("ATTACK WORKED: %s: what was refused gives access", name)
		}
	}
	for _, by := range []admin.Principal{
		{}, officer("cyd", role(rbac.RegistrationOfficer)), officer("eve", role(rbac.Auditor)), officer("fay", limited),
		{Kind: admin.ByServiceAccount, Name: "robot", Owner: "officer:dan", Assignments: both},
		{Kind: admin.ByOIDC, Name: "gil", Assignments: both},
	} {
		for _, want := range rbac.Roles {
			refusedFor(by.Requester()+" gives "+string(want), by, role(want), refusal.NotAllowed)
		}
	}
	// A crypto officer makes machines of that kind, to vote at the command line, and no others.
	bob := officer("bob", role(rbac.CryptoOfficer))
	for _, want := range []rbac.Role{rbac.Administrator, rbac.RegistrationOfficer, rbac.Signer} {
		refusedFor("a crypto officer gives "+string(want), bob, role(want), refusal.NotAllowed)
	}
	_, own, err := m.NewToken(ctx, bob, "bobs", role(rbac.CryptoOfficer), time.Hour)
	if err != nil {
		t.Error(err)
	}
	if err := m.Revoke(ctx, officer("fay", role(rbac.CryptoOfficer)), own.ID, "x"); !refused(err, refusal.NotAllowed,
		"belongs to officer:bob") {
		t.Errorf("ATTACK WORKED: a crypto officer revokes another's machine: %v", err)
	}
	if err := m.Revoke(ctx, bob, own.ID, "x"); err != nil {
		t.Error(err)
	}
	dan := officer("dan", role(rbac.Administrator))
	refusedFor("an administrator makes a crypto officer", dan, role(rbac.CryptoOfficer), refusal.NotAllowed)
	refusedFor("besides others", dan, role(rbac.Signer, rbac.CryptoOfficer), refusal.NotAllowed)
	refusedFor("one with a limit", dan, []rbac.Assignment{{Role: rbac.CryptoOfficer, Key: "release"}}, refusal.NotAllowed)
	refusedFor("an auditor with another role", dan, role(rbac.Auditor, rbac.Signer), refusal.BadProposal)
	refusedFor("no role", dan, nil, refusal.BadProposal)
	refusedFor("a role that there is not", dan, role("root"), refusal.BadProposal)
	refusedFor("twice the same", dan, role(rbac.Signer, rbac.Signer), refusal.BadProposal)
	refusedFor("a limit that means nothing", dan, []rbac.Assignment{{Role: rbac.Signer, Issuer: "issuing"}}, refusal.BadProposal)

	for name, lifetime := range map[string]time.Duration{
		"none": 0, "less": -time.Hour, "a second": time.Second, "for ever": 1 << 62, "two years": 2 * 365 * 24 * time.Hour,
	} {
		if _, _, err := m.NewToken(ctx, dan, "robot", role(rbac.Signer), lifetime); !refused(err, refusal.BadProposal, "must last") {
			t.Errorf("lifetime %s: %v", name, err)
		}
	}
	for _, name := range []string{"", "Robot", "a b", "../x", "röbot", "-x", "x/officer:dan", "x\ny", strings.Repeat("x", 64)} {
		if _, _, err := m.NewToken(ctx, dan, name, role(rbac.Signer), time.Hour); !refused(err, refusal.BadProposal, "name") {
			t.Errorf("name %q: %v", name, err)
		}
	}
	if _, _, err := m.NewToken(ctx, dan, "robot", role(rbac.Signer, rbac.RegistrationOfficer), time.Hour); err != nil {
		t.Error(err)
	}
	if _, _, err := m.NewToken(ctx, dan, "robot", role(rbac.Signer), time.Hour); !refused(err, refusal.Closed, "already has access") {
		t.Errorf("the same name: %v", err)
	}
	for _, reason := range []string{"", "x\ny", strings.Repeat("x", 257)} {
		if err := m.Revoke(ctx, dan, must(m.List(ctx))[0].ID, reason); !refused(err, refusal.BadProposal, "give a reason") {
			t.Errorf("reason %q: %v", reason, err)
		}
	}
}

// A machine can do no more than its owner may still give, at once, and nothing when its
// owner has left.
func TestAttack_WEB_06_ServiceAccountOfWhoLeft(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()

	ctx := t.Context()
	both := role(rbac.Administrator, rbac.CryptoOfficer)
	m := r.serviceAccounts(both...)
	dan := officer("dan", both)
	token, _, err := m.NewToken(ctx, dan, "robot", role(rbac.CryptoOfficer, rbac.Signer), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.AddCertificate(ctx, dan, "vault", [32]byte{1}, [32]byte{2}, role(rbac.CryptoOfficer), time.Hour); err != nil {
		t.Fatal(err)
	}

	for _, step := range []struct {
		name   string
		owner  []rbac.Assignment
		has    []rbac.Role
		certIn bool
	}{
		{"as it was made", both, []rbac.Role{rbac.CryptoOfficer, rbac.Signer}, true},
		{"its owner is no crypto officer any more", role(rbac.Administrator), []rbac.Role{rbac.Signer}, false},
		{"is one again", both, []rbac.Role{rbac.CryptoOfficer, rbac.Signer}, true},
		{"is no administrator any more", role(rbac.CryptoOfficer), []rbac.Role{rbac.CryptoOfficer}, true},
		{"is an auditor now", role(rbac.Auditor), nil, false},
		{"has left", nil, nil, false},
	} {
		if step.name != "as it was made" {
			r.roles(step.owner...)
		}

		p, err := m.ByToken(ctx, token)
		var has []rbac.Role
		for _, a := range p.Assignments {
			has = append(has, a.Role)
		}
		if !slices.Equal(has, step.has) || (len(step.has) == 0) != errors.Is(err, admin.ErrUnknownServiceAccount) {
			t.Errorf("ATTACK WORKED: its owner %s: it has %v, %v", step.name, has, err)
		}

		want := admin.ErrUnknownServiceAccount
		if step.certIn {
			want = nil
		}
		_, err = m.ByCertificate(ctx, [32]byte{1}, [32]byte{2})
		expect.ErrorIs(t, "ByCertificate, "+step.name, err, want)
	}
}

// Machines that the admin token created end with it.
func TestServiceAccountOfTheAdminToken(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	ctx := t.Context()
	m := r.serviceAccounts(role(rbac.Administrator)...)
	token, one, err := m.NewToken(ctx, admin.Principal{Kind: admin.ByAdminToken}, "robot", role(rbac.CryptoOfficer), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if one.Owner != quorum.AdminToken {
		t.Errorf("owner %q", one.Owner)
	}

	if _, err := m.ByToken(ctx, token); err != nil {
		t.Error(err)
	}
	if ids, err := m.Ownerless(ctx, []admin.ServiceAccount{one}); err != nil || len(ids) > 0 {
		t.Errorf("Ownerless = %v, %v; want none", ids, err)
	}

	m.TokenOver = func(context.Context) (bool, error) { return true, nil }
	if _, err := m.ByToken(ctx, token); !errors.Is(err, admin.ErrUnknownServiceAccount) {
		t.Errorf("ATTACK WORKED: %v", err)
	}
	if ids, err := m.Ownerless(ctx, []admin.ServiceAccount{one}); err != nil || !ids[one.ID] {
		t.Errorf("Ownerless = %v, %v; want %s", ids, err, one.ID)
	}
}

// many is a storage of very many machines.
type many struct {
	admin.ServiceAccountStorage
	ended, live int
}

func (m many) ServiceAccounts(context.Context, int) ([]admin.ServiceAccount, error) {
	return slices.Repeat([]admin.ServiceAccount{{Name: "old", Revoked: time.Unix(1, 0)}}, m.ended+m.live), nil
}

func (m many) LiveServiceAccounts(ctx context.Context, at time.Time) ([]admin.ServiceAccount, error) {
	live, err := m.ServiceAccountStorage.LiveServiceAccounts(ctx, at)
	return append(live, slices.Repeat([]admin.ServiceAccount{{Name: "other"}}, m.live)...), err
}

// Machines that have ended do not count against the limit, however many there were.
func TestManyServiceAccounts(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	ctx, adm := t.Context(), role(rbac.Administrator)
	m := r.serviceAccounts(adm...)
	m.Storage = many{ServiceAccountStorage: r.db.ServiceAccounts(), ended: 5000}
	_, one, err := m.NewToken(ctx, officer("dan", adm), "build", role(rbac.Signer), time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	m.Storage = many{ServiceAccountStorage: r.db.ServiceAccounts(), live: 1000}
	if _, _, err := m.NewToken(ctx, officer("dan", adm), "more", role(rbac.Signer), time.Hour); !refused(err,
		refusal.Closed, "revoke some") {
		t.Errorf("of 1000 that live: %v", err)
	}

	// Nor do they block their name.
	m.Storage = r.db.ServiceAccounts()
	r.now.Store(one.Expires.Unix())
	if _, two, err := m.NewToken(ctx, officer("dan", adm), "build", role(rbac.Signer), time.Hour); err != nil ||
		len(must(r.db.ServiceAccounts().LiveServiceAccounts(ctx, time.Unix(r.now.Load(), 0)))) != 1 || two.ID == one.ID {
		t.Errorf("the name of one that has expired: %v", err)
	}
}

// Of many who ask at the same time for one name, or with one certificate, one gets it.
func TestServiceAccountsAtOnce(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	ctx, adm := t.Context(), role(rbac.Administrator)
	m := r.serviceAccounts(adm...)
	for name, ask := range map[string]func(i int) error{
		"name": func(int) error {
			_, _, err := m.NewToken(ctx, officer("dan", adm), "build", role(rbac.Signer), time.Hour)
			return err
		},
		"certificate": func(i int) error {
			_, err := m.AddCertificate(ctx, officer("dan", adm), fmt.Sprint("robot-", i), [32]byte{1}, [32]byte{2},
				role(rbac.Auditor), time.Hour)
			return err
		},
	} {
		before := r.leaves(audit.OpServiceAccount)
		errs := make(chan error)
		for i := range 16 {
			go func() { errs <- ask(i) }()
		}

		made := 0
		for range 16 {
			switch err := <-errs; {
			case err == nil:
				made++
			case !refused(err, refusal.Closed, "revoke that first"):
				t.Errorf("the same %s at once: got %v, want success or the refusal to revoke the other first", name, err)
			}
		}

		if n := r.leaves(audit.OpServiceAccount) - before; made != 1 || n != 1 {
			t.Errorf("ATTACK WORKED: one %s: %d machines, %d entries", name, made, n)
		}
	}

	r.verify()
}

// A restore may know a token only by its digest, which must not authenticate anything.
func TestRestoredServiceAccountLearnsItsSecret(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	ctx, m := t.Context(), r.serviceAccounts(role(rbac.Administrator)...)
	id, secret := strings.Repeat("1", 16), strings.Repeat("2", 64)
	token, now := "chy_"+id+"_"+secret, time.Unix(r.now.Load(), 0)
	one := admin.ServiceAccount{
		ID: id, Name: "app", Kind: admin.ServiceAccountToken, Secret: [32]byte{9}, Roles: role(rbac.Signer), Owner: "officer:dan",
		Verifier: admin.ServiceAccount{ID: id, Secret: sha256.Sum256([]byte(secret))}.Subject(), Created: now, Expires: now.Add(time.Hour),
	}
	must(r.ledger.Append(ctx, one.RestoredFrom("old"), admin.PutServiceAccount{ServiceAccount: one}))

	byMAC := func() error {
		_, err := m.ByMACKey(ctx, func(key []byte) bool { return slices.Equal(key, must(admin.MACKey(token))) })
		return err
	}
	for _, wrong := range []string{strings.Repeat("3", 64), fmt.Sprintf("%x", one.Verifier)} {
		_, err := m.ByToken(ctx, "chy_"+id+"_"+wrong)
		expect.ErrorIs(t, "ByToken with the secret "+wrong, err, admin.ErrUnknownServiceAccount)
		expect.ErrorIs(t, "ByMACKey after the secret "+wrong, byMAC(), admin.ErrUnknownServiceAccount)
	}

	if _, err := m.ByToken(ctx, token); err != nil {
		t.Fatalf("ByToken with the right secret: %v", err)
	}
	if err := byMAC(); err != nil {
		t.Errorf("ByMACKey once the secret is known: %v", err)
	}
}
