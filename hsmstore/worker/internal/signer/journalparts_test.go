package signer

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol/account"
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
	a, err := account.Read(j.account)
	check(t, err)
	check(t, a.Append("recovered %d %d %s", 70, 1, "00"))
	check(t, j.append(journal.Record{Kind: journal.KindCheckpoint, Key: checkpoints, Number: 80}))
	check(t, j.append(journal.Record{Kind: journal.KindCheckpoint, Key: checkpoints, Number: 81, SHA256: [32]byte{9}}))
	_, err = j.bind(signer, [32]byte{7})
	check(t, err)
	_, err = j.addRandom([]byte("random"))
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
	if agrees, err := j.bind(signer, [32]byte{8}); agrees || err != nil {
		t.Errorf("another binding: %v, %v", agrees, err)
	}
	if seen, err := j.addRandom([]byte("random")); !seen || err != nil {
		t.Errorf("repeated random bytes: %v, %v", seen, err)
	}
	if at, err := journal.Position(path); at != position || at < last || err != nil {
		t.Errorf("position %d, want %d: %v", at, position, err)
	}
	check(t, watching.Read(lost))
	if n, _ := watching.Exempt("s1", checkpoints); n != 2 {
		t.Errorf("%d checkpoints are counted", n)
	}
	if _, known := watching.Under("s1", signer, 5); known {
		t.Error("the uses of an intent in a closed part are known")
	}
	if n, known := watching.Under("s1", signer, last); n != 1 || !known {
		t.Errorf("the uses of the last intent: %d, %v", n, known)
	}
	parts, err := journal.Parts(path)
	if len(parts) != 2 || err != nil {
		t.Fatalf("parts %v, %v", parts, err)
	}
	if reach, err := journal.Reach(parts[0]); reach != journal.PartRecords-5 || err != nil {
		t.Errorf("the first part reaches %d: %v", reach, err)
	}
	check(t, journal.Check(path))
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
