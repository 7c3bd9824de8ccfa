// Package activity answers who used a key, for what, how often and when.
//
// A [Counter] follows the audit log and keeps one row for each key, day (UTC), action and requester. The rows are derived data: no
// signature waits for them, and a log that predates them is counted from its beginning. A report adds the few entries that are not counted
// yet, so it is exact. Only operations with a done entry count, and a key's self-tests do not. Failures and refusals are counted
// apart, under the zero key.
//
// Begin with count.go, which writes the rows. report.go reads them, and period.go parses the periods that users type.
package activity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/audit"
)

// Count is the uses of one key by one requester, for one action on one day.
type Count struct {
	Key [32]byte
	Day Day
	Use
}

// Use is how often a requester did something, with the first and the last time.
type Use struct {
	Requester string    `json:"requester"`
	Action    string    `json:"action"`
	Count     uint64    `json:"count"`
	First     time.Time `json:"first"`
	Last      time.Time `json:"last"`
}

func (u Use) plus(other Use) Use {
	if u.Count == 0 {
		return other
	}

	u.Count += other.Count
	if other.First.Before(u.First) {
		u.First = other.First
	}
	if other.Last.After(u.Last) {
		u.Last = other.Last
	}

	return u
}

// Put adds the counts of the entries From..To-1. It fails with audit.ErrConflict if another node has counted them already.
type Put struct {
	From, To uint64
	Counts   []Count
}

// RowChange implements [audit.RowChange].
func (Put) RowChange() {}

// Storage reads what [Put] has written.
type Storage interface {
	// Counted returns how many entries the rows cover.
	Counted(ctx context.Context) (uint64, error)
	// Activity sums the rows of some keys, and returns how many entries they covered at that moment.
	Activity(ctx context.Context, keys [][32]byte, p Period) (uses []Use, days map[Day]uint64, counted uint64, err error)
	// Totals sums the rows of all keys and requesters by day and action, and returns how many entries they covered at that moment.
	Totals(ctx context.Context, p Period) (totals []Count, counted uint64, err error)
	// LastUse returns the latest time in the rows of a key; zero if it has none.
	LastUse(ctx context.Context, key [32]byte) (time.Time, error)
}

// Counter keeps the counts, and reads them.
type Counter struct {
	Storage Storage
	Size    func() uint64 // the size of the audit log
	Leaves  func(ctx context.Context, from, to uint64, fn func(index uint64, leaf []byte) error) error
	Write   func(ctx context.Context, p ...audit.RowChange) error
	Log     *slog.Logger
}

const (
	stepEntries = 4096 // the most entries that one commit counts
	fewEntries  = 256  // fewer new entries are left for the reports to count, so that an idle server writes nothing
	idlePause   = time.Second
)

// Run counts until ctx is done. With a backlog it takes a third of one core at most.
func (c *Counter) Run(ctx context.Context) error {
	var caughtUp uint64 // a size of the audit log at which there was nothing to count
	for {
		begun := time.Now()
		pause := idlePause

		var more bool
		var err error
		if size := c.Size(); size != caughtUp {
			more, err = c.Step(ctx)
			if !more && err == nil {
				caughtUp = size
			}
		}
		if more {
			pause = 2 * time.Since(begun)
		}

		// After a conflict, the counting is left to the other node for a while. Each conflict holds up a batch of the audit log.
		if err != nil {
			pause = time.Minute
		}
		if err != nil && !errors.Is(err, audit.ErrConflict) && ctx.Err() == nil {
			c.Log.Warn("the uses of keys could not be counted", "err", err)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}

// Step counts the next entries, and reports whether there are more. The error is audit.ErrConflict if another node was faster.
func (c *Counter) Step(ctx context.Context) (more bool, err error) {
	size := c.Size()
	from, err := c.Storage.Counted(ctx)
	if err != nil {
		return false, fmt.Errorf("reading how many entries are counted: %w", err)
	}
	if size < from+fewEntries {
		return false, nil
	}

	to := min(size, from+stepEntries)
	counts, err := c.countEntries(ctx, from, to, func([32]byte) bool { return true })
	if err != nil {
		return false, err
	}

	if err := c.Write(ctx, Put{From: from, To: to, Counts: counts}); err != nil {
		return false, fmt.Errorf("storing the counts: %w", err)
	}

	return to < size, nil
}

// countEntries counts the operations of the wanted keys whose done entries are among from..to-1.
func (c *Counter) countEntries(ctx context.Context, from, to uint64, wanted func(key [32]byte) bool) ([]Count, error) {
	intents := map[uint64]audit.Leaf{}
	var done []audit.Leaf
	counts := tally{}
	visit := func(index uint64, raw []byte) error {
		l, err := audit.DecodeLeaf(raw)
		switch {
		case err != nil: // the sweeper raises the alarm
		case l.Kind == audit.KindIntent:
			intents[index] = l
		case l.Kind == audit.KindDone && l.Op != audit.OpKeyProof:
			done = append(done, l)
		case wanted([32]byte{}):
			counts.addFailures(l)
		}
		return nil
	}

	if err := c.Leaves(ctx, from, max(from, to), visit); err != nil {
		return nil, fmt.Errorf("reading the entries from %d on: %w", from, err)
	}

	for _, closing := range done {
		// The key and the requester are in the intent, which may lie before the range.
		if closing.Closes < from {
			if err := c.Leaves(ctx, closing.Closes, closing.Closes+1, visit); err != nil {
				return nil, fmt.Errorf("reading entry %d: %w", closing.Closes, err)
			}
		}

		intent := intents[closing.Closes]
		if key, ok := intent.Hash(audit.TagKey); ok && wanted(key) {
			for _, u := range UsesOf(intent, closing) {
				counts.add(key, u)
			}
		}
	}

	return slices.Collect(maps.Values(counts)), nil
}

// tally adds up uses. Its map key is a Count with only the key, day, requester and action set.
type tally map[Count]Count

func (t tally) add(key [32]byte, u Use) {
	id := Count{Key: key, Day: DayOf(u.First), Requester: u.Requester, Action: u.Action}
	sum := id
	sum.Use = t[id].plus(u)
	t[id] = sum
}

// Failure is the action under which failed operations and refused requests are counted.
const Failure = "failure"

func (t tally) addFailures(l audit.Leaf) {
	at := l.Time.UTC().Truncate(time.Second)
	failures := Use{Action: Failure, Count: 1, First: at, Last: at}
	switch {
	case l.Op == audit.OpRefusals:
		failures.Count, _ = l.Uint(audit.TagCount)
	case l.Kind != audit.KindFailed && l.Kind != audit.KindOrphan:
		return
	}
	t.add([32]byte{}, failures)
}

// ACME is the requester under which all ACME accounts are counted together, because a CA can have an account for each
// certificate.
const ACME = "acme"

// Refused is the action of a decryption that released nothing, as the ciphertext or its context was wrong.
const Refused = "decrypt-refused"

// actions maps the names of operations, and of the actions in a batch of uses, to the words of reports. Others keep their names.
var actions = map[string]string{
	"cms": "sign", "code": "sign", "digest": "sign", "openpgp": "sign", "xml": "sign", "stamp": "timestamp", "answer": "ocsp",
	"request": "certificate-request", "seal": "encrypt", "open": "decrypt", "wrapped-key": "data-key", "reseal-from": "re-encrypt-from",
	"reseal-to": "re-encrypt-to", "key-export": "derived-key", "ssh-user": "certificate", "ssh-host": "certificate",
}

// Word returns what reports call an operation or an action.
func Word(action string) string { return cmp.Or(actions[action], action) }

// UsesOf returns the uses that an intent stands for, by requester and action. closing is its done entry, or zero.
func UsesOf(intent, closing audit.Leaf) (out []Use) {
	at := intent.Time.UTC().Truncate(time.Second)
	add := func(requester, action string, n uint64) {
		action = Word(action)
		if strings.HasPrefix(requester, ACME+":") {
			requester = ACME
		}

		i := slices.IndexFunc(out, func(u Use) bool { return u.Requester == requester && u.Action == action })
		if i < 0 {
			i = len(out)
			out = append(out, Use{Requester: requester, Action: action, First: at, Last: at})
		}
		out[i].Count += n
	}

	if !intent.Op.ListsUses() {
		requester, _ := intent.Get(audit.TagRequester)
		n, _ := intent.Uint(audit.TagBatch)
		add(string(requester), intent.Op.String(), max(1, n))
		return out
	}

	// A use whose result was withheld does not count, except as a refused decryption.
	listed, _ := intent.Uses() // none if they cannot be read
	for position, u := range listed.List {
		switch {
		case !closing.Withheld(position):
			add(u.Requester, u.Action, 1)
		case intent.Op.Confidential():
			add(u.Requester, Refused, 1)
		}
	}

	return out
}
