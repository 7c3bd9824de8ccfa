// Package policy keeps what officers put into force besides keys and users: certificate profiles, settings of issuers, ACME provisioners.
//
// Each is a [Document]: JSON of a kind and a name, in versions that never change. Writing a draft puts nothing into force; that is a
// sensitive operation ([Activate]) whose text names the digest of the exact JSON, so that officers sign what they have read. The entry of
// the audit log that puts a version into force names the same digest, and a document that differs from its entry is refused: the database
// alone cannot change a policy.
//
// The [Book] knows versions, digests and drafts, but not what a document means. Each kind brings its own [Check]: profiles
// and issuer settings from package ca, provisioners from package acme.
package policy

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/jsondoc"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// State of a version.
type State string

// The states. At most one version per kind and name is active.
const (
	Draft    State = "draft"
	Active   State = "active"
	Replaced State = "replaced" // by a later activation
	Retired  State = "retired"  // taken out of force without a successor
)

// Document is one version of a policy.
type Document struct {
	Kind    string // e.g. "profile"
	Name    string
	Version uint64 // from 1 on, by kind and name
	State   State
	JSON    []byte // canonical (RFC 8785)
	Author  string // requester who wrote the draft
	Made    time.Time
	Leaf    uint64 // entry that put this version into force; 0: none did
}

// Digest is H("policy", kind ‖ 0 ‖ name ‖ 0 ‖ JSON): what officers sign.
func (d Document) Digest() [32]byte { return Digest(d.Kind, d.Name, d.JSON) }

// Digest computes the same value as [Document.Digest]; json is canonical.
func Digest(kind, name string, json []byte) [32]byte {
	return audit.Digest("policy", slices.Concat([]byte(kind), []byte{0}, []byte(name), []byte{0}, json))
}

// Put writes a draft; its version is the next version. Errors: audit.ErrExists if someone else wrote that version concurrently.
type Put struct{ Document }

// Enforce commits with the OpPolicy entry that puts a version into force, or, with version 0, deactivates the current one.
// audit.ErrConflict if the version does not exist.
type Enforce struct {
	Kind, Name string
	Version    uint64
	JSON       []byte // of that version, for the decision journal
}

// Reinstate writes a document and puts it into force, with the entry of a recovery or a restore.
type Reinstate struct{ Document }

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (Put) RowChange()       {}
func (Enforce) RowChange()   {}
func (Reinstate) RowChange() {}

// Storage reads the rows that the row changes have written.
type Storage interface {
	// ActivePolicies returns the documents in force.
	ActivePolicies(ctx context.Context) ([]Document, error)
	// PolicyVersions lists the versions of one document, newest first, or, with name "", the newest version of each document of the kind
	// and the version in force.
	PolicyVersions(ctx context.Context, kind, name string) ([]Document, error)
}

// Ledger has the methods that the book needs from *audit.Ledger.
type Ledger interface {
	Leaf(ctx context.Context, index uint64) (audit.Leaf, error)
	Append(ctx context.Context, e audit.Entry, p ...audit.RowChange) (audit.Appended, error)
	Write(ctx context.Context, p ...audit.RowChange) error
	OnForeign(fn func(index uint64, leaf audit.Leaf))
}

// Check reads a document of a kind and refuses what could not be used; its error is meant for the author.
type Check func(name string, json []byte) error

// Source returns the policies in force. [Book] implements it.
type Source interface {
	InForce(ctx context.Context) (*Set, error)
}

// Book is where documents are written, put into force and found.
type Book struct {
	ledger Ledger
	st     Storage
	kinds  map[string]Check

	reloading *semaphore.Weighted // one reload at a time; not a mutex, so that waiting ends with the context
	set       atomic.Pointer[Set]
	// The set is stale while these differ. A flag cleared at the start of a reload would let others use the old set meanwhile.
	changes atomic.Uint64 // by this node and others
	loaded  atomic.Uint64 // how many of them the set has
}

// Set is everything that is in force at one time. It never changes.
type Set struct{ documents map[[2]string]Document }

// NewSet makes a set of documents.
func NewSet(docs ...Document) *Set {
	s := &Set{documents: map[[2]string]Document{}}
	for _, d := range docs {
		s.documents[[2]string{d.Kind, d.Name}] = d
	}
	return s
}

// Find returns the document of a kind and name that is in force.
func (s *Set) Find(kind, name string) (Document, bool) {
	d, ok := s.documents[[2]string{kind, name}]
	return d, ok
}

// With returns the policies that would be in force after some changes.
func (s *Set) With(changes ...Change) *Set {
	next := &Set{documents: maps.Clone(s.documents)}
	for _, c := range changes {
		key := [2]string{c.Kind, c.Name}
		next.documents[key] = Document{Kind: c.Kind, Name: c.Name, JSON: c.Document}
		if c.Document == nil {
			delete(next.documents, key)
		}
	}
	return next
}

// All lists every document, by kind and name.
func (s *Set) All() []Document {
	return slices.SortedFunc(maps.Values(s.documents), func(a, b Document) int {
		return cmp.Or(strings.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name))
	})
}

// Kind lists the documents of a kind, by name.
func (s *Set) Kind(kind string) (out []Document) {
	for _, d := range s.All() {
		if d.Kind == kind {
			out = append(out, d)
		}
	}
	return out
}

// NewBook reads the policies in force and checks them against the audit log. kinds are the kinds that documents may have.
func NewBook(ctx context.Context, ledger Ledger, st Storage, kinds map[string]Check) (*Book, error) {
	b := &Book{ledger: ledger, st: st, kinds: kinds, reloading: semaphore.NewWeighted(1)}

	// A policy that another node activates makes this node's set stale too.
	ledger.OnForeign(func(_ uint64, l audit.Leaf) {
		if l.Op == audit.OpPolicy {
			b.changes.Add(1)
		}
	})
	return b, b.read(ctx)
}

// InForce returns the policies in force now, including other nodes' changes. Errors: any from the storage, and audit.ErrTampered for a
// document that no entry put into force.
func (b *Book) InForce(ctx context.Context) (*Set, error) {
	if b.changes.Load() != b.loaded.Load() {
		if err := b.read(ctx); err != nil {
			return nil, err
		}
	}
	return b.set.Load(), nil
}

func (b *Book) read(ctx context.Context) error {
	if err := b.reloading.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("waiting for the policies in force: %w", err)
	}
	defer b.reloading.Release(1)

	// The count is read before the documents, so a change that commits during the load leaves the set stale.
	changes := b.changes.Load()
	if b.set.Load() != nil && changes == b.loaded.Load() {
		return nil
	}

	set, err := b.load(ctx)
	if err != nil {
		return err
	}
	b.set.Store(set)
	b.loaded.Store(changes)
	return nil
}

func (b *Book) load(ctx context.Context) (*Set, error) {
	docs, err := b.st.ActivePolicies(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the policies in force: %w", err)
	}

	// A row counts only if the audit log entry that it names has its digest, so editing the row does not change a policy.
	for _, d := range docs {
		leaf, err := b.ledger.Leaf(ctx, d.Leaf)
		if err != nil {
			return nil, fmt.Errorf("reading the entry of %s %s: %w", d.Kind, d.Name, err)
		}

		digest, _ := leaf.Hash(audit.TagSubject)
		putsIntoForce := leaf.Op == audit.OpPolicy || leaf.Op == audit.OpRestore
		if !putsIntoForce || digest != d.Digest() {
			return nil, fmt.Errorf("%w: %s %s in the database is not what entry %d put into force",
				audit.ErrTampered, d.Kind, d.Name, d.Leaf)
		}
	}

	return NewSet(docs...), nil
}

// Versions is [Storage.PolicyVersions].
func (b *Book) Versions(ctx context.Context, kind, name string) ([]Document, error) {
	if _, ok := b.kinds[kind]; !ok {
		return nil, b.unknown(kind)
	}
	return b.st.PolicyVersions(ctx, kind, name)
}

// Since returns the entry from which on a name has been in force, if it had been retired before; otherwise 0. What was made under the name
// before that entry belongs to a policy that officers have retired.
func (b *Book) Since(ctx context.Context, kind, name string) (entry uint64, err error) {
	versions, err := b.Versions(ctx, kind, name)
	for _, d := range versions {
		if d.State == Retired {
			return entry, nil
		}
		entry = cmp.Or(d.Leaf, entry)
	}
	return 0, err
}

func (b *Book) unknown(kind string) error {
	var all []string
	for k := range b.kinds {
		all = append(all, k)
	}
	slices.Sort(all)
	return refusal.New(refusal.BadDocument, "kind", "%q is not a kind of policy; allowed: %s", audit.Text(kind, 64),
		strings.Join(all, ", "))
}

// maxDocument bounds the canonical JSON of a document in bytes, so that it fits into a request beside other changes. It holds
// the serial numbers of some 8,000 devices.
const maxDocument = quorum.MaxParameters / 2

// Canonical checks a document and returns its canonical JSON. Errors: *refusal.Error.
func (b *Book) Canonical(kind, name string, json []byte) ([]byte, error) {
	check, ok := b.kinds[kind]
	if !ok {
		return nil, b.unknown(kind)
	}
	return canonical(check, name, json)
}

func canonical(check Check, name string, json []byte) ([]byte, error) {
	if !validName(name) {
		return nil, &refusal.Error{
			Code:   refusal.BadDocument,
			Field:  "name",
			Detail: "it must have 1 to 64 letters, digits, hyphens, underscores and dots, beginning with a letter or digit",
		}
	}

	if err := jsondoc.CheckSpaces(json); err != nil {
		return nil, badDocument(err)
	}

	v := jsontext.Value(slices.Clone(json))
	if err := v.Canonicalize(); err != nil {
		return nil, badDocument(phrase.Errorf("it is not valid JSON (RFC 8259), or names a field twice: %w", err))
	}

	if len(v) > maxDocument {
		return nil, refusal.New(refusal.BadDocument, "document",
			"it has %d bytes, at most %d are allowed; divide a long list among several "+
				"policies, such as a provisioner for each site, and do not shorten it with *", len(v), maxDocument)
	}

	if err := check(name, v); err != nil {
		return nil, badDocument(err)
	}

	return v, nil
}

// badDocument refuses a document with the text of an error, in one line of bounded length.
func badDocument(err error) *refusal.Error {
	refused := refusal.New(refusal.BadDocument, "document", "%s", err)
	refused.Detail = audit.Text(refused.Detail, 1024)
	return refused
}

var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

func validName(s string) bool { return nameForm.MatchString(s) }

// Write stores a draft and returns it with its version. If it equals the newest version, that version is returned.
func (b *Book) Write(ctx context.Context, kind, name string, json []byte, author string) (Document, error) {
	text, err := b.Canonical(kind, name, json)
	if err != nil {
		return Document{}, err
	}

	for try := 0; ; try++ {
		have, err := b.st.PolicyVersions(ctx, kind, name)
		if err != nil {
			return Document{}, fmt.Errorf("reading the versions of %s %s: %w", kind, name, err)
		}

		d := Document{
			Kind:    kind,
			Name:    name,
			Version: 1,
			State:   Draft,
			JSON:    text,
			Author:  author,
			Made:    time.Now().UTC().Truncate(time.Second),
		}

		if len(have) > 0 {
			if last := have[0]; string(last.JSON) == string(text) && last.State != Retired {
				return last, nil
			}
			d.Version = have[0].Version + 1
		}

		// If another author has just taken this version number, the next round reads the versions again.
		err = b.ledger.Write(ctx, Put{d})
		numberTaken := errors.Is(err, audit.ErrExists)
		if !numberTaken || try == 3 {
			return d, err
		}
	}
}

// Activate puts changes into force, as officers decided. Each change commits with an entry of its own, so a crash can leave some
// of them in force. A change that is in force already is skipped, and an interrupted request can therefore be made again.
func (b *Book) Activate(ctx context.Context, g *admin.Grant, changes []Change, author string) error {
	for _, c := range changes {
		set, err := b.InForce(ctx)
		if err != nil {
			return err
		}

		now, active := set.Find(c.Kind, c.Name)
		unchanged := !active
		if c.Document != nil {
			unchanged = active && string(now.JSON) == string(c.Document)
		}
		if unchanged {
			continue
		}

		// The document is first stored as a draft. That alone has no effect, so it needs no grant.
		var version uint64
		if c.Document != nil {
			d, err := b.Write(ctx, c.Kind, c.Name, c.Document, author)
			if err != nil {
				return err
			}
			version = d.Version
		}

		if err := g.Spend(c.Act()); err != nil {
			return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}

		digest, state := c.digest()
		var f audit.Fields
		f.Hash(audit.TagSubject, digest)
		f.Hash(audit.TagGrant, g.Hash())
		f.Text(audit.TagState, state)
		f.Text(audit.TagPolicyKind, c.Kind)
		f.Text(audit.TagPolicyName, c.Name)

		// The entry names the document's digest, and commits together with the row that puts it into force.
		if _, err := b.ledger.Append(ctx, audit.Event(audit.OpPolicy, f),
			Enforce{Kind: c.Kind, Name: c.Name, Version: version, JSON: c.Document}); err != nil {
			return fmt.Errorf("activating %s %s: %w", c.Kind, c.Name, err)
		}
		b.changes.Add(1)
	}

	return nil
}
