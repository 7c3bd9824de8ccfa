package archive

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// memory is a [Store] that refuses to write the names with some ending.
type memory struct {
	mu      sync.Mutex
	files   map[string][]byte
	refuses string
	reads   int
}

func (m *memory) Put(_ context.Context, name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.refuses != "" && strings.HasSuffix(name, m.refuses) {
		return fs.ErrPermission
	}
	m.files[name] = data
	return nil
}

func (m *memory) Get(_ context.Context, name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads++
	if data, ok := m.files[name]; ok {
		return data, nil
	}
	return nil, fs.ErrNotExist
}

func TestSegmentIsReadAsItWasWritten(t *testing.T) {
	a := New(Folder(t.TempDir()))
	written := &Contents{
		From:         audit.TileWidth,
		Leaves:       tileOf(t, audit.KindEvent, audit.OpCounts),
		Certificates: []Certificate{{Done: 257, Serial: "01", DER: []byte("der")}},
		Evidence:     []Indexed{{256, []byte("evidence")}},
		Checkpoints:  []string{"note\n"},
		Orders:       []Order{{ID: "order"}},
	}
	record, err := a.Write(t.Context(), audit.LedgerID{1}, written)
	expect.Outcome(t, "Write", err, "")

	read, err := a.Read(t.Context(), record)
	expect.Outcome(t, "Read", err, "")
	expect.Equal(t, "the contents", read, written)

	entry, put, err := record.Announce()
	expect.Outcome(t, "Announce", err, "")
	leaf := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpArchive, Fields: entry.Fields.Sorted()}
	expect.Equal(t, "AnnouncedBy", Segment{Record: record, Raw: put.Raw}.AnnouncedBy(leaf), true)
}

func TestIncompleteSegmentHasNoListOfDigests(t *testing.T) {
	valid := tileOf(t, audit.KindEvent, audit.OpCounts)
	unencodable := time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)

	for reason, c := range map[string]struct {
		contents Contents
		refuses  string
	}{
		"permission denied": {Contents{Leaves: valid}, evidenceFile},
		"invalid leaf":      {Contents{Leaves: make([][]byte, audit.TileWidth)}, ""},
		"year outside":      {Contents{Leaves: valid, Orders: []Order{{Created: unencodable}}}, ""},
	} {
		store := &memory{files: map[string][]byte{}, refuses: c.refuses}
		_, err := New(store).Write(t.Context(), audit.LedgerID{}, &c.contents)
		expect.Error(t, "Write", err, reason)
		for name := range store.files {
			expect.Lacks(t, "a file's name after "+reason, name, sumsFile)
		}
	}
}

func TestWriteOnceStoreMayRefuseOnlyWhatItHas(t *testing.T) {
	store := &memory{files: map[string][]byte{}}
	a := New(store)
	expect.Outcome(t, "the first WritePiece", a.WritePiece(t.Context(), audit.LedgerID{}, Anchor, []byte("one")), "")

	store.refuses = fmt.Sprintf("%x", sha256.Sum256([]byte("one")))
	expect.Outcome(t, "the same piece", a.WritePiece(t.Context(), audit.LedgerID{}, Anchor, []byte("one")), "")
	clear(store.files)
	expect.ErrorIs(t, "a new piece", a.WritePiece(t.Context(), audit.LedgerID{}, Anchor, []byte("one")), fs.ErrPermission)
}

func TestUnavailableStoreIsNoDamage(t *testing.T) {
	a := New(Folder(filepath.Join(t.TempDir(), "not mounted")))
	err := a.Present(t.Context(), Record{})
	expect.Error(t, "Present", err, "create or mount it")
	expect.Equal(t, "IsDamage", IsDamage(err), false)
}

func TestSuspectsAreLimited(t *testing.T) {
	a := New(Folder(t.TempDir()))
	for range maxSuspects + 1 {
		expect.ErrorIs(t, "Present", a.Present(t.Context(), Record{}), ErrMissing)
	}
	expect.Equal(t, "the number of suspects", len(a.TakeSuspects()), maxSuspects)
	expect.Equal(t, "the suspects afterwards", len(a.TakeSuspects()), 0)
}

func TestCacheIsLimitedByAgeNumberAndSize(t *testing.T) {
	for name, c := range map[string]struct {
		sizes  []int // of the files that are read
		pause  time.Duration
		cached bool // the first of them
	}{
		"oldest":        {[]int{1}, cachedFor, true},
		"too old":       {[]int{1}, cachedFor + 1, false},
		"most files":    {make([]int, cachedFiles), 0, true},
		"too many":      {make([]int, cachedFiles+1), 0, false},
		"most bytes":    {[]int{1, cachedBytes - 1}, 0, true},
		"too large":     {[]int{1, cachedBytes}, 0, false},
		"one huge file": {[]int{cachedBytes + 1}, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := &memory{files: map[string][]byte{}}
			a := New(store)
			read := func(n int) {
				_, err := a.fetchCached(t.Context(), file{name: fmt.Sprint(n)}, func(b []byte) ([]byte, bool) { return b, true })
				expect.Outcome(t, name, err, "")
			}
			for n, size := range c.sizes {
				store.files[fmt.Sprint(n)] = make([]byte, size)
				read(n)
			}

			time.Sleep(c.pause)
			read(0)
			expect.Equal(t, name+": whether the first file is cached", store.reads == len(c.sizes), c.cached)
		})
	}
}

func TestPersonalValuesAreReadAsTheyWereWritten(t *testing.T) {
	a := New(Folder(t.TempDir()))
	opening := []audit.Opening{{Tag: audit.TagAddress, Value: []byte("192.0.2.1")}}
	written := []audit.StoredOpenings{
		{Index: 1, RetainUntil: time.Unix(20, 0), Openings: opening},
		{Index: 2, RetainUntil: time.Unix(10, 0), Openings: opening},
	}

	s := Segment{Folder: "segment"}
	var err error
	s.Personal, err = a.WritePersonal(t.Context(), s, written)
	expect.Outcome(t, "WritePersonal", err, "")
	expect.Equal(t, "the first expiry", s.Personal.Until, time.Unix(10, 0))

	read, err := a.Personal(t.Context(), s)
	expect.Outcome(t, "Personal", err, "")
	expect.Equal(t, "the openings", read, written)

	for size, want := range map[int]bool{7: false, 8: true, 9: false} {
		_, err := decodePersonal(encodeIndexed([]Indexed{{Value: make([]byte, size)}}))
		expect.Equal(t, fmt.Sprintf("whether a value of %d zeros is accepted", size), err == nil, want)
	}
}

func TestIntentsOfASubjectAreFoundInTheIndex(t *testing.T) {
	var index []byte
	for _, number := range []uint64{5, 10, 5, 11, 7, 12, 9, 13} {
		index = binary.BigEndian.AppendUint64(index, number)
	}
	files := fileMap{usesFile: index}
	record := files.record()
	record.Summary.Subjects = []int64{5, 9}

	for subject, want := range map[int64][]uint64{4: nil, 5: {10, 11}, 6: nil, 7: {12}, 9: {13}, 10: nil} {
		got, err := New(files).IntentsOf(t.Context(), record, subject)
		expect.Outcome(t, "IntentsOf", err, "")
		expect.Equal(t, fmt.Sprint("the intents of subject ", subject), got, want)
	}

	files[usesFile] = nil
	_, err := New(files).IntentsOf(t.Context(), record, 5)
	expect.ErrorIs(t, "IntentsOf with an altered index", err, ErrAltered)
}
