package signer

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/journal"
	"chancery/test/kit/expect"
)

// startWorker opens a journal as a worker does, and records uses under intents.
func startWorker(t *testing.T, path string, intents ...uint64) *journalWriter {
	t.Helper()
	j, err := openJournal(path, "s1")
	check(t, err)
	t.Cleanup(func() { j.f.Close() })

	check(t, j.begin())
	for _, intent := range intents {
		check(t, j.append(journal.Record{Kind: journal.KindIntent, Number: intent}))
	}
	return j
}

// cutPower ends a worker, and drops its last records.
func cutPower(t *testing.T, j *journalWriter, lost uint64) {
	t.Helper()
	check(t, j.f.Close())
	check(t, os.Truncate(j.path, int64(j.last.Seq+1-lost)*journal.RecordSize))
}

// knowsUses reports whether a journal claims to have all uses under an intent.
func knowsUses(t *testing.T, path string, intent uint64) bool {
	t.Helper()
	uses := journal.NewUses(path)
	check(t, uses.Read(map[uint64]bool{intent: true}))
	_, known := uses.Under("s1", [32]byte{}, intent)
	return known
}

// If a journal denied a signature whose record was lost, audit surplus would blame an operator for it.
func TestJournalDoesNotVouchForWhatAPowerCutMayHaveLost(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	cutPower(t, startWorker(t, path, 4, 5), 1)

	j := startWorker(t, path)
	expect.Equal(t, "the lost intent is known after the start", knowsUses(t, path, 5), false)

	check(t, j.append(journal.Record{Kind: journal.KindIntent, Number: 9}))
	expect.Equal(t, "the lost intent is known after another", knowsUses(t, path, 5), false)
	expect.Equal(t, "an intent after the power cut is known", knowsUses(t, path, 9), true)
}

func TestJournalVouchesForAWorkerThatOutlivedItsServer(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	j := startWorker(t, path, 4, 5)
	j.end()
	expect.Error(t, "a record after the end", j.append(journal.Record{Kind: journal.KindIntent, Number: 6}), "the worker is ending")
	check(t, j.f.Close())

	j = startWorker(t, path, 9)
	expect.Equal(t, "the last intent before the end is known", knowsUses(t, path, 5), true)

	// The earlier worker's end does not speak for this one.
	cutPower(t, j, 1)
	startWorker(t, path)
	expect.Equal(t, "the lost intent is known", knowsUses(t, path, 9), false)
}

func TestANewPartRemembersAPowerCut(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	cutPower(t, startWorker(t, path, 4, 5), 1)

	j := startWorker(t, path)
	j.account = path + ".account"
	j.fullAt = j.last.Seq
	check(t, j.closePartIfFull())

	expect.Equal(t, "closed parts", len(closedParts(t, path)), 1)
	expect.Equal(t, "the lost intent is known", knowsUses(t, path, 5), false)
}
