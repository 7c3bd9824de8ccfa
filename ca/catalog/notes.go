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

// Note is what people wrote about a certificate. An issuer's certificates of one [Lineage] share it, so it outlives renewals.
// It also follows the lineage to another issuer, but only between people whose roles are not limited by issuer.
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
	return utf8.ValidString(n.Owner) && utf8.ValidString(n.Text) &&
		utf8.RuneCountInString(n.Owner) <= MaxOwner && utf8.RuneCountInString(n.Text) <= MaxText &&
		!strings.ContainsFunc(n.Owner, func(r rune) bool { return r == '"' || unicode.IsControl(r) }) && !strings.ContainsRune(n.Text, 0)
}

// Lineage returns the [ca.Lineage] of a certificate.
func Lineage(c *ca.Certificate) [16]byte {
	var subject []byte
	if len(c.Names) == 0 {
		subject = []byte(c.Issuer + "/" + c.Serial) // of some imported certificates nothing else is known
		if x, err := certfile.Parse(c.DER); err == nil {
			subject = x.RawSubject
		}
	}
	return ca.Lineage(c.Profile, c.Names, subject)
}

// NoteKey says which certificates a note is about.
type NoteKey struct {
	Lineage [16]byte
	Issuer  string // "": those of all issuers that have no note of their own
}

// AnyIssuer reports whether none of a reader's scopes is limited to an issuer.
func AnyIssuer(within []ca.Scope) bool {
	return !slices.ContainsFunc(within, func(s ca.Scope) bool { return s.Issuer != "" })
}

// Notes returns the note of each certificate, for a reader with the scopes of [ca.Query]; zero if it has none.
func (c *Catalog) Notes(ctx context.Context, within []ca.Scope, of ...*ca.Certificate) ([]Note, error) {
	if len(of) == 0 {
		return nil, nil
	}

	lineages := make([][16]byte, len(of))
	for i, one := range of {
		lineages[i] = Lineage(one)
	}

	found, err := c.Storage.Notes(ctx, lineages)
	out := make([]Note, len(of))
	for i, l := range lineages {
		var own bool
		if out[i], own = found[NoteKey{l, of[i].Issuer}]; !own && AnyIssuer(within) {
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
// It is forgotten after [BrowserKeyLife].
type PutBrowserKey struct {
	SPKI [32]byte // SHA-256
	Author
	Settled bool
}

// BrowserKeyLife is longer than any request waits for approval.
const BrowserKeyLife = 90 * 24 * time.Hour

// Projection marks the types as audit.Projection; dbstore applies them.
func (PutNote) Projection()       {}
func (Dismiss) Projection()       {}
func (PutBrowserKey) Projection() {}
