package signer

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol/statelog"
	"chancery/test/kit/tier"
)

// A new part knows all that the worker and the sweeper need of the closed ones.
func TestJournalInParts(t *testing.T) {
	tier.Slow(t)
	path := filepath.Join(t.TempDir(), "journal")
	j, err := openJournal(path, "s1")
	check(t, err)
	j.account = path + ".account"
	signer, checkpoints, givenUp := [32]byte{1}, [32]byte{2}, [32]byte{3}
	check(t, j.append(journal.Record{Kind: journal.KindCheckpoint, Key: givenUp, Number: 900}))
	a, err := statelog.Read(j.account)
	check(t, err)
	check(t, a.Append("recovered %d %d %s", 70, 1, "00"))
	check(t, j.append(journal.Record{Kind: journal.KindCheckpoint, Key: checkpoints, Number: 80}))
	check(t, j.append(journal.Record{Kind: journal.KindCheckpoint, Key: checkpoints, Number: 81, SHA256: [32]byte{9}}))
	_, err = j.bindOnce(signer, [32]byte{7})
	check(t, err)
	_, err = j.recordRandom([]byte("random"))
	check(t, err)
	const last = 2*journal.PartRecords + 100
	lost := map[uint64]bool{5: true, last: true}
	watching := journal.NewUses(path)
	for i := range uint64(last + 1) {
		check(t, j.append(journal.Record{Kind: journal.KindIntent, Key: signer, Number: i}))
		if i%10_000 == 0 {
			check(t, watching.Read(lost))
		}
	}
	position := j.before + j.last.Seq
	check(t, j.f.Close())

	j, err = openJournal(path, "s1")
	check(t, err)
	defer j.f.Close()
	if r, _, err := j.lastCheckpoint(checkpoints); err != nil || r.Number != 81 || r.SHA256 != [32]byte{9} {
		t.Errorf("the last checkpoint: %+v, %v", r, err)
	}
	if r, _, err := j.lastCheckpoint(givenUp); err != nil || r.Number != 70 {
		t.Errorf("a checkpoint that a recovery gave up: %+v, %v", r, err)
	}
	if agrees, err := j.bindOnce(signer, [32]byte{8}); agrees || err != nil {
		t.Errorf("another binding: %v, %v", agrees, err)
	}
	if seen, err := j.recordRandom([]byte("random")); !seen || err != nil {
		t.Errorf("repeated random bytes: %v, %v", seen, err)
	}
	if at, err := journal.Position(path); at != position || at < last || err != nil {
		t.Errorf("position %d, want %d: %v", at, position, err)
	}
	check(t, watching.Read(lost))
	if n, _ := watching.Exempt("s1", checkpoints); n != 2 {
		t.Errorf("%d checkpoints are counted", n)
	}
	if n, known := watching.Under("s1", signer, 5); n != 1 || !known {
		t.Errorf("the uses of an intent in a closed part: %d, %v", n, known)
	}
	if n, known := watching.Under("s1", signer, last); n != 1 || !known {
		t.Errorf("the uses of the last intent: %d, %v", n, known)
	}
	parts, err := journal.Parts(path)
	if len(parts) != 2 || err != nil {
		t.Fatalf("Parts = %v, %v; want two", parts, err)
	}
	if reach, err := journal.Reach(parts[0]); reach != journal.PartRecords-5 || err != nil {
		t.Errorf("the first part reaches %d: %v", reach, err)
	}
	check(t, journal.Check(path))
}

// shortParts begins a journal and closes a part after each list of intents.
func shortParts(t *testing.T, path string, parts ...[]uint64) *journalWriter {
	t.Helper()
	j, err := openJournal(path, "s1")
	check(t, err)
	t.Cleanup(func() { j.f.Close() })
	j.account = path + ".account"
	for _, intents := range parts {
		fillPart(t, j, intents...)
	}
	return j
}

func fillPart(t *testing.T, j *journalWriter, intents ...uint64) {
	t.Helper()
	for _, intent := range intents {
		check(t, j.append(journal.Record{Kind: journal.KindIntent, Number: intent}))
	}
	j.fullAt = 0
	check(t, j.closePartIfFull())
}

func closedParts(t *testing.T, path string) []string {
	t.Helper()
	parts, err := journal.Parts(path)
	check(t, err)
	return parts
}

func TestRecordsCannotVanishBetweenParts(t *testing.T) {
	cut := func(part string) error {
		st, err := os.Stat(part)
		if err != nil {
			return err
		}
		return os.Truncate(part, st.Size()-journal.RecordSize)
	}

	for name, c := range map[string]struct {
		change func(part string) error
		part   int
		want   error
	}{
		"the oldest is archived":  {os.Remove, 0, nil},
		"the middle one is gone":  {os.Remove, 1, journal.ErrDamaged},
		"the newest is gone":      {os.Remove, 2, journal.ErrDamaged},
		"the oldest lost its end": {cut, 0, journal.ErrDamaged},
		"the newest lost its end": {cut, 2, journal.ErrDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "journal")
			shortParts(t, path, []uint64{1, 2}, []uint64{3, 4}, []uint64{5, 6})
			check(t, journal.Check(path))
			check(t, c.change(closedParts(t, path)[c.part]))
			if err := journal.Check(path); !errors.Is(err, c.want) {
				t.Errorf("%v, want %v", err, c.want)
			}
		})
	}
}

func TestNewJournalKeepsThePartsOfTheOneThatWasMovedAway(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	shortParts(t, path, []uint64{1, 2})
	check(t, os.Rename(path, path+".damaged"))

	j := shortParts(t, path, []uint64{8, 9})
	earlier := journal.PartName(path, 0)
	if reach, err := journal.Reach(earlier); reach != 3 || err != nil {
		t.Fatalf("the earlier part reaches %d: %v", reach, err)
	}
	check(t, journal.Check(path))
	check(t, os.Remove(earlier)) // it is archived

	fillPart(t, j)
	if reach, err := journal.Reach(earlier); reach != 10 || err != nil {
		t.Errorf("the new part reaches %d: %v", reach, err)
	}
}

// A later part of the other journal would pass for one of the new journal.
func TestNewJournalClosesNoPartBesideThoseOfAnother(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	shortParts(t, path, []uint64{1, 2}, []uint64{3})
	check(t, os.Rename(path, path+".damaged"))
	check(t, os.Remove(journal.PartName(path, 0))) // it is archived
	shortParts(t, path, []uint64{6, 7, 8, 9})
	check(t, journal.Check(path))
}

func TestPartIsClosedAfterACrashThatLeftItsName(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	j := shortParts(t, path)
	check(t, os.Link(path, journal.PartName(path, 0)))
	fillPart(t, j, 1)
	if parts := closedParts(t, path); len(parts) != 1 {
		t.Errorf("parts %v", parts)
	}
}

// Without the exact number, an intent that a crash left open would excuse all the attempts that it allowed.
func TestUsesUnderALostIntentAreCountedAcrossParts(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	lost := map[uint64]bool{5: true}
	want := func(u *journal.Uses, uses uint64, exact bool) {
		t.Helper()
		check(t, u.Read(lost))
		if n, known := u.Under("s1", [32]byte{}, 5); n != uses || known != exact {
			t.Errorf("%d uses (%v), want %d (%v)", n, known, uses, exact)
		}
	}

	j := shortParts(t, path, []uint64{1, 2})
	check(t, j.append(journal.Record{Kind: journal.KindIntent, Number: 5}))
	watching := journal.NewUses(path)
	want(watching, 1, true)

	fillPart(t, j, 5, 6)
	fillPart(t, j, 7, 5)
	want(watching, 3, true)
	want(journal.NewUses(path), 3, true)

	parts := closedParts(t, path)
	check(t, os.Remove(parts[0]))
	want(journal.NewUses(path), 3, true)
	check(t, os.Remove(parts[1]))
	want(journal.NewUses(path), 1, false)
	want(watching, 3, true)
}

// An idle HSM is probed about eight million times a year.
func TestProbesAreCountedInAdvance(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	j, err := openJournal(path, "s1")
	check(t, err)
	defer j.f.Close()

	uses := journal.NewUses(path)
	for made := uint64(1); made <= 100_000; made++ {
		check(t, j.appendProbe(journal.Record{Kind: journal.KindProbe, Key: [32]byte{1}}))
		if made > 100 && made%997 != 0 {
			continue
		}
		check(t, uses.Read(nil))
		if counted, _ := uses.Exempt("s1", [32]byte{1}); counted < made || counted > min(2*made, made+maxProbesAhead) {
			t.Fatalf("%d probes are counted as %d", made, counted)
		}
	}

	st, err := os.Stat(path)
	check(t, err)
	if st.Size() > 14_000 {
		t.Errorf("100,000 probes take %d bytes", st.Size())
	}
}
