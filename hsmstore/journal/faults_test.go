package journal_test

import (
	"os"
	"strings"
	"testing"

	"chancery/hsmstore/journal"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

func TestReadersReportEachFaultOfTheFileSystem(t *testing.T) {
	path := newPath(t)
	first := useOf(1, details)
	write(t, journal.PartName(path, 0), encodeJournal(first...))
	write(t, path, encodeJournal(journal.Record{Kind: journal.KindContinues, Number: uint64(len(first))}, intent(2)))

	for name, read := range map[string]func() error{
		"Scan": func() error {
			_, err := journal.Scan(path, 0, journal.Visitor{})
			return err
		},
		"Position": func() error {
			_, err := journal.Position(path)
			return err
		},
		"Uses.Read": func() error { return journal.NewUses(path).Read(map[uint64]bool{1: true}) },
	} {
		// These functions take a file that they cannot read for a file that is not there.
		filefaults.EachFault(t, name, read)
	}
}

func TestPartThatWasClosedAfterTheJournalWasOpenedIsNotReadTwice(t *testing.T) {
	path := newPath(t)
	write(t, path, encodeJournal(intent(1)))
	rotate(t, path, intent(2))

	// The worker closes the journal, with one more use, while the readers have it open.
	opened, err := os.ReadFile(path)
	expect.ErrorIs(t, "reading the journal", err, nil)
	records, err := journal.Read(path)
	expect.ErrorIs(t, "Read", err, nil)
	write(t, journal.PartName(path, 1), encodeJournal(append(records, intent(3))...))

	uses, end := scan(t, path, 0)
	expect.Equal(t, "the uses", len(uses), 2)
	expect.Equal(t, "the end", end, uint64(len(opened)/journal.RecordSize))
	expect.ErrorIs(t, "Uses.Read", journal.NewUses(path).Read(map[uint64]bool{2: true}), nil)
}

func TestHashIsExactly64HexDigits(t *testing.T) {
	for text, reason := range map[string]string{
		strings.Repeat("ab", 32):       "",
		strings.Repeat("ab", 31):       "not a SHA-256 hash",
		strings.Repeat("ab", 32) + "a": "not a SHA-256 hash",
	} {
		expect.Outcome(t, text, new(journal.Hash).UnmarshalText([]byte(text)), reason)
	}
}
