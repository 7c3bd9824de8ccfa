package signer

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/journal"
	"chancery/internal/safefile"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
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

// restoreFiles is the step of an attempt that puts the journal back as it was. It meets no faults.
func restoreFiles(t *testing.T, path string, content []byte) {
	check(t, os.RemoveAll(filepath.Dir(path)))
	check(t, os.Mkdir(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, content, 0o600))
}

func TestStartOfAJournalReportsEachFault(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journals", "m1")
	restoreFiles(t, path, nil)
	check(t, startWorker(t, path, 4).f.Close())
	interrupted := must(os.ReadFile(path))

	for name, content := range map[string][]byte{"a new journal": nil, "a torn journal": append(interrupted, 1, 2, 3)} {
		filefaults.EachFault(t, name, func() error {
			restoreFiles(t, path, content)
			j, err := openJournal(path, "s1")
			if err != nil {
				return err
			}
			defer j.f.Close()
			return j.begin()
		}, "restoreFiles", "journal.Before", "os.(*File).Close", "safefile.IsAt") // the last one takes a failure for a replaced file
	}
}

func TestReplacementOfAFullFileReportsEachFault(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journals", "m1")

	filefaults.EachFault(t, "replaceFile", func() error {
		restoreFiles(t, path, nil)
		j := startWorker(t, path, 4)
		j.account = path + ".account"

		next, err := j.replaceFile()
		if err != nil {
			return err
		}
		return next.f.Close()
	}, "restoreFiles", "startWorker", "journal.continuation", "journal.Parts", "os.Remove", "os.(*File).Close", "os.Lstat")
}

func TestRecordIsRefusedUnlessTheNewPartIsDurable(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journals", "m1")

	filefaults.EachFault(t, "append", func() error {
		restoreFiles(t, path, nil)
		j := startWorker(t, path, 4)
		j.account = path + ".account"
		j.fullAt = 0

		err := j.append(journal.Record{Kind: journal.KindIntent, Number: 5})
		return errors.Join(err, j.f.Close())
	}, "restoreFiles", "startWorker", "replaceFile", "os.(*File).Close") // a file that cannot be replaced only grows
}

func TestJournalThatIsRefusedDoesNotStayLocked(t *testing.T) {
	path := filepath.Join(t.TempDir(), "m1")
	check(t, must(openJournal(path, "1")).f.Close())

	_, err := openJournal(path, "2")
	expect.Error(t, "openJournal of another token", err, path)

	f := must(os.Open(path))
	defer f.Close()
	expect.ErrorIs(t, "the lock", safefile.LockWithin(f, 0), nil)
}
