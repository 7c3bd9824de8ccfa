package logins

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/sessions"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
)

// Service opens, recognises and ends logins, on any node.
type Service struct {
	Ledger  admin.EnrolmentLedger
	Storage Storage
	Users   admin.UserListSource
	// Provider is the OpenID provider, if there is one. Logins that were confirmed under other settings are no longer valid.
	Provider interface{ Fingerprint() [32]byte } `optional:"true"`
	Now      func() time.Time
}

// ErrUnknown is returned for a token or code that is not valid, whatever the reason.
var ErrUnknown = errors.New("there is no such login, or it is no longer valid")

// maxDevice is the longest name of a terminal, in bytes.
const maxDevice = 100

// Ask stores a terminal's request to log in. Anyone can call it, so the caller limits the rate.
func (s *Service) Ask(ctx context.Context, token Digest, device, address string) (Login, error) {
	now := s.Now().UTC().Truncate(time.Second)
	one := Login{
		Op: audit.NewOpID(), Token: token, Code: newCode(), Device: audit.Text(device, maxDevice), Address: address,
		Created: now, Expires: now.Add(CodeLifetime),
	}
	id := audit.Digest("login", one.Op[:])
	one.ID = hex.EncodeToString(id[:8])

	err := s.Ledger.Write(ctx, Put{one})
	if errors.Is(err, audit.ErrExists) {
		return one, refusal.New(refusal.Closed, "", "this login was already started; start a new one")
	}

	return one, err
}

// unlessEnded takes the result of reading a login, and turns a login that is missing or has expired into [ErrUnknown].
func (s *Service) unlessEnded(one Login, err error) (Login, error) {
	switch {
	case errors.Is(err, audit.ErrNotFound):
		return Login{}, ErrUnknown
	case err != nil:
		return Login{}, fmt.Errorf("reading a login: %w", err)
	case !one.validAt(s.Now()):
		return Login{}, ErrUnknown
	}
	return one, nil
}

// Find returns the login of a token, waiting or confirmed, or [ErrUnknown].
func (s *Service) Find(ctx context.Context, token string) (Login, error) {
	if !IsToken(token) {
		return Login{}, ErrUnknown
	}
	return s.unlessEnded(s.Storage.ByToken(ctx, DigestOf(token)))
}

// Waiting returns the login whose code a person typed, or [ErrUnknown].
func (s *Service) Waiting(ctx context.Context, typed string) (Login, error) {
	code := ParseCode(typed)
	if code == "" {
		return Login{}, ErrUnknown
	}
	return s.unlessEnded(s.Storage.ByCode(ctx, code))
}

// Confirm gives a waiting login to the person of a console session. Errors: [ErrUnknown], *refusal.Error, and errors from the audit log.
func (s *Service) Confirm(ctx context.Context, one Login, by sessions.Session) error {
	one.Person = Person{Kind: by.Kind, Subject: by.Subject, Entry: by.Entry, Roles: by.Roles}
	if by.Kind == sessions.Officer {
		history, err := s.Users.UserLists(ctx)
		if err != nil {
			return err
		}
		one.Entry = tenure(history, by.Subject, by.Entry)
	}

	who, err := s.principal(ctx, one)
	if err != nil {
		return err
	}

	own, err := s.list(ctx, func(a Active) bool { return a.Requester == who.Requester() })
	if err != nil {
		return err
	}
	if len(own) >= MaxPerPerson {
		return refusal.New(refusal.Closed, "", "you already have %d command-line logins; revoke one first", MaxPerPerson)
	}

	one.Created = s.Now().UTC().Truncate(time.Second)
	one.Expires = one.Created.Add(Lifetime)

	// The update requires the login to be still waiting, so of two users who type the same code only one succeeds.
	_, err = s.Ledger.Append(ctx, one.event(who.Requester(), "signed in at the command line", ""), Confirm{one})
	if errors.Is(err, audit.ErrConflict) {
		return ErrUnknown
	}

	return err
}

// Deny rejects a waiting login. Errors: [ErrUnknown], and errors from the audit log.
func (s *Service) Deny(ctx context.Context, one Login, by admin.Principal) error {
	_, err := s.Ledger.Append(ctx, one.event(by.Requester(), "denied a command-line login", ""), End{ID: one.ID, Code: one.Code})
	if errors.Is(err, audit.ErrConflict) {
		return ErrUnknown
	}
	return err
}

func (l Login) event(requester, outcome, reason string) audit.Entry {
	var f audit.Fields
	f.Text(audit.TagRequester, requester)
	f.Text(audit.TagOutcome, outcome)
	f.Text(audit.TagReason, reason)
	e := audit.Event(audit.OpSession, f)
	e.ID = l.Op
	e.Private = []audit.Private{{Tag: audit.TagAddress, Value: l.Address}}
	return e
}

// Principal returns the person who holds a token, with their roles of this moment, or [ErrUnknown].
func (s *Service) Principal(ctx context.Context, token string) (admin.Principal, error) {
	one, err := s.Find(ctx, token)
	if err != nil {
		return admin.Principal{}, err
	}

	who, err := s.principal(ctx, one)
	if err != nil {
		return admin.Principal{}, err
	}
	who.Login = one.ID
	who.Expires = one.Expires
	who.Stale = s.Now().Sub(one.Created) >= FreshTime
	return who, nil
}

func (s *Service) principal(ctx context.Context, one Login) (admin.Principal, error) {
	switch one.Kind {
	case sessions.Officer:
		return s.officer(ctx, one.Person)
	case sessions.OIDC:
		// The stored roles followed from the settings at that time, so they become invalid when the settings change.
		if s.Provider == nil || s.Provider.Fingerprint() != one.Entry {
			break
		}
		return sessions.SignedOn(one.Subject, one.Roles)
	}
	return admin.Principal{}, ErrUnknown
}

func (s *Service) officer(ctx context.Context, p Person) (admin.Principal, error) {
	history, err := s.Users.UserLists(ctx)
	if err != nil {
		return admin.Principal{}, err
	}

	userList := history.Current()
	o, listed := userList.Officer(p.Subject)
	entry, err := sessions.EntryDigest(userList, o)
	if err != nil {
		return admin.Principal{}, err
	}
	if !listed || tenure(history, p.Subject, entry) != p.Entry {
		return admin.Principal{}, ErrUnknown
	}

	return admin.PrincipalOf(userList, o), nil
}

// tenure returns a digest of an officer's entry on the user list, together with the number of the change since which that entry has been
// the same. A login is revoked when this digest changes. It therefore stays revoked even if the officers undo the change that revoked it.
func tenure(h admin.History, officer string, entry [32]byte) [32]byte {
	since := len(h.Changes)
	for ; since > 0; since-- {
		before := admin.History{Base: h.Base, Changes: h.Changes[:since-1]}.Current()
		o, _ := before.Officer(officer)

		// After an error the digest is zero, and so differs too.
		if then, _ := sessions.EntryDigest(before, o); then != entry {
			break
		}
	}
	return audit.Digest("login-tenure", fmt.Appendf(entry[:], "%d", since))
}

// Active is a login that works.
type Active struct {
	Login
	Requester string // its person
}

// RevocableBy reports whether the login is the principal's own, or the principal manages users.
func (a Active) RevocableBy(p admin.Principal) bool {
	return a.Requester == p.Requester() || p.May(rbac.ManageOfficers, rbac.Resource{})
}

// List returns a principal's own logins, newest first, and the logins of others if it may see who the users are.
func (s *Service) List(ctx context.Context, by admin.Principal) ([]Active, error) {
	return s.list(ctx, func(a Active) bool {
		return a.Requester == by.Requester() || by.May(rbac.ReadOfficers, rbac.Resource{})
	})
}

func (s *Service) list(ctx context.Context, wanted func(Active) bool) (out []Active, err error) {
	all, err := s.Storage.Confirmed(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing logins: %w", err)
	}

	for _, one := range all {
		who, err := s.principal(ctx, one)
		if errors.Is(err, ErrUnknown) {
			continue
		}
		if err != nil {
			return nil, err
		}

		a := Active{Login: one, Requester: who.Requester()}
		if one.validAt(s.Now()) && wanted(a) {
			out = append(out, a)
		}
	}

	return out, nil
}

// Revoke invalidates a login at once. Errors: *refusal.Error, and errors from the audit log.
func (s *Service) Revoke(ctx context.Context, by admin.Principal, id, reason string) error {
	all, err := s.List(ctx, by)
	if err != nil {
		return err
	}

	missing := refusal.New(refusal.NoSuchItem, "id", "there is no command-line login with this ID")
	i := slices.IndexFunc(all, func(a Active) bool { return a.ID == id })
	if i < 0 {
		return missing
	}

	one := all[i]
	if !one.RevocableBy(by) {
		return refusal.New(refusal.NotAllowed, "id", "only its holder, or an administrator who has just logged in, can revoke a login")
	}

	if by.Login != id {
		reason = strings.TrimSuffix("revoked by "+by.Requester()+": "+reason, ": ")
	}

	_, err = s.Ledger.Append(ctx, one.event(one.Requester, "signed out at the command line", reason), End{ID: id})
	if errors.Is(err, audit.ErrConflict) {
		return missing
	}

	return err
}
