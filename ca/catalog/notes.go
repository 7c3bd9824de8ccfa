package catalog

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"chancery/ca"
	"chancery/internal/certfile"
)

// Author is who changed something, and when.
type Author struct {
	By string // a requester
	At time.Time
}

// Note is what users wrote about a certificate. An issuer's certificates of one [Lineage] share it, so it outlives renewals. It also
// follows the lineage to another issuer, but only between users whose roles are not limited by issuer.
type Note struct {
	Owner string
	Text  string
	Author
}

// The limits of a [Note], in characters.
const (
	MaxOwner = 100
	MaxText  = 2000
)

// Valid reports whether a note can be stored, and its owner searched for.
func (n Note) Valid() bool {
	validText := isTextWithin(n.Text, MaxText) && !strings.ContainsRune(n.Text, 0)
	unsearchable := strings.ContainsFunc(n.Owner, func(r rune) bool { return r == '"' || unicode.IsControl(r) })
	validOwner := isTextWithin(n.Owner, MaxOwner) && !unsearchable
	return validText && validOwner
}

// isTextWithin reports whether s is UTF-8 of at most limit characters.
func isTextWithin(s string, limit int) bool {
	return utf8.ValidString(s) && utf8.RuneCountInString(s) <= limit
}

// Lineage returns the [ca.Lineage] of a certificate.
func Lineage(c *ca.Certificate) [16]byte {
	var subject []byte
	if len(c.Names) == 0 {
		// Of some imported certificates only issuer and serial are known. Each of those is a lineage of its own.
		subject = []byte(c.Issuer + "/" + c.Serial)
		if x, err := certfile.Parse(c.DER); err == nil {
			subject = x.RawSubject
		}
	}
	return ca.Lineage(c.Profile, c.Names, subject)
}

// NoteKey says which certificates a note is about.
type NoteKey struct {
	Lineage [16]byte
	Issuer  string // if empty, the note applies under every issuer that has no note of its own
}

// AnyIssuer reports whether none of a reader's scopes is limited to an issuer.
func AnyIssuer(within []ca.Scope) bool {
	return !slices.ContainsFunc(within, func(s ca.Scope) bool { return s.Issuer != "" })
}

// Notes returns the note of each certificate, for a reader with the scopes of [ca.Query]; zero if it has none.
func (c *Catalog) Notes(ctx context.Context, within []ca.Scope, certs ...*ca.Certificate) ([]Note, error) {
	if len(certs) == 0 {
		return nil, nil
	}

	lineages := make([][16]byte, len(certs))
	for i, cert := range certs {
		lineages[i] = Lineage(cert)
	}

	// The note that all issuers share may have been written about a certificate that a limited reader must not see.
	found, err := c.Storage.Notes(ctx, lineages)
	out := make([]Note, len(certs))
	for i, l := range lineages {
		var own bool
		if out[i], own = found[NoteKey{l, certs[i].Issuer}]; !own && AnyIssuer(within) {
			out[i] = found[NoteKey{Lineage: l}]
		}
	}

	return out, err
}

// PutNote replaces the note of a lineage.
type PutNote struct {
	NoteKey
	Note
	AnyIssuer bool // the author's role is not limited by issuer
	KeepText  bool // only the owner changes
}

// Dismiss records that the expired certificate of a done entry needs no successor. A zero Author undoes that. A certificate
// that has not expired is unchanged.
type Dismiss struct {
	Done uint64
	Author
}

// PutBrowserKey notes that a private key exists only in the browser of By, or with Settled that this needs no more attention.
// It is forgotten after [BrowserKeyLifetime].
type PutBrowserKey struct {
	SPKI [32]byte // SHA-256
	Author
	Settled bool
}

// BrowserKeyLifetime is longer than any request waits for approval.
const BrowserKeyLifetime = 90 * 24 * time.Hour

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (PutNote) RowChange()       {}
func (Dismiss) RowChange()       {}
func (PutBrowserKey) RowChange() {}
