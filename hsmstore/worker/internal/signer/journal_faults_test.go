package signer

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/journal"
	"chancery/test/kit/expect"
)

func errorOf[T any](_ T, err error) error { return err }

func TestJournalReportsAFileThatFails(t *testing.T) {
	key := [32]byte{1}
	operations := map[string]func(*journalWriter) error{
		"begin":        (*journalWriter).begin,
		"recordRandom": func(j *journalWriter) error { return errorOf(j.recordRandom([]byte{1})) },
		"bindOnce":     func(j *journalWriter) error { return errorOf(j.bindOnce(key, key)) },
		"appendProbe":  func(j *journalWriter) error { return j.appendProbe(journal.Record{Kind: journal.KindProbe, Key: key}) },
	}

	// broken returns a journal with one record, whose file can only be read or only be written.
	broken := func(mode int) *journalWriter {
		path := filepath.Join(t.TempDir(), "journal")
		j, err := openJournal(path, "s1")
		check(t, err)
		check(t, j.append(journal.Record{Kind: journal.KindEnded}))
		check(t, j.f.Close())

		j.f, err = os.OpenFile(path, mode|os.O_APPEND, 0)
		check(t, err)
		t.Cleanup(func() { j.f.Close() })
		return j
	}

	for name, operation := range operations {
		expect.Error(t, name+" without writing", operation(broken(os.O_RDONLY)), "bad file descriptor")
	}
	for _, name := range []string{"recordRandom", "bindOnce"} {
		expect.Error(t, name+" without reading", operations[name](broken(os.O_WRONLY)), "bad file descriptor")
	}
}

func TestJournalShowsHowEachWorkerEnded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	for _, endsProperly := range []bool{true, false, true} {
		j, err := openJournal(path, "s1")
		check(t, err)
		check(t, j.begin())
		if endsProperly {
			j.end()
		}
		check(t, j.f.Close())
	}

	records, err := journal.Read(path)
	check(t, err)
	var kinds []journal.Kind
	for _, record := range records {
		kinds = append(kinds, record.Kind)
	}
	expect.Equal(t, "the records", kinds, []journal.Kind{
		journal.KindStarted, journal.KindEnded, journal.KindStarted, journal.KindInterrupted, journal.KindStarted, journal.KindEnded,
	})
}
