package sets

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"chancery/internal/redolog"
	"chancery/test/kit/expect"
)

// fakeRedo is a log of empty transactions.
type fakeRedo struct {
	mu      sync.Mutex
	newest  uint64
	trimmed uint64 // the records up to this one are gone
	fail    error
}

func (r *fakeRedo) commit(n uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.newest += n
}

func (r *fakeRedo) end() redolog.Position {
	r.mu.Lock()
	defer r.mu.Unlock()
	return redolog.Position{Seq: r.newest}
}

func (r *fakeRedo) RedoPosition(context.Context) (redolog.Position, error) { return r.end(), nil }

func (r *fakeRedo) ReadRedo(_ context.Context, after redolog.Position, _ int) (records []redolog.Record, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.fail != nil {
		return nil, r.fail
	}
	if after.Seq < r.trimmed {
		return nil, redolog.ErrGap
	}
	for seq := after.Seq + 1; seq <= r.newest; seq++ {
		records = append(records, redolog.Record{Seq: seq})
	}
	return records, nil
}

func (r *fakeRedo) KeepRedo(_ context.Context, _ string, seq uint64, _ time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trimmed = max(r.trimmed, seq)
	return nil
}

func (n *node) flush() { n.keeper.update(n.Context(), n.keeper.sites[0], true) }

func (n *node) trim(after time.Duration) uint64 {
	expect.Outcome(n, "trimRedo", n.keeper.trimRedo(n.Context(), time.Now().Add(after)), "")
	return n.redo.trimmed
}

// transactions returns the numbers of the transactions in the updates of some sets.
func (n *node) transactions(set Set, later ...Set) (numbers []uint64) {
	options := UnpackOptions{Keys: n.keys, Folder: n.TempDir(), Redo: redolog.Spool(n.TempDir()), Later: later}
	_, err := set.Unpack(n.Context(), options)
	expect.Outcome(n, "Unpack", err, "")

	for record, err := range options.Redo.All() {
		expect.Outcome(n, "reading the spool", err, "")
		numbers = append(numbers, record.Seq)
	}
	return numbers
}

func TestOlderSetLeadsPastADamagedSnapshot(t *testing.T) {
	n := newNode(t)
	older := n.backUp()
	n.redo.commit(2)
	n.write("intents.decisions", "decision 2\n")

	newer := n.backUp()
	n.redo.commit(1)
	n.decide("decision 3\n")
	expect.Equal(t, "the transactions after the newer snapshot", n.transactions(newer), []uint64{3})
	expect.Outcome(t, "damaging the snapshot", os.Truncate(filepath.Join(n.folder, partName(newer.Name, 0)), 10), "")

	decisions, _ := n.unpacked(older, Decisions, newer)
	expect.Equal(t, "the decisions", decisions, "decision 1\ndecision 2\ndecision 3\n")
	expect.Equal(t, "the transactions", n.transactions(older, newer), []uint64{1, 2, 3})
}

// Sets share their secret, and an old update would cut the journals of a newer set short.
func TestUpdateCannotBeMovedToAnotherSet(t *testing.T) {
	n := newNode(t)
	older := n.backUp()
	n.decide("decision 2\n")
	n.decide("decision 3\n")

	moved := older
	moved.Made = older.Made.Add(time.Second)
	_, unpacked := n.unpacked(older, Decisions, moved)
	expect.Error(t, "what it lacks", errors.Join(unpacked.Lacks...), "does not belong to this set")
}

func TestNewRecoveryKeyGetsANewSecret(t *testing.T) {
	n := newNode(t)
	n.backUp()
	before := n.keeper.sites[0].newest().Secret

	n.cfg.Keys = newNode(t).cfg.Keys
	n.restart()
	n.backUp()
	expect.Equal(t, "the secret is the same", n.keeper.sites[0].newest().Secret == before, false)
}

func TestUpdateDoesNotContinueATrimmedJournal(t *testing.T) {
	n := newNode(t)
	older := n.backUp()
	expect.Outcome(t, "trimming", os.WriteFile(n.cfg.Source.Intents, []byte("trim\n"), 0o600), "")
	newer := n.backUp()
	n.write("intents", "intent 9\n")
	n.flush()

	intents, _ := n.unpacked(older, Intents, newer)
	expect.Equal(t, "the intents", intents, "intent 1\n")
}

func TestDecisionsAreSentWithoutTheDatabase(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	n.redo.fail = errors.New("the database is gone")
	n.decide("decision 2\n")

	decisions, _ := n.unpacked(set, Decisions)
	expect.Equal(t, "the decisions", decisions, "decision 1\ndecision 2\n")
	expect.Error(t, "the state", n.keeper.States()[0].UpdateErr, "the database is gone")
}

func TestRecordsAreKeptForAnOutageButNotForever(t *testing.T) {
	n := newNode(t)
	n.backUp()
	n.redo.commit(2)
	n.flush()
	n.redo.commit(3)
	expect.Equal(t, "trimmed after an update", n.trim(0), 2)

	expect.Outcome(t, "unmounting", os.Rename(n.folder, n.folder+".away"), "")
	n.flush()
	expect.Equal(t, "trimmed in a long outage with few changes", n.trim(Interval/2), 2)
	n.redo.commit(redoBacklog)
	expect.Equal(t, "trimmed in a short outage with many changes", n.trim(redoKept/2), 2)
	expect.Equal(t, "trimmed in a long outage with many changes", n.trim(2*redoKept), 5+redoBacklog)

	expect.Outcome(t, "mounting", os.Rename(n.folder+".away", n.folder), "")
	n.flush()
	expect.ErrorIs(t, "the next update", n.keeper.States()[0].UpdateErr, redolog.ErrGap)
	expect.Equal(t, "a set is due", n.isDue(0), true)

	n.backUp()
	expect.Outcome(t, "the state after a new set", n.keeper.States()[0].UpdateErr, "")
}

func TestRecordsAreKeptWhileASnapshotIsWritten(t *testing.T) {
	n := newNode(t)
	n.backUp()
	n.keeper.cfg.Source.CopyDatabase = func(_ context.Context, file string) error {
		n.redo.commit(2)
		n.flush()
		n.trim(0)
		return os.WriteFile(file, nil, 0o600)
	}

	set := n.backUp()
	n.flush()
	expect.Equal(t, "the transactions of the new set", n.transactions(set), []uint64{1, 2})
}

func TestDamagedDatabaseIsBackedUpButDoesNotCount(t *testing.T) {
	n := newNode(t)
	sound := n.backUp()
	n.damage = errors.New("a row is missing")
	for range alwaysKept + 1 {
		expect.Contains(t, "the result", n.keeper.WriteAll(t.Context(), false)[0].Error, "a row is missing")
	}
	expect.Equal(t, "the last sound set", n.keeper.States()[0].LastGood, sound.Made)

	expect.Outcome(t, "prune", n.keeper.prune(t.Context(), InFolder(n.folder), time.Now().AddDate(1, 0, 0)), "")
	expect.Equal(t, "sets a year later", len(n.found()), alwaysKept+2)

	expect.Equal(t, "a set is due before the repair", n.isDue(0), false)
	n.damage = nil
	expect.Equal(t, "a set is due after the repair", n.isDue(0), true)
}

// unreadable is a share whose server fails.
type unreadable struct {
	Place
	prefix string // of the files that fail
}

func (u unreadable) Get(ctx context.Context, name string) ([]byte, error) {
	if !strings.HasPrefix(name, u.prefix) {
		return u.Place.Get(ctx, name)
	}
	return nil, &fs.PathError{Op: "read", Err: unix.ESTALE}
}

func TestFailingPlaceIsNotDamage(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	set.Place = unreadable{Place: set.Place}

	_, err := set.Unpack(t.Context(), UnpackOptions{Keys: n.keys, Folder: t.TempDir()})
	expect.ErrorIs(t, "Unpack", err, unix.ESTALE)
	expect.Equal(t, "it counts as damage", errors.Is(err, ErrDamaged), false)

	_, _, err = Find(t.Context(), set.Place)
	expect.ErrorIs(t, "Find", err, ErrUnfetched)
}

func TestUnfetchedCopyOfALabelIsNotDamage(t *testing.T) {
	n := newNode(t)
	n.backUp()
	label := n.backUp().Name + "/" + labelFile
	expect.Outcome(t, "damaging the label", os.Truncate(filepath.Join(n.folder, label), 5), "")

	_, _, err := Find(t.Context(), unreadable{Place: InFolder(n.folder), prefix: copyOf(label)})
	expect.ErrorIs(t, "Find", err, ErrUnfetched)
}

func isNote(text string) bool { return strings.HasPrefix(text, "note ") }

func TestDamagedCheckpointHidesNoEarlierOne(t *testing.T) {
	n := newNode(t)
	older := n.backUp()
	n.redo.commit(1)
	newer := n.backUp()
	n.redo.commit(1)
	n.flush()

	for _, c := range []struct {
		damaged string
		want    Checkpoint
	}{
		{checkpointName(newer.Name, 1) + copySuffix, Checkpoint{"note 2", newer.Name, newer.Made}},
		{checkpointName(newer.Name, 1), Checkpoint{"note 1", newer.Name, newer.Made}},
		{checkpointName(newer.Name, 0), Checkpoint{"note 1", older.Name, older.Made}},
	} {
		expect.Outcome(t, "damaging a checkpoint", os.Truncate(filepath.Join(n.folder, c.damaged), 10), "")
		found, err := newestIn(t, InFolder(n.folder), Watched{Ledger: "4f2a"}, 0)
		expect.Outcome(t, "Newest", err, "")
		expect.Equal(t, "the checkpoints without "+c.damaged, found[0], c.want)
	}
}

func TestCheckpointIsBoundToItsSet(t *testing.T) {
	secret, made := []byte("the database secret"), time.Unix(1000, 0)
	file := string(checkpointFile("note", 1, made, secret))
	expect.Equal(t, "the same after another recovery", string(checkpointFile("note", 2, made, secret)) == file, false)
	expect.Equal(t, "the same in a later set", string(checkpointFile("note", 1, made.Add(time.Second), secret)) == file, false)
}

func TestRepeatedUpdateDoesNotShortenAJournal(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	n.decide("decision 2\n")
	n.decide("decision 3\n")
	expect.Outcome(t, "repeating an update", os.Link(n.updates(set)[0], filepath.Join(n.folder, updateName(set.Name, 999999))), "")

	decisions, _ := n.unpacked(set, Decisions)
	expect.Equal(t, "the decisions", decisions, "decision 1\ndecision 2\ndecision 3\n")
}

func TestAGapIsFollowedByTwoSets(t *testing.T) {
	n := newNode(t)
	n.backUp()
	n.redo.fail = redolog.ErrGap

	for range 2 {
		n.flush()
		n.backUp()
		expect.Equal(t, "a second set is due", n.isDue(0), true)
		n.backUp()
		expect.Equal(t, "a third set is due", n.isDue(0), false)
	}
}

func TestALostPartIsFollowedByTwoSets(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	expect.Outcome(t, "removing a part", os.Remove(filepath.Join(n.folder, partName(set.Name, 0))), "")

	n.keeper.writeDue(t.Context(), time.Now())
	expect.Equal(t, "a second set is due", n.isDue(0), true)
}

func TestPlaceThatLosesEverySetGetsAPause(t *testing.T) {
	n := newNode(t)
	n.backUp()

	for _, wantsWake := range []int{1, 0} {
		set := n.keeper.States()[0].Set
		expect.Outcome(t, "removing a part", os.Remove(filepath.Join(n.folder, partName(set, 0))), "")
		n.keeper.writeDue(t.Context(), time.Now())

		expect.Equal(t, "requests for an immediate set", len(n.keeper.needsSet), wantsWake)
		if wantsWake > 0 {
			<-n.keeper.needsSet
		}
	}
}

func TestFailedAttemptsHideNoSet(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	for i := range searched {
		attempt := fmt.Sprintf("%06d-20270101T000000Z-0000", i+2)
		expect.Outcome(t, "leaving an incomplete set", os.Mkdir(filepath.Join(n.folder, attempt), 0o700), "")
	}

	found, err := newestIn(t, InFolder(n.folder), Watched{Ledger: "4f2a"}, 0)
	expect.Outcome(t, "Newest", err, "")
	expect.Equal(t, "the checkpoints", found, []Checkpoint{{"note 0", set.Name, set.Made}})
	expect.Equal(t, "the complete sets", len(n.found()), 1)
}

func TestNewSetHidesNoCheckpointFromDuringItsSnapshot(t *testing.T) {
	n := newNode(t)
	previous := n.backUp()
	n.keeper.cfg.Source.CopyDatabase = func(_ context.Context, file string) error {
		n.redo.commit(5)
		return os.WriteFile(file, nil, 0o600)
	}
	newest := n.backUp()

	found, err := newestIn(t, InFolder(n.folder), Watched{Ledger: "4f2a"}, 0)
	expect.Outcome(t, "Newest", err, "")
	expect.Equal(t, "the checkpoints", found, []Checkpoint{{"note 0", newest.Name, newest.Made}, {"note 5", previous.Name, previous.Made}})
}

func TestWatcherFindsTheNewestCheckpointOfEachNode(t *testing.T) {
	n := newNode(t)
	n.backUp()
	previous := n.backUp()
	first := n.backUp()
	n.redo.commit(2)
	n.flush()

	n.cfg.Source.Node = "ca-2"
	n.cfg.StateDir = t.TempDir()
	n.restart()
	n.redo.commit(1)
	second := n.backUp()

	newest := func(ledger string, recoveries int) []Checkpoint {
		found, err := newestIn(t, InFolder(n.folder), Watched{Ledger: ledger, SeveralNodes: true}, recoveries)
		expect.Outcome(t, "Newest", err, "")
		return found
	}
	want := []Checkpoint{{"note 3", second.Name, second.Made}, {"note 2", first.Name, first.Made}, {"note 0", previous.Name, previous.Made}}
	expect.Equal(t, "the checkpoints", newest("4f2a", 0), want)
	expect.Equal(t, "checkpoints after a recovery", len(newest("4f2a", 1)), 0)
	expect.Equal(t, "checkpoints of another CA", len(newest("51", 0)), 0)
}

func TestWatcherTrustsOnlyTheSecretAfterARecovery(t *testing.T) {
	n := newNode(t)
	n.cfg.Source.Secret = []byte("the database secret")
	n.cfg.Source.Disasters = func(context.Context) (Disasters, error) { return Disasters{Recoveries: 1}, nil }
	n.restart()
	n.backUp()
	n.redo.commit(1)
	n.flush()

	for secret, want := range map[string]int{"the database secret": 1, "another secret": 0} {
		found, err := newestIn(t, InFolder(n.folder), Watched{Ledger: "4f2a", Secret: []byte(secret)}, 1)
		expect.Outcome(t, "Newest", err, "")
		expect.Equal(t, "checkpoints with "+secret, len(found), want)
	}
}

func TestARecoveryIsFollowedByTwoSets(t *testing.T) {
	n := newNode(t)
	n.cfg.Source.Disasters = func(context.Context) (Disasters, error) { return Disasters{Recoveries: 1}, nil }
	n.restart()
	for range 3 {
		n.keeper.writeDue(t.Context(), time.Now())
	}

	all, err := names(t.Context(), InFolder(n.folder))
	expect.Outcome(t, "listing the sets", err, "")
	expect.Equal(t, "sets", len(all), 2)
}

func TestUnpackMissesTheLastUpdate(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	n.redo.commit(1)
	n.flush()
	update := n.updates(set)[0]
	for _, file := range []string{update, filepath.Join(filepath.Dir(update), copiesFolder, filepath.Base(update))} {
		expect.Outcome(t, "removing the update", os.Remove(file), "")
	}

	_, unpacked := n.unpacked(set, Intents)
	expect.Equal(t, "what is missing", len(unpacked.Lacks), 1)
}

// While a set is due because of a gap, no update keeps the backup current.
