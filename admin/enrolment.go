package admin

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
)

// Enrolment is an invitation to register passkeys for an officer through a single-use link. It changes nothing on its own: the passkeys
// come into force with a user list that the officers approve.
//
// A stolen link lets anyone enrol a passkey, and the officers who approve it see only its SHA-256. The person who completes an
// enrolment sees all passkeys that were made with the link, and none can be added afterwards.
type Enrolment struct {
	ID       string            // 16 hex digits
	Name     string            // of the officer
	Roles    []rbac.Assignment // the officer's new roles; empty keeps the current ones
	By       string            // who made the link, as [Principal.Requester] writes it
	Created  time.Time
	Expires  time.Time
	Passkeys []quorum.Passkey // registered so far
	State    string           // open, done or withdrawn
	Leaf     uint64           // index of the OpEnrol entry that closed the enrolment
}

// The states of an enrolment. They are recorded in the database.
const (
	EnrolmentOpen      = "open"
	EnrolmentDone      = "done" // its passkeys wait for the officers, or are on the user list
	EnrolmentWithdrawn = "withdrawn"
)

// Lifetimes of an enrolment link.
const (
	DefaultEnrolment = 24 * time.Hour
	MaxEnrolment     = 7 * 24 * time.Hour
)

// maxEnrolments bounds the links that are open at a time.
const maxEnrolments = 100

// maxPasskeysOfLink bounds the passkeys that one link registers.
const maxPasskeysOfLink = 4

// PutEnrolment stores an open enrolment with its OpEnrol entry. Hash is SHA-256 of the
// link's secret.
type PutEnrolment struct {
	Enrolment
	Hash [32]byte
}

// AddPasskey adds a passkey to an enrolment that is open at At; else audit.ErrConflict. A
// credential that an enrolment has already is audit.ErrExists.
type AddPasskey struct {
	ID      string
	Passkey quorum.Passkey
	At      time.Time
}

// CloseEnrolment closes an open enrolment with its OpEnrol entry; an enrolment that is not open, or is completed with a number of passkeys
// other than the number in the entry, is audit.ErrConflict.
type CloseEnrolment struct {
	ID       string
	To       string // done or withdrawn
	Passkeys int
}

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (PutEnrolment) RowChange()   {}
func (AddPasskey) RowChange()     {}
func (CloseEnrolment) RowChange() {}

// EnrolmentStorage reads the rows that the row changes wrote. Package dbstore implements it.
type EnrolmentStorage interface {
	// Enrolment finds one by the SHA-256 of its secret, or returns audit.ErrNotFound.
	Enrolment(ctx context.Context, hash [32]byte) (Enrolment, error)
	// Enrolments lists at most limit enrolments: first the open ones that expire last, so that none of them is missing, then
	// the newest.
	Enrolments(ctx context.Context, limit int) ([]Enrolment, error)
}

// EnrolmentLedger is what enrolments need from the audit log; *audit.Ledger implements it.
type EnrolmentLedger interface {
	Append(ctx context.Context, e audit.Entry, p ...audit.RowChange) (audit.Appended, error)
	Write(ctx context.Context, p ...audit.RowChange) error
}

// Enrolments manages the registration of officers' passkeys. RPID and Origins are for a user list that has no relying party yet.
type Enrolments struct {
	Ledger    EnrolmentLedger
	Storage   EnrolmentStorage
	Approvals *Approvals
	RPID      string
	Origins   []string
	Now       func() time.Time // nil: time.Now
}

func (e *Enrolments) now() time.Time {
	if e.Now != nil {
		return e.Now()
	}
	return time.Now()
}

// Open makes a link; its secret is 64 hex digits, and shown only once. roles may be nil for someone who is on the user list. lifetime 0 is
// [DefaultEnrolment]. Errors: *refusal.Error, and errors from the audit log.
func (e *Enrolments) Open(
	ctx context.Context, name string, roles []rbac.Assignment, by string, lifetime time.Duration,
) (secret string, en Enrolment, err error) {
	if lifetime == 0 {
		lifetime = DefaultEnrolment
	}

	userLists, err := e.Approvals.UserLists(ctx)
	if err != nil {
		return "", en, err
	}

	now := e.now().UTC().Truncate(time.Second)
	en = Enrolment{
		ID:      randomHex(8),
		Name:    name,
		Roles:   roles,
		By:      by,
		Created: now,
		Expires: now.Add(lifetime.Truncate(time.Second)),
		State:   EnrolmentOpen,
	}

	if lifetime < time.Minute || lifetime > MaxEnrolment {
		return "", en, refusal.New(refusal.BadProposal, "lifetime", "a link's lifetime must be 1m to %s", MaxEnrolment)
	}
	if err := en.check(userLists.Current()); err != nil {
		return "", en, err
	}

	all, err := e.List(ctx)
	if err != nil {
		return "", en, err
	}

	open := slices.DeleteFunc(all, func(o Enrolment) bool { return o.State != EnrolmentOpen || !o.Expires.After(now) })
	if len(open) >= maxEnrolments {
		return "", en, refusal.New(refusal.Closed, "", "%d links are already open; withdraw some", maxEnrolments)
	}

	// Only the hash of the secret is stored, so a copy of the database opens no link.
	secret = randomHex(32)
	row := PutEnrolment{Enrolment: en, Hash: sha256.Sum256([]byte(secret))}
	if _, err := e.Ledger.Append(ctx, en.event("opened", by, ""), row); err != nil {
		return "", en, fmt.Errorf("recording an enrolment: %w", err)
	}

	return secret, en, nil
}

func randomHex(n int) string {
	b := make([]byte, n)
	rand.Read(b)
	return hex.EncodeToString(b)
}

// check rejects an enrolment that could never be added to the user list.
func (en Enrolment) check(r quorum.UserList) error {
	if _, known := r.Officer(en.Name); !known && len(en.Roles) == 0 {
		return refusal.New(refusal.BadProposal, "roles", "%q is not a user yet: name at least one role; allowed: %v",
			audit.Text(en.Name, 64), rbac.RoleWords())
	}

	// The name is checked on a stand-in officer, who lacks only a key.
	standIn := quorum.Officer{Name: en.Name, Roles: []rbac.Assignment{{Role: rbac.Auditor}}}
	err := quorum.UserList{Version: 1}.CheckOfficer(standIn)
	if err != nil && !errors.Is(err, quorum.ErrNoKey) {
		return refusal.New(refusal.BadProposal, "name", "%v", err)
	}
	if err := rbac.CheckAssignments(en.Roles); err != nil {
		return refusal.New(refusal.BadProposal, "roles", "%v", err)
	}

	return nil
}

// event returns the entry that records a change to an enrolment.
func (en Enrolment) event(state, by, reason string) audit.Entry {
	var f audit.Fields
	f.Hash(audit.TagSubject, en.Subject())
	f.Text(audit.TagRequester, by)
	f.Text(audit.TagState, state)
	f.Text(audit.TagReason, reason)

	var roles [][]byte
	for _, a := range en.Roles {
		roles = append(roles, []byte(a.String()))
	}
	if len(roles) > 0 {
		f.List(audit.TagRoles, roles...)
	}

	f.Uint64(audit.TagExpires, uint64(en.Expires.Unix()))
	if state == EnrolmentDone {
		var keys [][]byte
		for _, k := range en.Passkeys {
			sum := sha256.Sum256(k.SPKI)
			keys = append(keys, []byte(hex.EncodeToString(sum[:])))
		}
		f.List(audit.TagAttributes, keys...)
	}

	return audit.Event(audit.OpEnrol, f)
}

// Find returns the open enrolment of a secret. Errors: *refusal.Error with NotFound, whatever the reason is: guessing reveals
// nothing.
func (e *Enrolments) Find(ctx context.Context, secret string) (Enrolment, error) {
	en, err := e.Storage.Enrolment(ctx, sha256.Sum256([]byte(secret)))
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return Enrolment{}, fmt.Errorf("reading an enrolment: %w", err)
	}

	open := err == nil && en.State == EnrolmentOpen
	if !open || !en.Expires.After(e.now()) {
		return Enrolment{}, refusal.New(refusal.NoSuchItem, "secret", "this link was used, withdrawn, or has expired; ask for a new one")
	}
	return en, nil
}

// AddPasskey stores a passkey that the link's holder registered. Errors: *refusal.Error, and errors from the audit log.
func (e *Enrolments) AddPasskey(ctx context.Context, secret string, k quorum.Passkey) (Enrolment, error) {
	en, err := e.Find(ctx, secret)
	if err != nil {
		return en, err
	}
	if err := k.Check(); err != nil {
		return en, refusal.New(refusal.BadProposal, "passkey", "%v", err)
	}

	userLists, err := e.Approvals.UserLists(ctx)
	if err != nil {
		return en, err
	}
	if holder, _, taken := userLists.Current().ByPasskey(k.ID); taken {
		return en, refusal.New(refusal.Closed, "passkey", "officer %s already has this passkey", holder.Name)
	}
	if len(en.Passkeys) >= maxPasskeysOfLink {
		return en, refusal.New(refusal.Closed, "passkey", "a link can register at most four passkeys")
	}

	err = e.Ledger.Write(ctx, AddPasskey{ID: en.ID, Passkey: k, At: e.now()})
	switch {
	case errors.Is(err, audit.ErrExists):
		return en, refusal.New(refusal.Closed, "passkey", "this passkey is already registered")
	case errors.Is(err, audit.ErrConflict):
		return en, refusal.New(refusal.Closed, "", "the link was used in the meantime")
	case err != nil:
		return en, fmt.Errorf("storing a passkey: %w", err)
	}

	return e.Find(ctx, secret)
}

// Finish closes the link, with as many passkeys as the person saw: if someone else registered another passkey, the link stays open. If the
// admin token created the link, the user list change is requested at once, and the proposal returned; otherwise an administrator must
// request it. Errors: *refusal.Error, and errors from the audit log.
func (e *Enrolments) Finish(ctx context.Context, secret string, seen int) (Enrolment, *Approval, error) {
	en, err := e.Find(ctx, secret)
	if err != nil {
		return en, nil, err
	}
	if len(en.Passkeys) == 0 {
		return en, nil, refusal.New(refusal.BadProposal, "passkey", "there is no passkey yet")
	}

	// Someone else who has the link could have added a passkey of their own, which would then count as this officer's.
	if len(en.Passkeys) != seen {
		return en, nil, refusal.New(refusal.Closed, "passkey",
			"more passkeys were registered with this link in the meantime; review them first")
	}

	if en.Leaf, err = e.close(ctx, en, EnrolmentDone, quorum.OfficerRequester(en.Name), ""); err != nil {
		return en, nil, err
	}

	en.State = EnrolmentDone

	// The server can ask the officers in the name of the admin token, but not in the name of a person, who must sign the request.
	if en.By != quorum.AdminToken {
		return en, nil, nil
	}

	a, err := e.Ask(ctx, en)
	return en, a, err
}

// Ask requests, as the admin token, a user list that includes an enrolment's passkeys.
func (e *Enrolments) Ask(ctx context.Context, en Enrolment) (*Approval, error) {
	parameters, err := e.Parameters(ctx, en)
	if err != nil {
		return nil, err
	}
	return e.Approvals.Propose(ctx, Ask{Action: quorum.ChangeUserList, Parameters: parameters, Requester: quorum.AdminToken})
}

// Used reports whether passkeys of the enrolment are on the user list, or were: once the officers have removed them, a new link is needed.
func (en Enrolment) Used(h History) bool {
	on := func(r quorum.UserList) bool {
		return slices.ContainsFunc(en.Passkeys, func(k quorum.Passkey) bool { _, _, found := r.ByPasskey(k.ID); return found })
	}
	return on(h.Base) || slices.ContainsFunc(h.Changes, func(c quorum.UserListChange) bool { return on(c.UserList) })
}

// Parameters returns the parameters of [quorum.ChangeUserList] for a completed enrolment, in canonical JSON. Errors: *refusal.Error for an
// enrolment that is used.
func (e *Enrolments) Parameters(ctx context.Context, en Enrolment) ([]byte, error) {
	userLists, err := e.Approvals.UserLists(ctx)
	if err != nil {
		return nil, err
	}

	// The passkeys come from rows of the database, so they are checked against the audit log before officers are asked to trust them.
	if err := e.checkRecorded(ctx, en); err != nil {
		return nil, err
	}
	if en.Used(userLists) {
		return nil, refusal.New(refusal.Closed, "id",
			"the passkeys of this link are already registered, or were removed; create a new link")
	}

	now := userLists.Current()
	return ChangeParameters(now, e.Next(now, en))
}

// ChangeParameters returns the parameters of [quorum.ChangeUserList] from one user list to the next, in canonical JSON.
func ChangeParameters(now, next quorum.UserList) ([]byte, error) {
	digest := now.Digest()
	j, err := json.Marshal(UserListParameters{Before: hex.EncodeToString(digest[:]), UserList: next}, json.Deterministic(true))
	if err != nil {
		return nil, err
	}
	return quorum.CanonicalParameters(j)
}

func (e *Enrolments) close(ctx context.Context, en Enrolment, to, by, reason string) (leaf uint64, err error) {
	at, err := e.Ledger.Append(ctx, en.event(to, by, reason), CloseEnrolment{ID: en.ID, To: to, Passkeys: len(en.Passkeys)})
	if errors.Is(err, audit.ErrConflict) {
		return 0, refusal.New(refusal.Closed, "", "the link was used or withdrawn in the meantime, or has another passkey")
	}
	if err != nil {
		return 0, fmt.Errorf("recording an enrolment: %w", err)
	}
	return at.Index, nil
}

// checkRecorded requires the entry that closed an enrolment to name its officer, roles and passkeys, so that tampering with its rows later
// cannot change the user list.
func (e *Enrolments) checkRecorded(ctx context.Context, en Enrolment) error {
	leaf, err := e.Approvals.cfg.Ledger.Leaf(ctx, en.Leaf)
	if err != nil {
		return fmt.Errorf("reading the entry of an enrolment: %w", err)
	}

	want := en.event(EnrolmentDone, quorum.OfficerRequester(en.Name), "")
	differs := func(f audit.Field) bool {
		v, _ := leaf.Get(f.Tag)
		return !bytes.Equal(v, f.Value)
	}
	sameFields := len(leaf.Fields) == len(want.Fields) && !slices.ContainsFunc(want.Fields, differs)
	if leaf.Op != audit.OpEnrol || !sameFields {
		return refusal.New(refusal.Closed, "id",
			"entry %d, which completed this enrolment, has different passkeys or roles: they were changed since; create a new link",
			en.Leaf)
	}

	return nil
}

// List returns the enrolments that are open, and the newest of the others.
func (e *Enrolments) List(ctx context.Context) ([]Enrolment, error) {
	all, err := e.Storage.Enrolments(ctx, 2*maxEnrolments)
	if err != nil {
		return nil, fmt.Errorf("listing enrolments: %w", err)
	}
	slices.SortStableFunc(all, func(a, b Enrolment) int { return b.Created.Compare(a.Created) })
	return all, nil
}

// Named returns the enrolment of an ID. Errors: *refusal.Error with NotFound.
func (e *Enrolments) Named(ctx context.Context, id string) (Enrolment, error) {
	all, err := e.List(ctx)
	if err != nil {
		return Enrolment{}, err
	}
	for _, en := range all {
		if en.ID == id {
			return en, nil
		}
	}
	return Enrolment{}, refusal.New(refusal.NoSuchItem, "id", "there is no enrolment with this id")
}

// Withdraw revokes an open link. Errors: *refusal.Error, and errors from the audit log.
func (e *Enrolments) Withdraw(ctx context.Context, id, by, reason string) error {
	en, err := e.Named(ctx, id)
	if err != nil {
		return err
	}
	_, err = e.close(ctx, en, EnrolmentWithdrawn, by, reason)
	return err
}

// RP returns the relying party of new passkeys, and the origins from which they sign.
func (e *Enrolments) RP(ctx context.Context) (rpID string, origins []string, err error) {
	userLists, err := e.Approvals.UserLists(ctx)
	if err != nil {
		return "", nil, err
	}
	if r := userLists.Current(); r.RPID != "" {
		return r.RPID, r.Origins, nil
	}
	return e.RPID, e.Origins, nil
}

// Next returns the user list that follows r, with the passkeys and roles of an enrolment.
func (e *Enrolments) Next(r quorum.UserList, en Enrolment) quorum.UserList {
	r = r.Successor()
	if r.RPID == "" {
		r.RPID = e.RPID
		r.Origins = slices.Clone(e.Origins)
	}

	i := slices.IndexFunc(r.Officers, func(o quorum.Officer) bool { return o.Name == en.Name })
	if i < 0 {
		i = len(r.Officers)
		r.Officers = append(r.Officers, quorum.Officer{Name: en.Name})
	}

	o := &r.Officers[i]
	for _, k := range en.Passkeys {
		if !slices.ContainsFunc(o.Passkeys, func(have quorum.Passkey) bool { return bytes.Equal(have.ID, k.ID) }) {
			o.Passkeys = append(slices.Clip(o.Passkeys), k)
		}
	}

	if len(en.Roles) > 0 {
		o.Roles = slices.Clone(en.Roles)
	}

	return r
}
