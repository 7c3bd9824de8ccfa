package journal_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"chancery/hsmstore/journal"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

var someKey = [32]byte{1}

func newPath(t *testing.T) string { return filepath.Join(t.TempDir(), "hsm-alpha.journal") }

func write(t *testing.T, path string, text []byte) {
	t.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// makeUnopenable puts a symbolic link to itself at a path, which not even root can open.
func makeUnopenable(t *testing.T, path string) {
	t.Helper()
	if err := os.Symlink(path, path); err != nil {
		t.Fatal(err)
	}
}

func intent(index uint64) journal.Record {
	return journal.Record{Kind: journal.KindIntent, Key: someKey, Number: index}
}

func checkpoint(size uint64) journal.Record {
	return journal.Record{Kind: journal.KindCheckpoint, Key: someKey, Number: size, SHA256: [32]byte{byte(size)}}
}

// rotate closes a journal as its worker does, and continues it with some records. It returns the path of the closed part.
func rotate(t *testing.T, path string, records ...journal.Record) (part string) {
	t.Helper()

	carried, err := journal.Carry(path, 0, 0)
	expect.ErrorIs(t, "Carry", err, nil)
	text, err := os.ReadFile(path)
	expect.ErrorIs(t, "reading the journal", err, nil)

	before, err := journal.Before(bytes.NewReader(text))
	expect.ErrorIs(t, "Before", err, nil)

	part = journal.PartName(path, before)
	write(t, part, text)
	write(t, path, encodeJournal(append(carried, records...)...))
	return part
}

func TestRecordHasItsDocumentedLayout(t *testing.T) {
	record := journal.Record{Seq: 1, More: 2, Kind: journal.KindProbe, Key: [32]byte{4}, SHA256: [32]byte{5}, Number: 6}
	previous := [32]byte{7}
	zeros := strings.Repeat("00", 31)

	b := record.Encode(previous)
	expect.Equal(t, "the body", hex.EncodeToString(b[:88]), "0000000000000001"+"0000000200000003"+"04"+zeros+"05"+zeros+"0000000000000006")

	record.Chain = sha256.Sum256(slices.Concat(previous[:], b[:88]))
	expect.Equal(t, "Decode", journal.Decode(b[:]), record)
}

func TestReadReturnsTheRecordsAfterTheHead(t *testing.T) {
	path := newPath(t)
	_, err := journal.Read(path)
	expect.ErrorIs(t, "Read of a missing journal", err, fs.ErrNotExist)

	write(t, path, encodeJournal(intent(7), checkpoint(8)))
	records, err := journal.Read(path)
	expect.ErrorIs(t, "Read", err, nil)
	expect.Equal(t, "the records", records, []journal.Record{intent(7), checkpoint(8)}, ignorePlace)
}

var ignorePlace = cmpopts.IgnoreFields(journal.Record{}, "Seq", "Chain")

// endingInZero returns a journal with one record after its head, whose chain happens to end in a zero.
func endingInZero() []byte {
	for index := uint64(0); ; index++ {
		if text := encodeJournal(intent(index)); text[len(text)-1] == 0 {
			return text
		}
	}
}

func TestTornEndIsNotWritten(t *testing.T) {
	const size = journal.RecordSize
	whole := encodeJournal(intent(1))
	torn := func(length int) []byte { return slices.Concat(whole[:length], make([]byte, size-length%size)) }

	for name, c := range map[string]struct {
		text    []byte
		records int64
	}{
		"empty":                     {nil, 0},
		"whole":                     {whole, 2},
		"part of a record":          {whole[:size+5], 1},
		"only zeros":                {make([]byte, 2*size), 0},
		"two records of zeros":      {slices.Concat(whole, make([]byte, 2*size)), 2},
		"head that ends in zeros":   {torn(50), 0},
		"record that ends in zeros": {torn(size + 50), 1},
		"chain that ends in a zero": {endingInZero(), 2},
	} {
		t.Run(name, func(t *testing.T) {
			records, err := journal.Written(bytes.NewReader(c.text), int64(len(c.text)))
			expect.ErrorIs(t, "Written", err, nil)
			expect.Equal(t, "Written", records, c.records)

			path := newPath(t)
			write(t, path, c.text)
			expect.Equal(t, "Unwritten", journal.Unwritten(path), int64(len(c.text))-c.records*size)
		})
	}
}

type faultyReader struct{ *bytes.Reader }

func (r faultyReader) ReadAt(b []byte, offset int64) (int, error) {
	if err := inject.Point("ReadAt"); err != nil {
		return 0, err
	}
	return r.Reader.ReadAt(b, offset)
}

func TestWrittenReportsEachFailedRead(t *testing.T) {
	file := faultyReader{bytes.NewReader(endingInZero())}
	err := inject.EachFault(t, "Written", func() error {
		_, err := journal.Written(file, file.Size())
		return err
	})
	expect.ErrorIs(t, "Written", err, nil)
}

func TestCheckFollowsTheChainThroughAllParts(t *testing.T) {
	changed := encodeJournal(intent(1), intent(2))
	changed[journal.RecordSize+20] ^= 1

	for name, c := range map[string]struct {
		change func(t *testing.T, oldest, path string)
		reason string
	}{
		"unchanged":       {func(*testing.T, string, string) {}, ""},
		"archived part":   {func(t *testing.T, oldest, _ string) { expect.ErrorIs(t, "Remove", os.Remove(oldest), nil) }, ""},
		"changed journal": {func(t *testing.T, _, path string) { write(t, path, changed) }, "journal breaks at record 1"},
		"changed part":    {func(t *testing.T, oldest, _ string) { write(t, oldest, changed) }, "0000 breaks at record 1"},
		"replaced part":   {func(t *testing.T, oldest, _ string) { write(t, oldest, encodeJournal(intent(9))) }, "were changed between"},
		"new journal":     {func(t *testing.T, _, path string) { write(t, path, encodeJournal()) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			path := newPath(t)
			write(t, path, encodeJournal(intent(1), intent(2)))
			oldest := rotate(t, path, intent(3))
			rotate(t, path, intent(4))

			c.change(t, oldest, path)
			expect.Outcome(t, "Check", journal.Check(path), c.reason)
		})
	}
}

func TestReadersReportAFileThatCannotBeOpened(t *testing.T) {
	path := newPath(t)
	makeUnopenable(t, path)

	_, err := journal.Position(path)
	expect.ErrorIs(t, "Position", err, syscall.ELOOP)
	_, err = journal.Carry(path, 0, 0)
	expect.ErrorIs(t, "Carry", err, syscall.ELOOP)
	_, err = journal.Scan(path, 0, journal.Visitor{})
	expect.ErrorIs(t, "Scan", err, syscall.ELOOP)
	_, err = journal.Parts(filepath.Join(path, "below"))
	expect.ErrorIs(t, "Parts", err, syscall.ELOOP)
	_, err = journal.InFolder(path)
	expect.ErrorIs(t, "InFolder", err, syscall.ELOOP)
}

func TestReadersReportAPartThatCannotBeOpened(t *testing.T) {
	path := newPath(t)
	write(t, path, encodeJournal(intent(1)))
	part := rotate(t, path)
	expect.ErrorIs(t, "Remove", os.Remove(part), nil)
	makeUnopenable(t, part)

	_, err := journal.Scan(path, 0, journal.Visitor{})
	expect.ErrorIs(t, "Scan", err, syscall.ELOOP)
	expect.ErrorIs(t, "Uses.Read", journal.NewUses(path).Read(map[uint64]bool{1: true}), syscall.ELOOP)

	_, err = journal.Scan(path, 1, journal.Visitor{})
	expect.ErrorIs(t, "Scan after the part", err, nil)
	expect.ErrorIs(t, "Uses.Read without intents", journal.NewUses(path).Read(nil), nil)
}

func TestCarrySummarizesAPart(t *testing.T) {
	path := newPath(t)
	text := encodeJournal(intent(4), checkpoint(5), checkpoint(6))
	write(t, path, text)
	last := journal.Decode(text[len(text)-journal.RecordSize:])

	for givenUp, newest := range map[uint64]journal.Record{
		2: checkpoint(6),
		3: {Kind: journal.KindCheckpoint, Key: someKey, Number: 1},
	} {
		carried, err := journal.Carry(path, givenUp, 1)
		expect.ErrorIs(t, "Carry", err, nil)
		expect.Equal(t, "the carried records", carried, []journal.Record{
			{Kind: journal.KindContinues, SHA256: last.Chain, Number: 3},
			{Kind: journal.KindReached, Number: 5},
			newest,
			{Kind: journal.KindCounted, Key: someKey, Number: 1},
		}, ignorePlace)
	}
}

// count is what [journal.Uses] knows about one intent.
type count struct {
	Uses  uint64
	Known bool
}

func under(u *journal.Uses, index uint64) count {
	n, known := u.Under("serial", someKey, index)
	return count{n, known}
}

func TestUsesAreCountedOnceAcrossParts(t *testing.T) {
	path := newPath(t)
	lost := map[uint64]bool{1: true}
	write(t, path, encodeJournal(intent(1), checkpoint(2)))
	follows := journal.NewUses(path)
	expect.ErrorIs(t, "the first Read", follows.Read(lost), nil)

	rotate(t, path, intent(1), checkpoint(3))
	rotate(t, path, intent(1))

	for name, uses := range map[string]*journal.Uses{"a counter that follows": follows, "a new counter": journal.NewUses(path)} {
		for range 2 {
			expect.ErrorIs(t, name, uses.Read(lost), nil)
			expect.Equal(t, name, under(uses, 1), count{3, true})

			checkpoints, _ := uses.Exempt("serial", someKey)
			expect.Equal(t, "the checkpoints of "+name, checkpoints, 2)
		}
	}
}

func TestUsesInAnArchivedPartAreUnknown(t *testing.T) {
	path := newPath(t)
	write(t, path, encodeJournal(intent(1)))
	expect.ErrorIs(t, "Remove", os.Remove(rotate(t, path, intent(2))), nil)

	uses := journal.NewUses(path)
	expect.ErrorIs(t, "Read", uses.Read(map[uint64]bool{1: true, 2: true}), nil)
	expect.Equal(t, "the archived intent", under(uses, 1), count{0, false})
	expect.Equal(t, "the next intent", under(uses, 2), count{1, true})
}

func TestUsesNoticeAShorterJournal(t *testing.T) {
	path := newPath(t)
	write(t, path, encodeJournal(intent(1), intent(2)))
	uses := journal.NewUses(path)
	expect.ErrorIs(t, "the first Read", uses.Read(nil), nil)

	write(t, path, encodeJournal(intent(1)))
	expect.Error(t, "the second Read", uses.Read(nil), "truncated to 2 records, there were 3")
}

func TestScanVisitsCheckpointsAndUsesWithoutNames(t *testing.T) {
	path := newPath(t)
	nameless := details
	nameless.Names = nil
	write(t, path, encodeJournal(append(useOf(1, nameless), checkpoint(2))...))

	bodies := map[uint64][32]byte{}
	_, err := journal.Scan(path, 0, journal.Visitor{Checkpoint: func(size uint64, body [32]byte) { bodies[size] = body }})
	expect.ErrorIs(t, "Scan", err, nil)
	expect.Equal(t, "the checkpoints", bodies, map[uint64][32]byte{2: {2}})

	uses, _ := scan(t, path, 0)
	expect.Equal(t, "the uses", uses, []journal.Use{{Details: nameless, Intent: 1, Count: 1}})
}

func TestHashIsReadFromHex(t *testing.T) {
	var hash journal.Hash
	expect.ErrorIs(t, "UnmarshalText", hash.UnmarshalText([]byte("ab"+strings.Repeat("00", 31))), nil)
	expect.Equal(t, "the hash", hash, journal.Hash{0xab})
	expect.Error(t, "UnmarshalText of one byte", hash.UnmarshalText([]byte("ab")), "not a SHA-256 hash")
}

func TestSummaryCountsOnlyBatches(t *testing.T) {
	for messages, want := range map[int]string{
		1: "certificate by key issuing, serial 0a",
		2: "certificate by key issuing, 2 messages, batch serial 0a",
	} {
		expect.Equal(t, "Summary", journal.Use{Details: details, Count: messages}.Summary(), want)
	}
}
