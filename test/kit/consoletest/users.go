package consoletest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
)

const (
	rpID     = "ca.example"
	rpOrigin = "https://ca.example:8443"

	// LinkOfEve is the secret of an invitation.
	LinkOfEve = "5ec7e75ec7e75ec7e75ec7e75ec7e75ec7e75ec7e75ec7e75ec7e75ec7e75ec7"
)

// Authenticator is a passkey in software.
type Authenticator struct {
	Key    *ecdsa.PrivateKey
	Handle []byte
	quorum.Passkey
}

// NewAuthenticator generates a passkey for an officer.
func NewAuthenticator(officer string) *Authenticator {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	spki, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		panic(err)
	}

	id := make([]byte, 16)
	rand.Read(id)
	handle := audit.Digest("user", append(fakeLedgerID[:], officer...))
	return &Authenticator{key, handle[:], quorum.Passkey{ID: id, SPKI: spki, Label: "phone of " + officer}}
}

// Assertion is what may be wrong about an answer.
type Assertion struct {
	Type, challenge, Origin, RP string
	CrossOrigin                 bool
	Flags                       byte
	Signature                   []byte
}

var b64 = base64.RawURLEncoding

// Answer returns what a browser sends for a challenge.
func (a *Authenticator) Answer(challenge []byte, edits ...func(*Assertion)) string {
	s := Assertion{Type: "webauthn.get", challenge: b64.EncodeToString(challenge), Origin: rpOrigin, RP: rpID, Flags: 5}
	for _, e := range edits {
		e(&s)
	}

	client, _ := json.Marshal(map[string]any{"type": s.Type, "challenge": s.challenge, "origin": s.Origin, "crossOrigin": s.CrossOrigin})
	rp := sha256.Sum256([]byte(s.RP))
	data := append(rp[:], s.Flags, 0, 0, 0, 1)
	sum := sha256.Sum256(client)
	digest := sha256.Sum256(append(slices.Clone(data), sum[:]...))

	sig := s.Signature
	if sig == nil {
		var err error
		if sig, err = ecdsa.SignASN1(rand.Reader, a.Key, digest[:]); err != nil {
			panic(err)
		}
	}

	out, _ := json.Marshal(map[string]any{
		"id": b64.EncodeToString(a.ID), "rawId": b64.EncodeToString(a.ID), "type": "public-key", "clientExtensionResults": map[string]any{},
		"response": map[string]any{
			"clientDataJSON": b64.EncodeToString(client), "authenticatorData": b64.EncodeToString(data),
			"signature": b64.EncodeToString(sig), "userHandle": b64.EncodeToString(a.Handle),
		},
	})

	return string(out)
}

// Challenge asks the console for one.
func (v *Visitor) Challenge(t testing.TB, path string) []byte {
	t.Helper()

	w := v.Get(path)
	var o struct {
		Challenge        string `json:"challenge"`
		RPID             string `json:"rpId"`
		UserVerification string `json:"userVerification"`
	}
	if err := json.Unmarshal(w.Body.Bytes(), &o); err != nil || o.UserVerification != "required" {
		t.Fatalf("GET %s = %d %s, want options that require user verification", path, w.Code, w.Body)
	}

	c, err := b64.DecodeString(o.Challenge)
	if err != nil {
		t.Fatal(err)
	}

	return c
}

// SignIn signs in with a passkey.
func (v *Visitor) SignIn(t testing.TB, a *Authenticator, edits ...func(*Assertion)) *httptest.ResponseRecorder {
	t.Helper()
	return v.Post("/console/sign-in", "assertion", a.Answer(v.Challenge(t, "/console/sign-in/options"), edits...), "to", "")
}

var fakeLedgerID = audit.LedgerID{0x5f, 0x1e, 0x0b, 0x7a, 0x9c, 0x3d, 0x2e, 0x41}

// Passkeys are those of the people on the rosters of fixtures, by name.
var Passkeys = sync.OnceValue(func() map[string]*Authenticator {
	out := map[string]*Authenticator{}
	for _, name := range []string{"ada", "bob", "cyd", "dan", "eve"} {
		out[name] = NewAuthenticator(name)
	}
	return out
})

// fakeApprovals has a roster and a proposal in memory.
type fakeApprovals struct {
	mu        sync.Mutex
	h         admin.History
	Proposals []*admin.Approval
	err       error
	Cancelled []string
}

// AllRoles returns every role but some.
func AllRoles(but ...rbac.Role) (out []rbac.Assignment) {
	for _, r := range rbac.Roles {
		if !slices.Contains(but, r) {
			out = append(out, rbac.Assignment{Role: r})
		}
	}
	return out
}

func newFakeApprovals() *fakeApprovals {
	officer := func(name string, roles ...rbac.Assignment) quorum.Officer {
		return quorum.Officer{Name: name, Roles: roles, Passkeys: []quorum.Passkey{Passkeys()[name].Passkey}}
	}
	ada := officer("ada", AllRoles(rbac.Auditor)...)
	ada.Passkeys = append(ada.Passkeys, quorum.Passkey{ID: []byte("second"), SPKI: Passkeys()["ada"].SPKI, Label: "vault"})

	bob := officer("bob", rbac.Assignment{Role: rbac.CryptoOfficer})
	bob.SPKI = Passkeys()["eve"].SPKI
	return &fakeApprovals{
		h: admin.History{
			Base: quorum.UserList{
				Version: 1, Quorum: 2, RPID: rpID, Origins: []string{rpOrigin},
				Groups: []quorum.Group{{Name: "night", Quorum: 1, Members: []string{"bob"}}}, Officers: []quorum.Officer{
					ada, bob, officer("cyd", rbac.Assignment{Role: rbac.Auditor}), officer("dan", rbac.Assignment{
						Role: rbac.RegistrationOfficer, Issuer: "issuing",
					}), officer("eve", rbac.Assignment{Role: rbac.Signer})},
			},
		},
	}
}

// ChangeUserList puts an edited roster into force.
func (b *fakeApprovals) ChangeUserList(edit func(*quorum.UserList)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := b.h.Current().Successor()
	edit(&next)
	b.h.Changes = append(slices.Clone(b.h.Changes), quorum.UserListChange{UserList: next, Leaf: 3})
}

func (b *fakeApprovals) UserLists(context.Context) (admin.History, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.h, b.err
}

func (b *fakeApprovals) Terms(ctx context.Context) (admin.Terms, error) {
	h, err := b.UserLists(ctx)
	r := h.Current()
	return admin.Terms{Ledger: fakeLedgerID, UserList: r, UserListDigest: r.Digest(), PolicyDigest: r.PolicyDigest()}, err
}

// List has the newest 200, as the approval service has.
func (b *fakeApprovals) WithTerms(_ context.Context, _ string, parameters []byte) ([]byte, error) {
	return parameters, nil
}

func (b *fakeApprovals) List(_ context.Context, state admin.State) (out []*admin.Approval, err error) {
	for _, a := range slices.Backward(b.Proposals) {
		if (state == "" || a.State == state) && len(out) < 200 {
			out = append(out, a)
		}
	}
	return out, b.err
}

func (b *fakeApprovals) Show(_ context.Context, id string) (*admin.Approval, error) {
	for _, a := range b.Proposals {
		if a.ID == id {
			return a, nil
		}
	}
	return nil, &refusal.Error{Code: refusal.NoSuchItem, Detail: "there is no proposal with this id"}
}

func (b *fakeApprovals) Propose(_ context.Context, a admin.Ask) (*admin.Approval, error) {
	if a.Action == admin.RevokeMany {
		return b.Put(a.Requester+a.Officer, a.Action, string(a.Parameters), "revoke-certificates"), nil
	}
	return nil, &refusal.Error{Code: refusal.BadProposal, Detail: "not here"}
}

func (b *fakeApprovals) Vote(_ context.Context, id string, v admin.Ballot) (*admin.Approval, error) {
	return nil, &refusal.Error{Code: refusal.VoteRefused, Detail: "not here"}
}

func (b *fakeApprovals) Cancel(ctx context.Context, id, _ string) (*admin.Approval, error) {
	b.Cancelled = append(b.Cancelled, id)
	return b.Show(ctx, id)
}

// Put adds a pending proposal.
func (b *fakeApprovals) Put(requester, action, parameters string, acts ...string) *admin.Approval {
	terms, _ := b.Terms(context.Background())
	canonical, err := quorum.CanonicalParameters([]byte(parameters))
	if err != nil {
		panic(err)
	}

	p := terms.Draft(action, acts, canonical, requester, Start, 0)
	raw, err := p.Encode()
	if err != nil {
		panic(err)
	}

	hash := quorum.ProposalHash(raw)
	a := &admin.Approval{
		Hash: hash, Proposal: raw, Parameters: canonical, Leaf: 0, Expires: p.Expires, State: admin.Pending,
		ID: quorum.ProposalID(hash), Asked: p, Quorum: 2,
	}
	b.Proposals = append(b.Proposals, a)
	return a
}

// fakeEnrolments has the invitation of eve.
type fakeEnrolments struct {
	mu    sync.Mutex
	Items []admin.Enrolment
}

func (e *fakeEnrolments) Open(
	_ context.Context, name string, roles []rbac.Assignment, by string, _ time.Duration,
) (string, admin.Enrolment, error) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if name == "" {
		return "", admin.Enrolment{}, &refusal.Error{Code: refusal.BadProposal, Detail: "no name"}
	}

	en := admin.Enrolment{
		ID: "00112233445566aa", Name: name, Roles: roles, By: by, Created: Start, Expires: Start.Add(24 * time.Hour),
		State: admin.EnrolmentOpen,
	}
	e.Items = append(e.Items, en)
	return LinkOfEve, en, nil
}

func (e *fakeEnrolments) Find(_ context.Context, secret string) (admin.Enrolment, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if secret == LinkOfEve && len(e.Items) > 0 && e.Items[0].State == admin.EnrolmentOpen {
		return e.Items[0], nil
	}
	return admin.Enrolment{}, &refusal.Error{Code: refusal.NoSuchItem, Detail: "this link was used"}
}

func (e *fakeEnrolments) AddPasskey(ctx context.Context, secret string, k quorum.Passkey) (admin.Enrolment, error) {
	if _, err := e.Find(ctx, secret); err != nil {
		return admin.Enrolment{}, err
	}
	e.Items[0].Passkeys = append(e.Items[0].Passkeys, k)
	return e.Items[0], nil
}

func (e *fakeEnrolments) Finish(ctx context.Context, secret string, seen int) (admin.Enrolment, *admin.Approval, error) {
	if _, err := e.Find(ctx, secret); err != nil {
		return admin.Enrolment{}, nil, err
	}
	e.Items[0].State = admin.EnrolmentDone
	return e.Items[0], nil, nil
}

func (e *fakeEnrolments) List(context.Context) ([]admin.Enrolment, error) { return e.Items, nil }

func (e *fakeEnrolments) Named(_ context.Context, id string) (admin.Enrolment, error) {
	for _, en := range e.Items {
		if en.ID == id {
			return en, nil
		}
	}
	return admin.Enrolment{}, &refusal.Error{Code: refusal.NoSuchItem, Detail: "no such enrolment"}
}

func (e *fakeEnrolments) Withdraw(_ context.Context, id, by, _ string) error {
	for i := range e.Items {
		if e.Items[i].ID == id {
			e.Items[i].State = admin.EnrolmentWithdrawn
		}
	}
	return nil
}

func (e *fakeEnrolments) RP(context.Context) (string, []string, error) {
	return rpID, []string{rpOrigin}, nil
}

func (e *fakeEnrolments) Parameters(context.Context, admin.Enrolment) ([]byte, error) {
	return nil, &refusal.Error{Code: refusal.Closed, Detail: "not here"}
}

// fakeServiceAccounts keeps machines in memory.
type fakeServiceAccounts struct {
	Items []admin.ServiceAccount
}

func (m *fakeServiceAccounts) List(context.Context) ([]admin.ServiceAccount, error) {
	return m.Items, nil
}

func (m *fakeServiceAccounts) NewToken(
	_ context.Context, by admin.Principal, name string, roles []rbac.Assignment, lifetime time.Duration,
) (string, admin.ServiceAccount, error) {
	if name == "" || len(roles) == 0 {
		return "", admin.ServiceAccount{}, &refusal.Error{Code: refusal.BadProposal, Detail: "name 1 to 16 roles"}
	}
	one := admin.ServiceAccount{
		ID: hex.EncodeToString([]byte("machine")) + "00", Name: name, Kind: admin.ServiceAccountToken, Roles: roles, Owner: by.Requester(),
		Created: Start, Expires: Start.Add(lifetime),
	}
	m.Items = append(m.Items, one)
	return "chy_" + one.ID + "_secret", one, nil
}

func (m *fakeServiceAccounts) NewRenewableToken(
	ctx context.Context, by admin.Principal, name string, roles []rbac.Assignment, lifetime, _ time.Duration,
) (string, admin.ServiceAccount, error) {
	return m.NewToken(ctx, by, name, roles, lifetime)
}

func (m *fakeServiceAccounts) RotateToken(
	_ context.Context, _ admin.Principal, _ string, how admin.Rotation,
) (string, admin.ServiceAccount, error) {
	if err := how.Check(); err != nil {
		return "", admin.ServiceAccount{}, err
	}
	return "chy_next_secret", m.Items[0], nil
}

func (m *fakeServiceAccounts) EndOverlap(context.Context, admin.Principal, string, string) error {
	return &refusal.Error{Code: refusal.Closed, Detail: "it has no replaced credential"}
}

func (m *fakeServiceAccounts) Revoke(_ context.Context, by admin.Principal, id, reason string) error {
	for i := range m.Items {
		if m.Items[i].ID == id {
			if !m.Items[i].RevocableBy(by) {
				return &refusal.Error{Code: refusal.NotAllowed, Detail: "it belongs to another"}
			}
			m.Items[i].Revoked = Start
		}
	}
	return nil
}

// FakeSessions keeps sessions as the database does.
type FakeSessions struct {
	Mu         sync.Mutex
	Rows       map[sessions.ID]sessions.Session
	spent      map[[32]byte]bool
	Writes     int
	Err        error
	SavedViews map[string][]sessions.View // by kind and subject
}

func (s *FakeSessions) Session(_ context.Context, id sessions.ID) (sessions.Session, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	one, ok := s.Rows[id]
	if !ok && s.Err == nil {
		return one, audit.ErrNotFound
	}
	return one, s.Err
}

func (s *FakeSessions) Write(_ context.Context, ps ...audit.RowChange) error {
	s.Mu.Lock()
	defer s.Mu.Unlock()

	if s.Err != nil {
		return s.Err
	}

	for _, p := range ps {
		s.Writes++
		switch p := p.(type) {
		case sessions.Put:
			delete(s.Rows, p.Replaces)
			s.Rows[p.ID] = p.Session
		case sessions.Rotate:
			one, ok := s.Rows[p.From]
			if !ok {
				return audit.ErrConflict
			}
			delete(s.Rows, p.From)
			one.Form, one.Authenticated, one.Seen = p.Form, p.At, p.At
			s.Rows[p.To] = one
		case sessions.Touch:
			if one, ok := s.Rows[p.ID]; ok {
				one.Seen = p.At
				s.Rows[p.ID] = one
			}
		case sessions.Close:
			delete(s.Rows, p.ID)
		case sessions.Spend:
			if s.spent[p.Challenge] {
				return audit.ErrExists
			}
			s.spent[p.Challenge] = true
		default:
			s.view(p)
		}
	}

	return nil
}

// Count returns the number of sessions.
func (s *FakeSessions) Count() int { s.Mu.Lock(); defer s.Mu.Unlock(); return len(s.Rows) }

// Holds reports whether the table has a key or a value that spells s.
func (s *FakeSessions) Holds(text string) bool {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for id, one := range s.Rows {
		if string(id[:]) == text || hex.EncodeToString(id[:]) == text || one.Form == text {
			return true
		}
	}
	return false
}

func (b *fakeApprovals) ProposalsExpiring(ctx context.Context, _, _ time.Time, _ uint64, limit int) (ids []string, err error) {
	all, err := b.List(ctx, "")
	for _, a := range all[:min(len(all), limit-1)] {
		ids = append(ids, a.ID)
	}
	return ids, err
}

var _ kit.SessionStore = (*FakeSessions)(nil)

func (b *fakeApprovals) ProposalsDone(ctx context.Context, action string) (ids []string, err error) {
	all, err := b.List(ctx, admin.Done)
	for _, a := range all {
		if a.Asked.Action == action {
			ids = append(ids, a.ID)
		}
	}
	return ids, err
}
