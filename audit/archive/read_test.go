package archive

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// fileMap is a read-only [Store].
type fileMap map[string][]byte

func (fileMap) Put(context.Context, string, []byte) error { return errors.ErrUnsupported }

func (m fileMap) Get(_ context.Context, name string) ([]byte, error) {
	return m[strings.TrimPrefix(name, "/")], nil
}

// record lists the digests of the files as they are now.
func (m fileMap) record() Record {
	var sums []byte
	for name, data := range m {
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(data), name)
	}
	m[sumsFile] = sums
	return Record{To: audit.TileWidth, Sums: sha256.Sum256(sums)}
}

func tileOf(t *testing.T, kind audit.Kind, op audit.Op) [][]byte {
	leaf, err := audit.Leaf{Kind: kind, Op: op, Time: time.Unix(1, 0), Closes: audit.NoIndex}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return slices.Repeat([][]byte{leaf}, audit.TileWidth)
}

func validFiles(t *testing.T) fileMap {
	c := Contents{Leaves: tileOf(t, audit.KindEvent, audit.OpCounts), Certificates: []Certificate{{Done: 1}}}
	files, err := c.files()
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestReadRefusesEachAlteredFile(t *testing.T) {
	files := validFiles(t)
	record := files.record()
	_, err := New(files).Read(t.Context(), record)
	expect.Outcome(t, "the intact files", err, "")

	for name := range files {
		altered := maps.Clone(files)
		altered[name] = []byte("x")
		_, err := New(altered).Read(t.Context(), record)
		expect.ErrorIs(t, name, err, ErrAltered)
	}
}

func TestReadRefusesInconsistentFilesWithValidDigests(t *testing.T) {
	const entries = "tile/entries/000"
	for name, c := range map[string]struct {
		file   string
		data   []byte
		reason string
	}{
		"unchanged":         {evidenceFile, nil, ""},
		"truncated":         {evidenceFile, []byte{0}, "it is truncated"},
		"malformed order":   {ordersFile, []byte("x"), "invalid character"},
		"other certificate": {certificatesFile, encodeIndexed([]Indexed{{Index: 2}}), "lists other certificates"},
		"other index":       {usesFile, make([]byte, 16), "does not follow from the entries"},
		"malformed entry":   {entries, encodeBundle(make([][]byte, audit.TileWidth)), "invalid leaf"},
		"unlisted uses":     {entries, encodeBundle(tileOf(t, audit.KindIntent, audit.OpDecrypt)), "does not list 1 to 256 uses"},
	} {
		files := validFiles(t)
		files[c.file] = c.data
		_, err := New(files).Read(t.Context(), files.record())
		expect.Outcome(t, name, err, c.reason)
	}
}

func TestPersonalDataMustDecryptAndParse(t *testing.T) {
	s := Segment{Folder: "own", Personal: Personal{Key: Key{1}}}
	aead, err := s.Personal.Key.aead()
	if err != nil {
		t.Fatal(err)
	}

	for reason, data := range map[string][]byte{
		"":                aead.Seal(nil, nil, nil, []byte("own")),
		"it was altered":  aead.Seal(nil, nil, nil, []byte("other")),
		"it is truncated": aead.Seal(nil, nil, []byte{0}, []byte("own")),
	} {
		_, err := New(fileMap{s.Personal.Key.file(s.Record).name: data}).Personal(t.Context(), s)
		expect.Outcome(t, "Personal", err, reason)
	}
}

func TestParseRecordRefusesInvalidRangesAndFolders(t *testing.T) {
	const valid = `{"version":1,"from":256,"to":512,"folder":"0123456789abcdef/000000000000-0123456789abcdef"}`
	for name, c := range map[string]struct {
		old, changed string
		want         error
	}{
		"unchanged":          {"", "", nil},
		"not JSON":           {"}", "", audit.ErrTampered},
		"empty":              {"512", "256", audit.ErrTampered},
		"partial first tile": {"256", "257", audit.ErrTampered},
		"partial last tile":  {"512", "513", audit.ErrTampered},
		"two blocks":         {"512", "65792", audit.ErrTampered},
		"parent folder":      {"0123", "../0123", audit.ErrTampered},
	} {
		_, err := ParseRecord([]byte(strings.Replace(valid, c.old, c.changed, 1)))
		expect.ErrorIs(t, name, err, c.want)
	}
}

func TestReadRefusesAFileThatIsNotListed(t *testing.T) {
	files := validFiles(t)
	delete(files, evidenceFile)
	_, err := New(files).Read(t.Context(), files.record())
	expect.Error(t, "Read", err, "it does not list "+evidenceFile)
}
