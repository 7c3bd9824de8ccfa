package kit

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/audit"
)

// SessionStore keeps the sessions of all nodes; package dbstore/sessions implements it.
type SessionStore interface {
	// Session finds a session, ended or not, or returns audit.ErrNotFound.
	Session(ctx context.Context, id sessions.ID) (sessions.Session, error)
	// Write makes the row changes of package sessions durable, all or none, before it returns nil.
	Write(ctx context.Context, p ...audit.RowChange) error
}

// Sessions opens, finds and closes the sessions of browsers.
type Sessions struct {
	Store     SessionStore
	UserLists func(ctx context.Context) (admin.History, error)
	// Provider is the OpenID provider, if there is one. Sessions that were opened under another fingerprint have ended.
	Provider interface{ Fingerprint() [32]byte } `optional:"true"`
	// Lineage extends roles to the successors of issuers.
	Lineage admin.Lineage `optional:"true"`
}

// touchTime is the shortest interval between two writes of a session's last use.
const touchTime = time.Minute

// FreshTime is how long after an authentication dangerous operations are allowed without a step-up.
const FreshTime = 2 * time.Minute

// CookieName has the prefix that makes browsers insist on Secure, Path=/ and no Domain,
// so that no sub-domain can set it (RFC 6265bis §4.1.3.2).
const CookieName = "__Host-chancery"

// Session is what the server knows of a signed-in browser, and who that is now: the officer is looked up on the user list in force with
// every request.
type Session struct {
	sessions.Session
	ID        sessions.ID
	Principal admin.Principal
	Officer   quorum.Officer
	UserList  quorum.UserList
}

// randomHex is 256 random bits in hex.
func randomHex() string {
	var b [32]byte
	rand.Read(b[:]) // never fails (crypto/rand, since Go 1.24)
	return hex.EncodeToString(b[:])
}

// Find returns the session of a request, or nil. Polling passes touch = false, so that an open page does not keep an absent user signed in.
// An officer who left the user list, or whose entry changed, is signed out.
func (m *Sessions) Find(r *Request, touch bool) (*Session, error) {
	id := sessionID(r.Request)
	if id == "" {
		return nil, nil
	}

	ctx, now := r.Context(), r.Site.Now()
	s := &Session{ID: sessions.IDOf(id)}
	var err error
	if s.Session, err = m.Store.Session(ctx, s.ID); errors.Is(err, audit.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading a session: %w", err)
	}
	if s.Ended(now) {
		return nil, nil
	}

	known, err := m.identify(ctx, s)
	if err != nil {
		return nil, err
	}

	if !known {
		r.Site.Log.Info("signed out: the users or approval rules changed", "id", r.ID, "officer", s.Subject)
		if err := m.Store.Write(ctx, sessions.Close{ID: s.ID}); err != nil {
			r.Site.Log.Warn("a session could not be removed; it is refused all the same", "id", r.ID, "err", err)
		}
		return nil, nil
	}

	if touch && now.Sub(s.Seen) >= touchTime {
		if err := m.Store.Write(ctx, sessions.Touch{ID: s.ID, At: now}); err != nil {
			r.Site.Log.Warn("the use of a session could not be noted; it may end earlier", "id", r.ID, "err", err)
		}
	}

	return s, nil
}

// identify finds the user of a session. Unknown kinds are refused.
func (m *Sessions) identify(ctx context.Context, s *Session) (bool, error) {
	if s.Kind == sessions.OIDC {
		return m.identifyOIDC(s)
	}
	if s.Kind != sessions.Officer {
		return false, nil
	}

	h, err := m.UserLists(ctx)
	if err != nil {
		return false, err
	}
	s.UserList = h.Current()
	var ok bool
	if s.Officer, ok = s.UserList.Officer(s.Subject); !ok {
		return false, nil
	}

	digest, err := sessions.EntryDigest(s.UserList, s.Officer)
	s.Principal = admin.PrincipalOf(s.UserList, s.Officer).Following(m.Lineage)
	return digest == s.Entry, err
}

// IsFresh reports whether the user authenticated within [FreshTime].
func (s *Session) IsFresh(now time.Time) bool { return now.Sub(s.Authenticated) < FreshTime }

// OpenForOfficer makes a session for an officer who signed in with a passkey, in place of the session that the browser had.
func (m *Sessions) OpenForOfficer(
	ctx context.Context, w http.ResponseWriter, r *Request, userList quorum.UserList, o quorum.Officer, credential []byte, op audit.OpID,
) error {
	entry, err := sessions.EntryDigest(userList, o)
	if err != nil {
		return err
	}

	var had sessions.ID
	if old := sessionID(r.Request); old != "" {
		had = sessions.IDOf(old)
	}

	return m.Open(ctx, w, r, had,
		sessions.Session{Kind: sessions.Officer, Subject: o.Name, Credential: credential, Entry: entry, Authenticated: r.Site.Now(),
			Op: op})
}

// Open stores a new session in place of the session that the browser had (zero: none).
func (m *Sessions) Open(ctx context.Context, w http.ResponseWriter, r *Request, had sessions.ID, s sessions.Session) error {
	id, now := randomHex(), r.Site.Now()
	s.Created, s.Seen, s.Form = now, now, randomHex()
	put := sessions.Put{ID: sessions.IDOf(id), Replaces: had, Session: s}
	if err := m.Store.Write(ctx, put); err != nil {
		return fmt.Errorf("opening a session: %w", err)
	}
	http.SetCookie(w, sessionCookie(id, 0))
	return nil
}

// Rotate gives the session of a request a new id: the old id becomes invalid.
func (m *Sessions) Rotate(ctx context.Context, w http.ResponseWriter, r *Request) error {
	id := randomHex()
	err := m.Store.Write(ctx, sessions.Rotate{From: r.Session.ID, To: sessions.IDOf(id), Form: randomHex(), At: r.Site.Now()})
	if errors.Is(err, audit.ErrConflict) { // signed out meanwhile
		return Failure{Status: http.StatusForbidden, Text: "error.formToken"}
	}
	if err != nil {
		return fmt.Errorf("renewing a session: %w", err)
	}
	http.SetCookie(w, sessionCookie(id, 0))
	return nil
}

// sessionID is the id that a browser presents; "" if it has none, or several of which
// only one can be ours.
func sessionID(r *http.Request) string {
	found := r.CookiesNamed(CookieName)
	if len(found) != 1 || len(found[0].Value) != 64 {
		return ""
	}
	return found[0].Value
}

func sessionCookie(value string, age int) *http.Cookie {
	return &http.Cookie{
		Name:     CookieName,
		Value:    value,
		Path:     "/",
		Secure:   true,
		HttpOnly: true,
		SameSite: http.SameSiteStrictMode,
		MaxAge:   age,
	}
}

// identifyOIDC finds the user of an OIDC session. It is refused if the provider's settings have changed.
func (m *Sessions) identifyOIDC(s *Session) (bool, error) {
	if m.Provider == nil || s.Entry != m.Provider.Fingerprint() {
		return false, nil
	}
	who, err := sessions.SignedOn(s.Subject, s.Roles)
	if err != nil {
		return false, err
	}
	s.Principal = who.Following(m.Lineage)
	return true, nil
}

// HasFormToken reports whether a form token belongs to the session.
func (s *Session) HasFormToken(token string) bool {
	return subtle.ConstantTimeCompare([]byte(token), []byte(s.Form)) == 1
}

// Close ends the session of a request. The browser drops its cookie even if the store fails.
func (m *Sessions) Close(ctx context.Context, w http.ResponseWriter, r *Request) error {
	http.SetCookie(w, sessionCookie("", -1))
	dropAllTokens(w, r)
	if err := m.Store.Write(ctx, sessions.Close{ID: r.Session.ID}); err != nil {
		return fmt.Errorf("ending a session: %w", err)
	}
	return nil
}
