package admin_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

const (
	rpID   = "ca.example"
	origin = "https://ca.example"
)

// authenticator is a passkey in software.
type authenticator struct {
	key crypto.Signer
	quorum.Passkey
}

func newAuthenticator(key crypto.Signer) authenticator {
	id := make([]byte, 16)
	rand.Read(id)
	return authenticator{key, quorum.Passkey{ID: id, SPKI: must(x509.MarshalPKIXPublicKey(key.Public())), Label: "phone"}}
}

func p256() crypto.Signer { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

// client is what a browser says about an assertion.
type client struct {
	Type        string `json:"type"`
	Challenge   string `json:"challenge"`
	Origin      string `json:"origin"`
	CrossOrigin bool   `json:"crossOrigin"`
}

// assert signs a challenge; edit may change what is said before it is signed.
func (a authenticator) assert(challenge [32]byte, edit func(c *client, data []byte)) quorum.Assertion {
	c := client{Type: "webauthn.get", Challenge: base64.RawURLEncoding.EncodeToString(challenge[:]), Origin: origin}
	rp := sha256.Sum256([]byte(rpID))
	data := append(rp[:], 0x05, 0, 0, 0, 1)
	if edit != nil {
		edit(&c, data)
	}
	out := quorum.Assertion{AuthenticatorData: data, ClientDataJSON: must(json.Marshal(c))}
	out.Signature = a.sign(out)
	return out
}

func (a authenticator) sign(of quorum.Assertion) []byte {
	sum := sha256.Sum256(of.ClientDataJSON)
	message := append(slices.Clone(of.AuthenticatorData), sum[:]...)
	opts := crypto.SignerOpts(crypto.SHA256)
	if _, ok := a.key.(ed25519.PrivateKey); ok {
		return must(a.key.Sign(rand.Reader, message, crypto.Hash(0)))
	}
	digest := sha256.Sum256(message)
	return must(a.key.Sign(rand.Reader, digest[:], opts))
}

func (a authenticator) vote(d quorum.Decision, proposal []byte) []byte {
	return a.assert(quorum.ApprovalDigest(d, proposal), nil).Encode()
}

// Threat (HSMs and officers): Passkey assertion from elsewhere. Defence: origin, user verification and challenge checked.
func TestAssertion(t *testing.T) {
	challenge := sha256.Sum256([]byte("x"))
	_, ed, _ := ed25519.GenerateKey(rand.Reader)
	for name, key := range map[string]crypto.Signer{"ES256": p256(), "EdDSA": ed, "RS256": must(rsa.GenerateKey(rand.Reader, 2048))} {
		a := newAuthenticator(key)
		if err := a.Passkey.Check(); err != nil {
			t.Errorf("checking a passkey of %s: %v", name, err)
		}

		back, err := quorum.DecodeAssertion(a.assert(challenge, nil).Encode())
		if err == nil {
			err = back.Verify(a.SPKI, rpID, []string{origin}, challenge)
		}
		if err != nil {
			t.Errorf("verifying an assertion of %s: %v", name, err)
		}
	}

	a, other := newAuthenticator(p256()), newAuthenticator(p256())
	for name, c := range map[string]struct {
		make func() quorum.Assertion
		says string
	}{
		"another challenge": {func() quorum.Assertion { return a.assert(sha256.Sum256([]byte("y")), nil) }, "different challenge"},
		"another origin": {func() quorum.Assertion {
			return a.assert(challenge, func(c *client, _ []byte) { c.Origin = "https://evil.example" })
		}, "origin"},
		"framed by others": {func() quorum.Assertion {
			return a.assert(challenge, func(c *client, _ []byte) { c.CrossOrigin = true })
		}, "origin"},
		"a new credential": {func() quorum.Assertion {
			return a.assert(challenge, func(c *client, _ []byte) { c.Type = "webauthn.create" })
		}, "of type"},
		"another RP": {func() quorum.Assertion {
			return a.assert(challenge, func(_ *client, d []byte) { d[0] ^= 1 })
		}, "relying party other than"},
		"user not verified": {func() quorum.Assertion {
			return a.assert(challenge, func(_ *client, d []byte) { d[32] = 1 })
		}, "verify its user"},
		"user not there": {func() quorum.Assertion {
			return a.assert(challenge, func(_ *client, d []byte) { d[32] = 4 })
		}, "verify its user"},
		"another key": {func() quorum.Assertion {
			x := a.assert(challenge, nil)
			x.Signature = other.sign(x)
			return x
		}, "does not verify"},
		"short data": {func() quorum.Assertion {
			x := a.assert(challenge, nil)
			x.AuthenticatorData = x.AuthenticatorData[:36]
			return x
		}, "relying party other than"},
		"a member twice": {func() quorum.Assertion {
			x := a.assert(challenge, nil)
			x.ClientDataJSON = fmt.Appendf(nil, `{"type":"x",%s`, x.ClientDataJSON[1:])
			x.Signature = a.sign(x)
			return x
		}, "not valid JSON"},
		"no JSON": {func() quorum.Assertion { x := a.assert(challenge, nil); x.ClientDataJSON = []byte("{"); return x }, "not valid JSON"},
	} {
		t.Run(name, func(t *testing.T) {
			expect.Error(t, "Verify", c.make().Verify(a.SPKI, rpID, []string{origin}, challenge), c.says)
		})
	}
}

func FuzzDecodeAssertion(f *testing.F) {
	f.Add(quorum.Assertion{AuthenticatorData: make([]byte, 37), ClientDataJSON: []byte(`{}`), Signature: []byte{1}}.Encode())
	f.Add([]byte{})

	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := quorum.DecodeAssertion(b)
		if err != nil {
			return
		}
		if !slices.Equal(a.Encode(), b) {
			t.Errorf("%x has two encodings", b)
		}
		if a.Verify([]byte{1}, rpID, []string{origin}, [32]byte{}) == nil {
			t.Error("it verifies without a key")
		}
	})
}

// enrolments of a room.
func (r *room) enrolments() *admin.Enrolments {
	return &admin.Enrolments{
		Ledger: r.ledger, Storage: r.db.Users(), Approvals: r.approvals, RPID: rpID, Origins: []string{origin},
		Now: func() time.Time { return time.Unix(r.now.Load(), 0) },
	}
}

// change carries a change of the roster out, approved by officers 0 and 1 with CLI keys.
func (r *room) change(edit func(*quorum.UserList)) error {
	r.t.Helper()

	now := must(r.approvals.UserLists(r.t.Context())).Current()
	next := now.Successor()
	edit(&next)
	a, err := r.approvals.Propose(r.t.Context(), admin.Ask{
		Action: quorum.ChangeUserList, Parameters: must(admin.ChangeParameters(now, next)),
	})
	if err != nil {
		return err
	}

	for i := range 2 {
		if err := r.approve(i, a.ID, a.Proposal); err != nil {
			return err
		}
	}

	r.wait(a.ID, admin.Done)
	return nil
}

func (r *room) ballot(id string, o string, a authenticator, proposal []byte) error {
	_, err := r.approvals.Vote(r.t.Context(), id,
		admin.Ballot{Officer: o, Passkey: a.ID, Decision: quorum.Approve, Signature: a.vote(quorum.Approve, proposal)})
	return err
}

// A link collects passkeys, the officers put them on the roster, and from then on they vote.
func TestEnrolment(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.run()
	e, ctx := r.enrolments(), t.Context()
	old := r.propose("old")
	if err := r.approve(2, old.ID, old.Proposal); err != nil {
		t.Fatal(err)
	}
	secret, en, err := e.Open(ctx, "dan", []rbac.Assignment{{Role: rbac.CryptoOfficer}, {Role: rbac.Administrator}}, quorum.AdminToken, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.Find(ctx, strings.Repeat("0", 64)); !refused(err, refusal.NoSuchItem, "was used") {
		t.Errorf("a guessed link: %v", err)
	}
	if _, _, err := e.Finish(ctx, secret, 0); !refused(err, refusal.BadProposal, "no passkey") {
		t.Errorf("an empty enrolment: %v", err)
	}
	one, two := newAuthenticator(p256()), newAuthenticator(p256())
	for _, a := range []authenticator{one, two} {
		if en, err = e.AddPasskey(ctx, secret, a.Passkey); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := e.AddPasskey(ctx, secret, one.Passkey); !refused(err, refusal.Closed, "already registered") {
		t.Errorf("a passkey twice: %v", err)
	}
	en, a, err := e.Finish(ctx, secret, 2)
	if err != nil {
		t.Fatalf("Finish: %v", err)
	}
	if a == nil {
		t.Fatal("Finish made no request")
	}
	expect.Equal(t, "the number of passkeys of the enrolment", len(en.Passkeys), 2)
	if _, err := e.Find(ctx, secret); !refused(err, refusal.NoSuchItem, "was used") {
		t.Errorf("a used link: %v", err)
	}
	for i := range 2 {
		if err := r.approve(i, a.ID, a.Proposal); err != nil {
			t.Fatal(err)
		}
	}
	r.wait(a.ID, admin.Done)
	h := must(r.approvals.UserLists(ctx))
	now := h.Current()
	dan, _ := now.Officer("dan")
	expect.Equal(t, "the roster's version", now.Version, 1)
	expect.Equal(t, "the number of dan's passkeys", len(dan.Passkeys), 2)
	expect.Equal(t, "the relying party", now.RPID, rpID)
	expect.Equal(t, "Enrolled", now.Enrolled(), true)
	if err := h.Check(ctx, r.ledger.Leaf); err != nil {
		t.Error(err)
	}
	r.wait(old.ID, admin.Pending)

	r.userList = now // what the executor of the test checks against
	// A passkey and a CLI key decide together; one officer has one vote, with either passkey.
	k := r.propose("k1")
	if err := r.ballot(k.ID, "dan", one, k.Proposal); err != nil {
		t.Fatal(err)
	}
	if err := r.ballot(k.ID, "dan", two, k.Proposal); !refused(err, refusal.VoteRefused, "has already voted") {
		t.Errorf("a second vote by the other passkey: %v", err)
	}
	if err := r.ballot(k.ID, "ada", two, k.Proposal); !refused(err, refusal.VoteRefused, "does not belong to officer ada") {
		t.Errorf("a vote in another's name: %v", err)
	}
	if err := r.approve(0, k.ID, k.Proposal); err != nil {
		t.Fatal(err)
	}
	r.wait(k.ID, admin.Done)

	// A restart knows it, and a database that lost it does not start.
	r.close()
	r.open()
	h = must(r.db.Users().UserLists(ctx))
	if err := h.Check(ctx, r.ledger.Leaf); err != nil || h.Current().Digest() != now.Digest() {
		t.Errorf("after a restart: %v", err)
	}
}

// meddling runs something after each read of an enrolment.
type meddling struct {
	admin.EnrolmentStorage
	then func()
}

func (m *meddling) Enrolment(ctx context.Context, hash [32]byte) (admin.Enrolment, error) {
	en, err := m.EnrolmentStorage.Enrolment(ctx, hash)
	if then := m.then; then != nil {
		m.then = nil
		then()
	}
	return en, err
}

// Someone else who has the link adds a passkey before it is closed, or while it is: then it is not closed, and no passkey
// comes along that the entry of the ledger does not name.
func TestAttack_WEB_09_PasskeyOfAnother(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.run()
	e, ctx := r.enrolments(), t.Context()
	m := &meddling{EnrolmentStorage: r.db.Users()}
	e.Storage = m
	secret, en, err := e.Open(ctx, "dan", []rbac.Assignment{{Role: rbac.CryptoOfficer}}, quorum.OfficerRequester("ada"), 0)
	if err != nil {
		t.Fatal(err)
	}

	add := func() {
		t.Helper()
		if _, err := e.AddPasskey(ctx, secret, newAuthenticator(p256()).Passkey); err != nil {
			t.Fatal(err)
		}
	}

	add()
	add() // of another
	if _, _, err := e.Finish(ctx, secret, 1); !refused(err, refusal.Closed, "in the meantime") {
		t.Errorf("ATTACK WORKED: finished with a passkey that the person was not shown: %v", err)
	}

	m.then = add
	if _, _, err := e.Finish(ctx, secret, 2); !refused(err, refusal.Closed, "in the meantime") {
		t.Errorf("ATTACK WORKED: finished while another passkey came: %v", err)
	}
	if en, err = e.Named(ctx, en.ID); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the state after the refusals", en.State, admin.EnrolmentOpen)
	expect.Equal(t, "the number of passkeys after the refusals", len(en.Passkeys), 3)

	if en, _, err = e.Finish(ctx, secret, 3); err != nil {
		t.Fatalf("Finish with all three passkeys shown: %v", err)
	}
	expect.Equal(t, "the number of passkeys at the end", len(en.Passkeys), 3)

	m.then = nil
	_, err = e.AddPasskey(ctx, secret, newAuthenticator(p256()).Passkey)
	expect.Error(t, "AddPasskey after the end", err, "this link was used")
}

// Passkeys that the officers took off the roster do not come back by their old link.
func TestAttack_WEB_09_UsedLink(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.run()
	e, ctx := r.enrolments(), t.Context()
	secret, _, err := e.Open(ctx, "dan", []rbac.Assignment{{Role: rbac.CryptoOfficer}}, quorum.OfficerRequester("ada"), 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.AddPasskey(ctx, secret, newAuthenticator(p256()).Passkey); err != nil {
		t.Fatal(err)
	}

	en, _, err := e.Finish(ctx, secret, 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.Parameters(ctx, en); err != nil {
		t.Fatal(err)
	}
	if err := r.change(func(n *quorum.UserList) { *n = e.Next(must(r.approvals.UserLists(ctx)).Current(), en) }); err != nil {
		t.Fatal(err)
	}

	err = r.change(func(n *quorum.UserList) {
		n.Officers = slices.DeleteFunc(n.Officers, func(o quorum.Officer) bool { return o.Name == "dan" })
	})
	if err != nil {
		t.Fatal(err)
	}
	if p, err := e.Parameters(ctx, en); !refused(err, refusal.Closed, "or were removed") {
		t.Errorf("ATTACK WORKED: the passkeys of a removed officer are asked for again: %s %v", p, err)
	}
}

// Anyone who makes many links cannot hide one that is open behind them: it is listed, counted and can be withdrawn.
func TestAttack_WEB_09_HiddenLink(t *testing.T) {
	tier.Slow(t)

	r := newRoom(t, 2, "ada", "bob")
	e, ctx := r.enrolments(), t.Context()
	_, hidden, err := e.Open(ctx, "ada", nil, quorum.OfficerRequester("bob"), admin.MaxEnrolment)
	if err != nil {
		t.Fatal(err)
	}

	for range 200 {
		r.now.Add(1)
		_, en, err := e.Open(ctx, "bob", nil, quorum.OfficerRequester("bob"), time.Minute)
		if err == nil {
			err = e.Withdraw(ctx, en.ID, quorum.OfficerRequester("bob"), "")
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	if err := e.Withdraw(ctx, hidden.ID, quorum.AdminToken, ""); err != nil {
		t.Errorf("ATTACK WORKED: a link that is open cannot be withdrawn: %v", err)
	}
}

// An officer who asks by passkey signs the request, and has no vote, nor has a machine's owner.
//
// Threat (HSMs and officers): One person with two identities. Defence: service accounts count as their owner; OIDC users cannot make
// requests. See also TestRevokerWithoutPasskey.
func TestOwnRequest(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.run()
	ctx, dan := t.Context(), newAuthenticator(p256())
	err := r.change(func(n *quorum.UserList) {
		n.RPID, n.Origins = rpID, []string{origin}
		n.Officers = append(n.Officers,
			quorum.Officer{Name: "dan", Passkeys: []quorum.Passkey{dan.Passkey}, Roles: []rbac.Assignment{{Role: rbac.CryptoOfficer}}})
	})
	if err != nil {
		t.Fatal(err)
	}

	parameters := []byte(`{"name":"k1"}`)
	p := must(r.approvals.Terms(ctx)).Draft(testAction, must(testActs(parameters)), parameters, quorum.OfficerRequester("dan"),
		time.Unix(r.now.Load(), 0), 0)
	raw := must(p.Encode())
	ask := admin.Ask{
		Action: testAction, Parameters: parameters, Officer: "dan", Passkey: dan.ID,
		Proposal: raw, Signature: dan.vote(quorum.Request, raw),
	}
	forged := ask
	forged.Signature = dan.vote(quorum.Approve, raw)
	if _, err := r.approvals.Propose(ctx, forged); !refused(err, refusal.VoteRefused, "different challenge") {
		t.Errorf("asked with an approval: %v", err)
	}

	if _, err := r.approvals.Propose(ctx, admin.Ask{Action: testAction, Parameters: parameters, Requester: "officer:dan"}); !refused(err,
		refusal.VoteRefused, "must sign their own request") {
		t.Errorf("asked in an officer's name: %v", err)
	}

	a, err := r.approvals.Propose(ctx, ask)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.ballot(a.ID, "dan", dan, raw); !refused(err, refusal.VoteRefused, "others must decide") {
		t.Errorf("own request approved: %v", err)
	}

	m, err := r.approvals.Propose(ctx, admin.Ask{
		Action: testAction, Parameters: []byte(`{"name":"k2"}`),
		Requester: admin.Principal{Kind: admin.ByServiceAccount, Name: "ci", Owner: "officer:dan"}.Requester(),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.ballot(m.ID, "dan", dan, m.Proposal); !refused(err, refusal.VoteRefused, "others must decide") {
		t.Errorf("an own machine's request approved: %v", err)
	}
}

// Groups are joined by AND, and a number of votes must be by CLI keys.
func TestGroups(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.run()

	dan, eve := newAuthenticator(p256()), newAuthenticator(p256())
	co := []rbac.Assignment{{Role: rbac.CryptoOfficer}}
	err := r.change(func(n *quorum.UserList) {
		n.RPID, n.Origins, n.CLI = rpID, []string{origin}, 1
		n.Officers = append(n.Officers, quorum.Officer{Name: "dan", Passkeys: []quorum.Passkey{dan.Passkey}, Roles: co},
			quorum.Officer{Name: "eve", Passkeys: []quorum.Passkey{eve.Passkey}, Roles: co},
			quorum.Officer{
				Name: "aud", Passkeys: []quorum.Passkey{newAuthenticator(p256()).Passkey}, Roles: []rbac.Assignment{{Role: rbac.Auditor}},
			})

		n.Groups = []quorum.Group{
			{Name: "security", Quorum: 1, Members: []string{"ada", "dan"}},
			{Name: "operations", Quorum: 1, Members: []string{"bob", "eve"}},
		}
	})
	if err != nil {
		t.Fatal(err)
	}

	r.userList = must(r.approvals.UserLists(t.Context())).Current()
	pending := func(what string, a *admin.Approval) {
		t.Helper()
		if s := must(r.approvals.Show(t.Context(), a.ID)); s.State != admin.Pending {
			t.Errorf("%s: it is %s", what, s.State)
		}
	}

	a := r.propose("k1")
	for _, v := range []error{r.ballot(a.ID, "dan", dan, a.Proposal), r.approve(0, a.ID, a.Proposal), r.approve(2, a.ID, a.Proposal)} {
		if v != nil {
			t.Fatal(v)
		}
	}

	pending("three approvals, none of operations", a)
	if err := r.ballot(a.ID, "eve", eve, a.Proposal); err != nil {
		t.Fatal(err)
	}

	r.wait(a.ID, admin.Done)
	b := r.propose("k2")
	if err := errors.Join(r.ballot(b.ID, "dan", dan, b.Proposal), r.ballot(b.ID, "eve", eve, b.Proposal)); err != nil {
		t.Fatal(err)
	}

	pending("both groups, but no CLI key", b)
	if err := r.approve(2, b.ID, b.Proposal); err != nil {
		t.Fatal(err)
	}
	r.wait(b.ID, admin.Done)

	// Both members of a group reject, so it can no longer be approved.
	c := r.propose("k3")
	must(r.approvals.Vote(t.Context(), c.ID,
		admin.Ballot{Officer: "bob", Decision: quorum.Reject, Signature: must(r.keys[1].SignVote(quorum.Reject, c.Proposal))}))
	must(r.approvals.Vote(t.Context(), c.ID,
		admin.Ballot{Officer: "eve", Passkey: eve.ID, Decision: quorum.Reject, Signature: eve.vote(quorum.Reject, c.Proposal)}))
	r.wait(c.ID, admin.Rejected)
}

// A roster that could not reach a decision is refused before anyone votes, and a change must begin at the roster in force.
func TestUserListRefused(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.run()
	k := newAuthenticator(p256())
	co := []rbac.Assignment{{Role: rbac.CryptoOfficer}}
	for name, c := range map[string]struct {
		edit func(*quorum.UserList)
		says string
	}{
		"a policy of one": {func(n *quorum.UserList) { n.Quorum = 1 }, "quorum of 1"},
		"too few voters":  {func(n *quorum.UserList) { n.Officers = n.Officers[:1] }, "quorum of 2 of 1"},
		"voting is closed": {func(n *quorum.UserList) {
			n.Officers[0].Roles[0].Role, n.Officers[1].Roles[0].Role = rbac.Auditor, rbac.Auditor
		}, "quorum of 2 of 1"},
		"limited crypto officers": {func(n *quorum.UserList) {
			n.Officers[0].Roles[0].Key, n.Officers[1].Roles[0].Key = "k", "k"
		}, "quorum of 2 of 1"},
		"no role":      {func(n *quorum.UserList) { n.Officers[2].Roles = nil }, "at least one role"},
		"unknown role": {func(n *quorum.UserList) { n.Officers[2].Roles[0].Role = "god" }, "there is no role"},
		"an auditor who acts": {func(n *quorum.UserList) {
			n.Officers[2].Roles = append(n.Officers[2].Roles, rbac.Assignment{Role: rbac.Auditor})
		}, "must not change anything"},
		"no key":              {func(n *quorum.UserList) { n.Officers[2].SPKI = nil }, "at least one key"},
		"one key for two":     {func(n *quorum.UserList) { n.Officers[2].SPKI = n.Officers[1].SPKI }, "twice"},
		"a name twice":        {func(n *quorum.UserList) { n.Officers[2].Name = "ada" }, "twice"},
		"passkeys without rp": {func(n *quorum.UserList) { n.Officers[2].Passkeys = []quorum.Passkey{k.Passkey} }, "rp_id"},
		"an IP as rp":         {func(n *quorum.UserList) { n.RPID, n.Origins = "127.0.0.1", []string{"https://127.0.0.1"} }, "rp_id"},
		"an origin elsewhere": {func(n *quorum.UserList) { n.RPID, n.Origins = rpID, []string{"https://evil.example"} }, "origin"},
		"an origin in clear":  {func(n *quorum.UserList) { n.RPID, n.Origins = rpID, []string{"http://ca.example"} }, "origin"},
		"a group of strangers": {func(n *quorum.UserList) {
			n.Groups = []quorum.Group{{Name: "g", Quorum: 1, Members: []string{"eve"}}}
		}, "not a voting officer"},
		"a group that cannot": {func(n *quorum.UserList) {
			n.Groups = []quorum.Group{{Name: "g", Quorum: 2, Members: []string{"ada"}}}
		}, "not possible"},
		"a member twice": {func(n *quorum.UserList) {
			n.Groups = []quorum.Group{{Name: "g", Quorum: 2, Members: []string{"ada", "ada"}}}
		}, "twice"},
		"more CLI votes than keys": {func(n *quorum.UserList) { n.CLI = 4 }, "have a CLI key"},
		"a version too many":       {func(n *quorum.UserList) { n.Version = 2 }, "the next list must have version 1"},
		"a slash in a name": {func(n *quorum.UserList) {
			n.Officers = append(n.Officers,
				quorum.Officer{Name: "a/officer:ada", SPKI: must(must(admin.NewOfficerKey("x")).Officer()).SPKI, Roles: co})
		}, "must not contain a slash"},
	} {
		expect.Error(t, "changing the roster: "+name, r.change(c.edit), c.says)
	}

	if r.leaves(audit.OpProposal) != 0 {
		t.Error("something of it was asked for")
	}
	if err := r.change(func(n *quorum.UserList) { n.Quorum = 3 }); err != nil {
		t.Fatal(err)
	}
}

// The history of rosters is self-verifying; anyone who writes to the database alone adds nothing to it, and takes nothing
// away.
func TestHSM11ForgedUserList(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	if !strings.HasPrefix(r.url, "sqlite:") {
		t.Skip("writes past the server into a SQLite file")
	}

	r.run()
	if err := r.change(func(n *quorum.UserList) { n.Officers = n.Officers[:2] }); err != nil { // cyd leaves
		t.Fatalf("removing cyd from the roster: %v", err)
	}

	good := must(r.approvals.UserLists(t.Context()))
	zero, _ := must(r.ledger.Leaf(t.Context(), 0)).Hash(audit.TagRoster)
	stranger := newCollege(2, "eve", "mal")
	for name, edit := range map[string]func(h *admin.History){
		"another roster": func(h *admin.History) { h.Changes[0].UserList.Officers = stranger.userList.Officers },
		"a forged vote":  func(h *admin.History) { h.Changes[0].SignedApproval.Votes[0].Signature[9] ^= 1 },
		"one vote":       func(h *admin.History) { h.Changes[0].SignedApproval.Votes = h.Changes[0].SignedApproval.Votes[:1] },
		"twice":          func(h *admin.History) { h.Changes = append(h.Changes, h.Changes[0]) },
		"another entry":  func(h *admin.History) { h.Changes[0].Leaf = 1 },
		"no entry":       func(h *admin.History) { h.Changes[0].Leaf = 0 },
		"other officers of leaf 0": func(h *admin.History) {
			h.Base = stranger.userList
			h.Changes = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			var h admin.History
			if err := json.Unmarshal(must(json.Marshal(good)), &h); err != nil {
				t.Fatal(err)
			}
			edit(&h)
			expect.ErrorIs(t, "Check", h.Check(t.Context(), r.ledger.Leaf), audit.ErrTampered)
		})
	}

	expect.Equal(t, "the number of changes in the true history", len(must(good.CheckChain(zero))), 1)

	a := r.propose("k1")
	exec(r, "DELETE FROM roster_change")
	if err := r.approve(2, a.ID, a.Proposal); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("a vote of an officer who left, on a database that was rolled back: %v", err)
	}
}

// The permission table gives each role something, and nothing to a principal without a role.
func TestRoles(t *testing.T) {
	has := func(role rbac.Role, p rbac.Permission) bool {
		return admin.Principal{Kind: admin.ByOfficer, Name: "x", Assignments: []rbac.Assignment{{Role: role}}}.May(p, rbac.Resource{})
	}
	for _, p := range rbac.Permissions() {
		if (admin.Principal{Kind: admin.ByOfficer, Name: "x"}).May(p, rbac.Resource{}) || (admin.Principal{}).MaySome(p) {
			t.Errorf("%s without a role", p)
		}
		if reads := strings.HasSuffix(string(p), ".read"); has(rbac.Auditor, p) != reads {
			t.Errorf("an auditor and %s: %t", p, has(rbac.Auditor, p))
		}
		if !slices.ContainsFunc(rbac.Roles, func(r rbac.Role) bool { return has(r, p) }) {
			t.Errorf("nobody has %s", p)
		}
		if !(admin.Principal{Kind: admin.ByAdminToken}).May(p, rbac.Resource{}) {
			t.Errorf("the admin token lacks %s", p)
		}
	}

	if (quorum.UserList{Version: 1}).Votes(quorum.Officer{Roles: []rbac.Assignment{{Role: rbac.Administrator}}}) ||
		has(rbac.CryptoOfficer, rbac.ManageOfficers) || has(rbac.Administrator, rbac.SignDocuments) {
		t.Error("duties are not separated")
	}

	limited := admin.Principal{
		Kind: admin.ByServiceAccount, Name: "x", Assignments: []rbac.Assignment{
			{Role: rbac.RegistrationOfficer, Issuer: "issuing", Profile: "tls-server"}, {Role: rbac.Signer, Key: "release"},
		},
	}

	for _, c := range []struct {
		p    rbac.Permission
		on   rbac.Resource
		want bool
	}{
		{rbac.IssueCertificates, rbac.Resource{Issuer: "issuing", Profile: "tls-server"}, true},
		{rbac.IssueCertificates, rbac.Resource{Issuer: "issuing", Profile: "code"}, false},
		{rbac.IssueCertificates, rbac.Resource{Issuer: "other", Profile: "tls-server"}, false},
		{rbac.IssueCertificates, rbac.Resource{}, false},
		{rbac.SignDocuments, rbac.Resource{Key: "release"}, true},
		{rbac.SignDocuments, rbac.Resource{Key: "other"}, false},
		{rbac.ReadHSM, rbac.Resource{}, false},
	} {
		if got := limited.May(c.p, c.on); got != c.want {
			t.Errorf("May(%s, %+v) = %t, want %t", c.p, c.on, got, c.want)
		}
	}

	everything := []rbac.Assignment{{Role: rbac.Administrator}, {Role: rbac.CryptoOfficer}}
	for kind, denied := range map[admin.PrincipalKind][]rbac.Permission{
		admin.ByOIDC:           {rbac.Propose, rbac.Vote, rbac.ManageOfficers, rbac.ManageServiceAccounts},
		admin.ByServiceAccount: {rbac.ManageOfficers, rbac.ManageServiceAccounts},
	} {
		for _, p := range denied {
			if who := (admin.Principal{Kind: kind, Name: "x", Assignments: everything}); who.May(p, rbac.Resource{}) || who.MaySome(p) {
				t.Errorf("%s has %s", kind, p)
			}
		}
	}

	for _, text := range []string{
		"signer,key=release", "registration-officer,issuer=issuing,profile=tls-server", "auditor", "administrator,key=a",
	} {
		expect.Equal(t, "the role, parsed and written again", must(rbac.ParseAssignment(text)).String(), text)
	}

	for text, reason := range map[string]string{
		"god":                "there is no role",
		"":                   "there is no role",
		"signer,key=":        `"key=" is not a limit`,
		"signer,key=a,key=b": `"key=b" is not a limit`,
		"signer,issuer=x":    "has no permission that can be limited",
	} {
		_, err := rbac.ParseAssignment(text)
		expect.Error(t, fmt.Sprintf("ParseAssignment(%q)", text), err, reason)
	}
}

// slow answers the first query for the rosters only when it is told to.
type slow struct {
	admin.Storage
	held     atomic.Bool
	asked    chan struct{}
	answered chan struct{}
}

func (s *slow) UserLists(ctx context.Context) (admin.History, error) {
	h, err := s.Storage.UserLists(ctx)
	if !s.held.Swap(true) {
		close(s.asked)
		<-s.answered
	}
	return h, err
}

// Someone who reads the rosters while they change is not told that the database was rolled back.
func TestUserListChangesMeanwhile(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	s := &slow{Storage: r.db.Users(), asked: make(chan struct{}), answered: make(chan struct{})}
	r.approvals = must(admin.NewApprovals(admin.Config{
		Ledger: r.ledger, Storage: s, UserLists: admin.History{Base: r.userList}, Log: slog.New(slog.DiscardHandler),
		Now:     func() time.Time { return time.Unix(r.now.Load(), 0) },
		Actions: map[string]admin.Action{testAction: {Acts: checkTestAction, Execute: r.execute}},
	}))

	read := make(chan error, 1)
	go func() {
		_, err := r.approvals.UserLists(t.Context())
		read <- err
	}()
	<-s.asked
	r.run()
	if err := r.change(func(n *quorum.UserList) { n.Officers = n.Officers[:2] }); err != nil {
		t.Fatal(err)
	}

	close(s.answered)
	if err := <-read; err != nil {
		t.Error(err)
	}
}

// The reason for an act is part of what officers sign.
func TestReason(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	with := must(admin.WithReason([]byte(`{"name": "k1"}`), `for "builds" of <2027>`))
	expect.Equal(t, "parameters with a reason, after an empty one", string(must(admin.WithReason(with, ""))), string(with))
	expect.Equal(t, "parameters with an empty reason", string(must(admin.WithReason([]byte(`{"name":"k1"}`), ""))), `{"name":"k1"}`)

	a := must(r.approvals.Propose(t.Context(), admin.Ask{Action: testAction, Parameters: with}))
	expect.Equal(t, "the digest of the parameters", a.Asked.Parameters, quorum.ParametersDigest(with))
	if want := `for \"builds\" of <2027>`; !strings.Contains(string(a.Parameters), want) {
		t.Errorf("the request's parameters are %s, want the reason %s", a.Parameters, want)
	}

	for _, bad := range []string{`"a\nb"`, `7`, `"` + strings.Repeat("x", 501) + `"`} {
		_, err := r.approvals.Propose(t.Context(), admin.Ask{Action: testAction, Parameters: []byte(`{"name":"k1","reason":` + bad + `}`)})
		if !refused(err, refusal.BadProposal, "reason") {
			t.Errorf("reason %s: %v", bad, err)
		}
	}
}

func TestNoChangeLosesWhatOnlyTheOfficersCanUnlock(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.needed = 3
	r.run()

	err := r.change(func(n *quorum.UserList) { n.Officers = n.Officers[:2] })
	expect.Error(t, "removing an officer", err, "too few officers for the backup")
}

func TestNoChangeLeavesEveryRequesterInTheQuorum(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.run()
	removeCyd := func(n *quorum.UserList) { n.Officers = n.Officers[:2] }

	r.tokenOver.Store(true)
	expect.Error(t, "the change without an admin token", r.change(removeCyd), "no request could be approved afterwards")

	r.tokenOver.Store(false)
	expect.Outcome(t, "the change with an admin token", r.change(removeCyd), "")
}

// Without the admin token, an administrator's service account can submit the votes of officers who have only CLI keys.
func TestNobodyIsLockedOut(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	phone := newAuthenticator(p256()).Passkey

	r.run()
	if err := r.change(func(n *quorum.UserList) {
		n.RPID, n.Origins = rpID, []string{origin}
		n.Officers = append(n.Officers,
			quorum.Officer{Name: "cyd", Passkeys: []quorum.Passkey{phone}, Roles: []rbac.Assignment{{Role: rbac.Administrator}}})
	}); err != nil {
		t.Fatal(err)
	}

	now := must(r.approvals.UserLists(t.Context())).Current()
	cyd, _ := now.Officer("cyd")
	m := &admin.ServiceAccounts{
		Ledger: r.ledger, Storage: r.db.ServiceAccounts(), Approvals: r.approvals,
		TokenOver: func(context.Context) (bool, error) { return true, nil },
		Now:       func() time.Time { return time.Unix(r.now.Load(), 0) },
	}

	var roles []rbac.Permission
	for _, role := range rbac.Roles {
		token, _, err := m.NewToken(t.Context(), admin.PrincipalOf(now, cyd), "desk-"+string(role),
			[]rbac.Assignment{{Role: role}}, time.Hour)
		if err != nil {
			continue
		}

		p := must(m.ByToken(t.Context(), token))
		for _, perm := range rbac.Permissions() {
			if p.May(perm, rbac.Resource{}) {
				roles = append(roles, perm)
			}
		}
	}

	for _, perm := range []rbac.Permission{rbac.Propose, rbac.ReadApprovals, rbac.Vote} {
		if !slices.Contains(roles, perm) {
			t.Errorf("no machine of the only administrator has %s: nobody can hand in what ada and bob sign", perm)
		}
	}

	if now.Votes(cyd) {
		t.Error("an administrator votes")
	}
}

// Anyone who changes the rows of an enrolment that is done gets nothing on the roster by it.
func TestAttack_HSM_11_EnrolmentSwapped(t *testing.T) {
	for what, sql := range map[string]string{
		"nothing": "",
		"the key": "UPDATE enrolment_passkey SET spki = x'00'",
		"one more passkey": "INSERT INTO enrolment_passkey (credential, enrolment, spki, label, made) SELECT x'01', enrolment, x'00', " +
			"'', 1 FROM enrolment_passkey",
		"the roles":         `UPDATE enrolment SET roles = '[{"role":"administrator"}]'`,
		"the name":          "UPDATE enrolment SET name = 'bob'",
		"the entry":         "UPDATE enrolment SET leaf = 1",
		"another enrolment": "UPDATE enrolment SET id = '0000000000000001'",
	} {
		t.Run(what, func(t *testing.T) {
			r := newRoom(t, 2, "ada", "bob")
			if !strings.HasPrefix(r.url, "sqlite:") {
				t.Skip("writes past the server into a SQLite file")
			}

			e := r.enrolments()
			secret, _, err := e.Open(t.Context(), "dan", []rbac.Assignment{{Role: rbac.CryptoOfficer}}, "officer:ada", 0)
			if err != nil {
				t.Fatal(err)
			}

			must(e.AddPasskey(t.Context(), secret, newAuthenticator(p256()).Passkey))
			if _, _, err := e.Finish(t.Context(), secret, 1); err != nil {
				t.Fatal(err)
			}
			if sql != "" {
				exec(r, "PRAGMA foreign_keys = OFF; "+sql)
			}

			all := must(e.List(t.Context()))
			if len(all) != 1 {
				t.Fatalf("List returns %d enrolments, want 1", len(all))
			}

			_, err = e.Parameters(t.Context(), all[0])
			if sql != "" {
				expect.Error(t, "Parameters", err, "has different passkeys or roles")
			} else if err != nil {
				t.Errorf("Parameters of an enrolment that is unchanged: %v", err)
			}
		})
	}
}

// Old links do not hide one that is open: it can be withdrawn.
func TestEnrolmentsOfBefore(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	e := r.enrolments()
	_, en, err := e.Open(t.Context(), "ada", nil, quorum.AdminToken, admin.MaxEnrolment)
	if err != nil {
		t.Fatal(err)
	}

	r.now.Add(60)
	var rows []audit.RowChange
	for i := range 200 {
		now := time.Unix(r.now.Load(), 0)
		rows = append(rows, admin.PutEnrolment{
			ID: fmt.Sprintf("%016x", i), Name: "bob", By: quorum.AdminToken, Created: now, Expires: now.Add(time.Hour),
			Hash: [32]byte{byte(i), 1},
		})
	}

	if err := r.ledger.Write(t.Context(), rows...); err != nil {
		t.Fatal(err)
	}
	if err := e.Withdraw(t.Context(), en.ID, quorum.AdminToken, ""); err != nil {
		t.Error(err)
	}
}

// Old machines, revoked or expired, do not keep new ones out, however many there were.
func TestServiceAccountsOfBefore(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	m := &admin.ServiceAccounts{
		Ledger: r.ledger, Storage: r.db.ServiceAccounts(), Approvals: r.approvals, Now: func() time.Time {
			return time.Unix(r.now.Load(), 0)
		},
	}
	by, signer := admin.Principal{Kind: admin.ByAdminToken}, []rbac.Assignment{{Role: rbac.Signer}}
	old, _, err := m.NewToken(t.Context(), by, "old", signer, 24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	r.now.Add(60)
	var rows []audit.RowChange
	for i := range 1000 {
		now := time.Unix(r.now.Load(), 0)
		one := admin.ServiceAccount{
			ID: fmt.Sprintf("%016x", i), Name: fmt.Sprintf("m%d", i), Kind: admin.ServiceAccountToken, Roles: signer,
			Owner:   quorum.AdminToken,
			Created: now, Expires: now.Add(time.Hour),
		}
		rows = append(rows, admin.PutServiceAccount{ServiceAccount: one}, admin.RevokeServiceAccount{ID: one.ID, At: now})
	}

	if err := r.ledger.Write(t.Context(), rows...); err != nil {
		t.Fatal(err)
	}
	if _, _, err := m.NewToken(t.Context(), by, "old", signer, time.Hour); !refused(err, refusal.Closed, "already has access") {
		t.Errorf("a second one of that name: %v", err)
	}

	if _, _, err := m.NewToken(t.Context(), by, "next", signer, time.Hour); err != nil {
		t.Error(err)
	}
	if _, err := m.ByToken(t.Context(), old); err != nil {
		t.Error(err)
	}
	if all := must(m.List(t.Context())); !slices.ContainsFunc(all, func(o admin.ServiceAccount) bool { return o.Name == "old" }) {
		t.Error("one that has access is not on the list")
	}
}

// WEB-18: two rosters that are not the same always differ in something that the page shows,
// whatever names and limits hold.
func TestAttack_WEB_18_HiddenDifference(t *testing.T) {
	key := func(name string) rbac.Assignment { return rbac.Assignment{Role: rbac.Signer, Key: name} }
	officers := func(roles ...rbac.Assignment) quorum.UserList {
		return quorum.UserList{Version: 1, Quorum: 2, Officers: []quorum.Officer{{Name: "mallory", Roles: roles}}}
	}

	group := func(members ...string) quorum.UserList {
		return quorum.UserList{Version: 1, Quorum: 2, Groups: []quorum.Group{{Name: "night", Quorum: 1, Members: members}}}
	}
	for name, c := range map[string][2]quorum.UserList{
		"a vote":             {officers(key("x crypto-officer")), officers(key("x"), rbac.Assignment{Role: rbac.CryptoOfficer})},
		"a limit less":       {officers(key(`x "y`)), officers(key("x"), key(`"y`))},
		"member of a group":  {group("ada, bob"), group("ada", "bob")},
		"quoted":             {group(`"ada, bob"`), group("ada, bob")},
		"members in a group": {group(`ada", "bob`), group("ada", "bob")},
	} {
		for _, r := range c {
			for _, o := range r.Officers {
				if err := rbac.CheckAssignments(o.Roles); err != nil {
					t.Fatal(err)
				}
			}
		}

		if d := admin.Differences(c[0], c[1]); len(d) != 1 || d[0].Before == d[0].After {
			t.Errorf("ATTACK WORKED: %s: the officers are shown %+v", name, d)
		}
	}

	if d := admin.Differences(group("ada"), group("bob", "ada")); len(d) != 1 || d[0].After != "1 of ada, bob" {
		t.Errorf("Differences = %+v, want one that ends as 1 of ada, bob", d)
	}
}

// WEB-19: a label that reads as the hash of another passkey does not appear where officers look for the hash.
func TestAttack_WEB_19_Label(t *testing.T) {
	ada, mallory := newAuthenticator(p256()).Passkey, newAuthenticator(p256()).Passkey
	hash := func(k quorum.Passkey) string { return fmt.Sprintf("SHA-256 %x", sha256.Sum256(k.SPKI)) }
	mallory.Label = hash(ada)[:64]
	if err := mallory.Check(); err != nil {
		t.Fatal(err)
	}

	before := quorum.UserList{
		Version: 1, Quorum: 2, Officers: []quorum.Officer{{Name: "ada", Roles: []rbac.Assignment{{Role: rbac.CryptoOfficer}}}},
	}
	next := before.Successor()
	next.Officers[0].Passkeys = []quorum.Passkey{mallory}
	if d := admin.Differences(before, next); len(d) != 1 || d[0].After != fmt.Sprintf("%s %q", hash(mallory), mallory.Label) {
		t.Errorf("ATTACK WORKED: %+v", d)
	}
}
