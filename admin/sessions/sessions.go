// Package sessions defines a console session and how it is written. Both the console and the database import it, so that every node of a
// cluster knows the sessions that another node opened.
package sessions

import (
	"crypto/sha256"
	"encoding/json/v2"
	"fmt"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
)

// The limits of a session, and how many there are at a time: in all, and of one person.
const (
	IdleTimeout  = 15 * time.Minute
	MaxAge       = 8 * time.Hour
	Max          = 256
	MaxPerPerson = 16
)

// The kinds of sessions: how the user signed in. These values are stored in the database.
const (
	Officer = "officer" // with a passkey of the user list
	OIDC    = "oidc"    // by an OpenID provider
)

// ID is how the database knows a session: SHA-256 of what the browser has.
type ID [sha256.Size]byte

// IDOf returns the ID of a browser's secret.
func IDOf(secret string) ID { return sha256.Sum256([]byte(secret)) }

// Session is a browser that signed in.
type Session struct {
	Kind          string
	Subject       string   // name of the officer, or subject of the provider
	Credential    []byte   // ID of the passkey that signed in
	Entry         [32]byte // digest of the officer's entry on the user list, or of the provider's settings: a change revokes the session
	Roles         string   // of an OIDC user, as JSON; "" for officers, whose roles are on the user list
	Created       time.Time
	Seen          time.Time  // to the minute
	Authenticated time.Time  // last authentication
	Form          string     // token of its forms
	Op            audit.OpID // of its entries in the audit log
}

// Ended reports whether the session has expired.
func (s Session) Ended(now time.Time) bool {
	return now.Sub(s.Seen) >= IdleTimeout || now.Sub(s.Created) >= MaxAge
}

// EntryDigest covers an officer's entry on the user list and the relying party. A session is revoked when it changes.
func EntryDigest(r quorum.UserList, o quorum.Officer) ([32]byte, error) {
	b, err := json.Marshal(o, json.Deterministic(true))
	if err != nil {
		return [32]byte{}, fmt.Errorf("the entry of officer %s: %w", o.Name, err)
	}
	return audit.Digest("console-entry", append([]byte(r.RPID+"\n"), b...)), nil
}

// Put stores a session in place of the browser's previous session (zero: none). Expired sessions are removed. If there are too many, for
// this user or in total, the session idle longest is dropped.
type Put struct {
	ID       ID
	Replaces ID
	Session
}

// Rotate gives a session a new ID and form token after a step-up. A missing session is audit.ErrConflict.
type Rotate struct {
	From, To ID
	Form     string
	At       time.Time
}

// Touch notes that a session is used.
type Touch struct {
	ID ID
	At time.Time
}

// Close ends a session; a missing session is not an error.
type Close struct{ ID ID }

// Spend notes that a challenge was answered. A challenge that was answered before is audit.ErrExists. After Expires it is rejected anyway.
type Spend struct {
	Challenge [32]byte // SHA-256
	Expires   time.Time
	At        time.Time
}

// View is a saved search.
type View struct{ Name, Query string }

// MaxViews is how many views one person has at most.
const MaxViews = 50

// PutView keeps a view of a person, in place of the view with its name. A view beyond the limit is audit.ErrConflict.
type PutView struct {
	Kind, Subject string // as in [Session]
	View
}

// DropView forgets a view; a missing view is not an error.
type DropView struct{ Kind, Subject, Name string }

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (Put) RowChange()      {}
func (Rotate) RowChange()   {}
func (Touch) RowChange()    {}
func (Close) RowChange()    {}
func (Spend) RowChange()    {}
func (PutView) RowChange()  {}
func (DropView) RowChange() {}
