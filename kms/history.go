package kms

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/audit/activity"
	"chancery/internal/refusal"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// Storage reads the index of uses. It only points into the audit log; what a history says comes from the entries.
type Storage interface {
	tenant.Reader
	// TenantActivity sums the requests to use a tenant key, by requester and action.
	TenantActivity(ctx context.Context, id blob.KeyID, p activity.Period) ([]activity.Use, error)
	// IntentsOf returns the intents below an index that may list a subject, newest first.
	IntentsOf(ctx context.Context, subject int64, below uint64, limit int) ([]uint64, error)
	// Closing returns the entry that closes an intent. Errors: audit.ErrNotFound.
	Closing(ctx context.Context, intent uint64) (uint64, error)
	// Usage sums the uses of a key by action and requester, most recent first.
	Usage(ctx context.Context, key [32]byte, limit int) ([]Usage, error)
	// LastCreating returns the newest entry below an index in which a key may have performed one of [CreatingActions]. Errors:
	// audit.ErrNotFound.
	LastCreating(ctx context.Context, key [32]byte, below uint64) (last uint64, err error)
	// KeyUsable reports whether the database has a usable key of that name.
	KeyUsable(ctx context.Context, name string) (bool, error)
}

// CreatingActions are the actions after which data depends on a version.
var CreatingActions = []string{
	ActionEncrypt, ActionDataKey, ActionWrappedKey, ActionReencryptTo, ActionKeyExport, ActionMAC, ActionAESEncrypt, ActionContentKey,
}

// noteRelated names the other ciphertext of a reseal.
const noteRelated = "related"

// Event is one use of a key on a ciphertext.
type Event struct {
	Ciphertext string    `json:"ciphertext"` // its ID
	ClusterKey string    `json:"cluster_key"`
	Action     string    `json:"action"`
	Requester  string    `json:"requester"`
	Time       time.Time `json:"time"`
	Outcome    string    `json:"outcome"` // done; refused: it did not open; failed; pending
	Note       []string  `json:"note"`    // name=value
	Erased     bool      `json:"erased,omitzero"`
	Related    string    `json:"related,omitempty"` // ID of a ciphertext with the same content
	Intent     uint64    `json:"intent"`
	Done       uint64    `json:"entry,omitzero"` // with Position, what a proof is requested by
	Position   int       `json:"use"`
}

// Page is a part of a list of events, newest first.
type Page struct {
	Events []Event `json:"events"`
	Before uint64  `json:"before,omitzero"` // where the next page begins; 0: there is none
	// UnknownBefore is set on lists of pending ciphertexts that may lack what was encrypted earlier; see [Service.Pending].
	UnknownBefore time.Time `json:"unknown_before,omitzero"`
}

const pageSize = 200

func (e Event) succeeded() bool { return e.Outcome == "done" }

func (e Event) madeCiphertext() bool { return audit.MakesCiphertext(e.Action) }

// events returns the selected uses of an intent, last first.
func (s *Service) events(ctx context.Context, index uint64, intent audit.Leaf, selected func(audit.Use) bool) ([]Event, error) {
	listed, err := intent.Uses()
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(listed.List, selected) {
		return nil, nil
	}

	uses, err := s.cfg.Ledger.Uses(ctx, index, intent)
	if err != nil {
		return nil, err
	}

	var closing audit.Leaf
	done, err := s.cfg.Storage.Closing(ctx, index)
	if err == nil {
		closing, err = s.cfg.Ledger.Leaf(ctx, done)
	}
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return nil, err
	}

	var name string
	for _, k := range s.cfg.Cluster.AllKeys() {
		if k.SPKIHash() == uses.Key {
			name = k.Name()
		}
	}

	var out []Event
	for i, u := range slices.Backward(uses.List) {
		if !selected(u) {
			continue
		}

		e := Event{
			Ciphertext: hex.EncodeToString(u.Subject),
			ClusterKey: name,
			Action:     u.Action,
			Requester:  u.Requester,
			Time:       intent.Time,
			Note:       strings.FieldsFunc(string(u.Note), func(r rune) bool { return r == '\n' }),
			Erased:     !uses.HasNote(i),
			Related:    u.Note.Get(noteRelated),
			Intent:     index,
			Position:   i,
			Outcome:    "done",
			Done:       done,
		}
		switch {
		case done == 0:
			e.Outcome = "pending"
		case closing.Kind != audit.KindDone:
			e.Outcome = "failed"
			e.Done = 0
		case closing.Withheld(i):
			e.Outcome = "refused"
		}

		out = append(out, e)
	}

	return out, nil
}

// History lists the uses of a ciphertext below an entry (0: all). The caller checks the permission to read the audit log.
//
// The result relies on an index, which the sweeper and "audit verify" check. Run "audit verify" before relying on a trace.
func (s *Service) History(ctx context.Context, id string, before uint64) (Page, error) {
	if !blob.IsID(id) {
		return Page{}, Refuse(refusal.Invalid,
			"the ID of a ciphertext has 32 hex digits, or 64 for RSA; chancery audit list --ciphertext FILE finds it")
	}

	subject, err := hex.DecodeString(id)
	if err != nil {
		return Page{}, err
	}

	page, err := s.indexedUnder(ctx, audit.SubjectNumber(subject), subject, before)
	if err != nil {
		return Page{}, err
	}
	if page.Before > 0 {
		return page, nil
	}

	// The oldest use made the ciphertext, and may be indexed only by the second in which that happened.
	for !slices.ContainsFunc(page.Events, Event.madeCiphertext) {
		more, err := s.indexedUnder(ctx, audit.SecondNumber(subject), subject, before)
		if err != nil {
			return Page{}, err
		}

		for _, e := range more.Events {
			if e.madeCiphertext() {
				page.Events = append(page.Events, e)
			}
		}

		if more.Before == 0 {
			break
		}
		before = more.Before
	}

	return page, nil
}

// indexedUnder lists the uses of a subject in the intents that the index has under a number.
func (s *Service) indexedUnder(ctx context.Context, number int64, subject []byte, before uint64) (Page, error) {
	intents, err := s.cfg.Storage.IntentsOf(ctx, number, cmp.Or(before, audit.AllEntries), pageSize)
	if err != nil {
		return Page{}, err
	}

	var page Page
	if len(intents) == pageSize {
		page.Before = intents[pageSize-1]
	}

	for _, index := range intents {
		intent, err := s.cfg.Ledger.Leaf(ctx, index)
		if err != nil {
			return Page{}, err
		}
		found, err := s.events(ctx, index, intent, func(u audit.Use) bool { return bytes.Equal(u.Subject, subject) })
		if err != nil {
			return Page{}, err
		}
		page.Events = append(page.Events, found...)
	}

	return page, nil
}

// maxCopies bounds the ciphertexts that [Service.Copies] follows.
const maxCopies = 50

// Copies returns the IDs of the other ciphertexts that hold the same content through re-encryption, starting from a page of history.
// If the content is a data key that has leaked, all of them are affected. It follows at most [maxCopies], by the first page of each.
func (s *Service) Copies(ctx context.Context, id string, history Page) ([]string, error) {
	seen := []string{id}
	copies := []string{}
	for next := 1; ; next++ {
		for _, e := range history.Events {
			if e.Related != "" && e.succeeded() && len(seen) <= maxCopies && !slices.Contains(seen, e.Related) {
				seen = append(seen, e.Related)
			}
		}

		if next == len(seen) {
			return copies, nil
		}

		var err error
		if history, err = s.History(ctx, seen[next], 0); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(history.Events, Event.succeeded) {
			copies = append(copies, seen[next])
		}
	}
}

// Pending lists what a version has encrypted or derived below an entry (0: all), except what was re-encrypted since. A page can be empty
// and still have a next one. The caller checks the permission to read the audit log.
//
// The audit log does not know what a key encrypted before it was restored, imported or adopted, nor in the time that a recovery gave up.
//
// A ciphertext leaves this list once the server has re-encrypted it. The server cannot know whether the program stored the new ciphertext.
func (s *Service) Pending(ctx context.Context, p admin.Principal, key string, version int, before uint64) (Page, error) {
	k, err := s.Key(ctx, p, key)
	if err != nil {
		return Page{}, err
	}
	if err := k.checkOfficersKey(); err != nil {
		return Page{}, err
	}

	v, ok := k.Version(version)
	if !ok {
		return Page{}, Refuse(refusal.NoSuchItem, "key %s has no version %d", key, version)
	}

	page := Page{Before: cmp.Or(before, audit.AllEntries)}
	if page.UnknownBefore, err = s.unknownBefore(ctx, v); err != nil {
		return Page{}, err
	}

	deadline := time.Now().Add(2 * time.Second)
	for page.Before > 0 {
		last, err := s.cfg.Storage.LastCreating(ctx, v.SPKIHash(), page.Before)
		if errors.Is(err, audit.ErrNotFound) {
			page.Before = 0
			return page, nil
		}
		if err != nil {
			return Page{}, err
		}

		const entriesPerRead = 256
		first := last - min(last, entriesPerRead-1)
		var entries [][]byte
		err = s.cfg.Entries.Leaves(ctx, first, last+1, func(_ uint64, b []byte) error {
			entries = append(entries, bytes.Clone(b))
			return nil
		})
		if err != nil {
			return Page{}, err
		}

		for i, raw := range slices.Backward(entries) {
			page.Before = first + uint64(i)
			if err := s.addPending(ctx, &page, v, raw); err != nil {
				return Page{}, err
			}
			if len(page.Events) >= pageSize || time.Now().After(deadline) {
				return page, nil
			}
		}
	}

	return page, nil
}

// unknownBefore returns the time since which the audit log has every use of a version; zero if it has all.
func (s *Service) unknownBefore(ctx context.Context, v Version) (time.Time, error) {
	recoveries, err := s.cfg.Recoveries(ctx)
	if err != nil {
		return time.Time{}, err
	}

	start, err := s.cfg.Ledger.Leaf(ctx, slices.Max(append(recoveries, v.CreationEntry())))
	if err != nil {
		return time.Time{}, err
	}
	if start.Op == audit.OpKeyGenerate {
		return time.Time{}, nil
	}

	return start.Time, nil
}

// addPending adds what the entry at page.Before has created with a version.
func (s *Service) addPending(ctx context.Context, page *Page, v Version, raw []byte) error {
	l, err := audit.DecodeLeaf(raw)
	if err != nil {
		return err
	}
	if l.Kind != audit.KindIntent || l.Op != audit.OpSeal || !v.isKeyOf(l) {
		return nil
	}

	created, err := s.events(ctx, page.Before, l, func(u audit.Use) bool { return slices.Contains(CreatingActions, u.Action) })
	if err != nil {
		return err
	}

	for _, e := range created {
		if !e.succeeded() || slices.ContainsFunc(page.Events, func(o Event) bool { return o.Ciphertext == e.Ciphertext }) {
			continue
		}

		resealed, err := s.resealed(ctx, e)
		if err != nil {
			return err
		}
		if !resealed {
			page.Events = append(page.Events, e)
		}
	}

	return nil
}

// resealed reports whether a ciphertext is known to have a successor.
func (s *Service) resealed(ctx context.Context, created Event) (bool, error) {
	subject, err := hex.DecodeString(created.Ciphertext)
	if err != nil {
		return false, err
	}
	history, err := s.indexedUnder(ctx, audit.SubjectNumber(subject), subject, 0)
	if err != nil {
		return false, err
	}

	for _, e := range history.Events {
		if e.Action != ActionReencryptFrom || !e.succeeded() || e.Related == "" {
			continue
		}

		successor, err := s.History(ctx, e.Related, 0)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(successor.Events, Event.succeeded) {
			return true, nil
		}
	}

	return false, nil
}
