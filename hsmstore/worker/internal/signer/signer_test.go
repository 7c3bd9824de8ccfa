package signer

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/journal"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestJournalChain(t *testing.T) {
	tier.Slow(t)
	path := filepath.Join(t.TempDir(), "journal")
	j, err := openJournal(path, "s1")
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(3 * journalTail) {
		kind := journal.KindIntent
		if i == 10 {
			kind = journal.KindCheckpoint
		}
		if err := j.append(journal.Record{Kind: kind, Key: [32]byte{1}, Number: i}); err != nil {
			t.Fatal(err)
		}
	}
	if r, ok, err := j.lastCheckpoint([32]byte{1}); !ok || err != nil || r.Number != 10 {
		t.Errorf("last checkpoint: %+v %v %v", r, ok, err)
	}
	if _, ok, _ := j.lastCheckpoint([32]byte{2}); ok {
		t.Error("found a checkpoint of a key that signed none")
	}
	last := j.last
	j.f.Close()

	// A record cut short by a crash is cut off.
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, append(bytes.Clone(whole), 1, 2, 3), 0o600); err != nil {
		t.Fatal(err)
	}
	if j, err = openJournal(path, "s1"); err != nil || j.last != last {
		t.Fatalf("reopened at %+v: %v", j, err)
	}
	if err := j.append(journal.Record{Kind: journal.KindProbe}); err != nil {
		t.Fatal(err)
	}
	j.f.Close()
	recs, err := journal.Read(path)
	if err != nil || len(recs) != 3*journalTail+1 || recs[len(recs)-1].Seq != uint64(len(recs)) {
		t.Fatalf("%d records: %v", len(recs), err)
	}
	_, err = openJournal(path, "s2")
	expect.Error(t, "openJournal for another token", err, "belongs to a token other than s2")
	whole, err = os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []int{20, 200, len(whole) - 200, len(whole) - 1} {
		bad := bytes.Clone(whole)
		bad[at] ^= 1
		if err := os.WriteFile(path, bad, 0o600); err != nil {
			t.Fatal(err)
		}

		if _, err := journal.Read(path); err == nil {
			t.Errorf("a flipped bit at %d was not seen by ReadJournal", at)
		}
		if _, err := openJournal(path, "s1"); err == nil && at != 200 {
			t.Errorf("a flipped bit at %d was not seen by openJournal", at)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A power cut can leave zeros from any byte on, up to a new length.
func TestJournalAfterAPowerCut(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	j, err := openJournal(path, "s1")
	if err != nil {
		t.Fatal(err)
	}

	for range 3 {
		if err := j.append(journal.Record{Kind: journal.KindProbe}); err != nil {
			t.Fatal(err)
		}
	}

	j.f.Close()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	for kept := range len(whole) + 1 {
		left := append(bytes.Clone(whole[:kept]), make([]byte, len(whole)+250-kept)...)
		if err := os.WriteFile(path, left, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := journal.Check(path); err != nil {
			t.Fatalf("%d bytes kept: %v", kept, err)
		}

		j, err := openJournal(path, "s1")
		if err != nil {
			t.Fatalf("%d bytes kept: %v", kept, err)
		}

		err = j.append(journal.Record{Kind: journal.KindProbe})
		j.f.Close()
		recs, rerr := journal.Read(path)
		if want := max(1, kept/journal.RecordSize); err != nil || rerr != nil || len(recs) != want {
			t.Fatalf("%d bytes kept: %d records, want %d: %v, %v", kept, len(recs), want, err, rerr)
		}
	}
}
