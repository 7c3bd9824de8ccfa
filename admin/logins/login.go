// Package logins lets a person log in at the command line by confirming in the console, as in the device authorization grant
// (RFC 8628).
//
// The terminal generates its own token and sends only the digest, so no answer of the server and no row of the database holds a credential,
// and a code that someone overhears gives them nothing. The person must type the code: no link contains it (RFC 8628 §5.4). The login then
// has the person's roles until it expires, is revoked, or their entry on the user list changes.
package logins

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"strings"
	"time"
	"unicode"

	"chancery/admin/sessions"
	"chancery/audit"
)

const (
	// CodeLifetime is how long a code can be confirmed.
	CodeLifetime = 10 * time.Minute
	// Lifetime is how long a login lasts: as long as a session of the console at most.
	Lifetime = sessions.MaxAge
	// FreshTime is how long after its confirmation a login may grant access to others, for which the console asks for the
	// passkey again.
	FreshTime = 15 * time.Minute
	// MaxPerPerson is how many logins one person has at a time.
	MaxPerPerson = 16
)

// tokenPrefix marks these tokens, for scanners of leaked secrets and to distinguish them from others.
const tokenPrefix = "chl_"

// IsToken distinguishes the tokens of logins from other tokens.
func IsToken(token string) bool { return strings.HasPrefix(token, tokenPrefix) }

// Digest is how the server knows a token: its SHA-256.
type Digest [sha256.Size]byte

// DigestOf returns the digest of a token.
func DigestOf(token string) Digest { return sha256.Sum256([]byte(token)) }

// Login is a terminal that waits for a confirmation, or has been confirmed.
type Login struct {
	ID      string     // 16 hex digits
	Op      audit.OpID // of its entries in the audit log
	Token   Digest
	Code    string    // as [ParseCode] returns it; "" once it is confirmed
	Device  string    // what the terminal calls itself; nobody has checked it
	Address string    // the address from which the terminal connected
	Created time.Time // when the terminal asked, and later when the login was confirmed
	Expires time.Time
	Person
}

// Person is who confirmed a login. The fields are as in a [sessions.Session], but see [tenure] for an officer's Entry.
type Person struct {
	Kind, Subject string
	Entry         [32]byte
	Roles         string
}

// Waits reports whether nobody has confirmed the login yet.
func (l Login) Waits() bool { return l.Code != "" }

// clockSlack is how far the clocks of nodes may differ. A login from further ahead was made while the clock was wrong.
const clockSlack = 5 * time.Minute

func (l Login) validAt(now time.Time) bool {
	return now.Before(l.Expires) && now.After(l.Created.Add(-clockSlack))
}

// Put stores a login that waits, and removes those that have expired. A token or code that is in use is audit.ErrExists.
type Put struct{ Login }

// Confirm gives a waiting login its person and its new times. A login that is not waiting is audit.ErrConflict.
type Confirm struct{ Login }

// End removes a login. A login that is missing, or whose code is no longer Code, is audit.ErrConflict.
type End struct{ ID, Code string }

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (Put) RowChange()     {}
func (Confirm) RowChange() {}
func (End) RowChange()     {}

// Storage reads the rows that the row changes wrote, whether it has expired or not. Package dbstore implements it.
type Storage interface {
	// ByToken and ByCode return audit.ErrNotFound if there is none.
	ByToken(ctx context.Context, token Digest) (Login, error)
	ByCode(ctx context.Context, code string) (Login, error)
	// Confirmed lists the logins that are no longer waiting, newest first.
	Confirmed(ctx context.Context) ([]Login, error)
}

// A code has 8 of these letters, which spell no words: 34 bits (RFC 8628 §6.1).
const (
	codeLetters = "BCDFGHJKLMNPQRSTVWXZ"
	codeLength  = 8
)

func newCode() string {
	var code []byte
	for len(code) < codeLength {
		var b [1]byte
		rand.Read(b[:]) // never fails

		// Rejection sampling gives every letter the same chance.
		if n := int(b[0] % 32); n < len(codeLetters) {
			code = append(code, codeLetters[n])
		}
	}
	return ParseCode(string(code))
}

// ParseCode returns a code as it is shown, such as BCDF-GHJK, or "" if the text is not one. It accepts small letters, the wide
// letters of a Japanese keyboard, and any spaces and dashes.
func ParseCode(typed string) string {
	var code []byte
	for _, r := range typed {
		if r >= 'Ａ' && r <= 'ｚ' {
			r += 'A' - 'Ａ'
		}
		if r >= 'a' && r <= 'z' {
			r += 'A' - 'a'
		}

		switch {
		case strings.ContainsRune(codeLetters, r):
			code = append(code, byte(r))
		case !unicode.In(r, unicode.White_Space, unicode.Dash, unicode.Cf) && r != 'ー':
			return ""
		}
	}

	if len(code) != codeLength {
		return ""
	}

	return string(code[:codeLength/2]) + "-" + string(code[codeLength/2:])
}
