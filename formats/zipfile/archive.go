package zipfile

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"chancery/formats"
)

var le = binary.LittleEndian

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: archive: "+format, append([]any{formats.ErrMalformed}, args...)...)
}

// Begins reports whether a file's first bytes are the first bytes of an archive.
func Begins(head []byte) bool { return strings.HasPrefix(string(head), localSignature) }

// Archive is a ZIP file (APPNOTE §4.3).
type Archive struct {
	Entries []*Entry // by their place in the file

	f      io.ReaderAt
	byName map[string]*Entry
	end    end
}

// Open reads the directory of an archive that has nothing between, before or after its entries. Errors: formats.ErrMalformed,
// formats.ErrUnsupported.
func Open(f *os.File) (*Archive, error) {
	a, err := OpenWithGaps(f)
	if err != nil {
		return nil, err
	}

	if len(a.Entries) > 0 && a.Entries[0].start != 0 {
		return nil, launcherError(a.Entries[0].start)
	}
	if len(a.Entries) == 0 && a.end.start != 0 {
		return nil, malformed("it has no files, but has %d bytes", a.end.start)
	}
	for i, e := range a.Entries {
		if gap := a.limit(i) - e.end; gap != 0 {
			return nil, malformed("%d bytes follow it that belong to no file (file %q)", gap, e.Name)
		}

		// No caller unpacks a folder, so this is the only check that its data are empty.
		if strings.HasSuffix(e.Name, "/") && e.packed > 0 {
			if err := a.Unpack(e, io.Discard); err != nil {
				return nil, err
			}
		}
	}

	return a, nil
}

// OpenWithGaps is [Open] for formats whose signature covers every byte, so that other data may lie between entries.
func OpenWithGaps(f *os.File) (*Archive, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return open(f, info.Size())
}

// OpenInner is [OpenWithGaps] for an archive that is stored in this archive without compression.
func (a *Archive) OpenInner(e *Entry) (*Archive, error) {
	if e.Method() != Store {
		return nil, malformed("%q is compressed", e.Name)
	}
	return open(a.Data(e), e.Size)
}

func open(f io.ReaderAt, size int64) (a *Archive, err error) {
	a = &Archive{f: f, byName: map[string]*Entry{}}
	if a.end, err = readEnd(f, size); err != nil {
		return nil, err
	}
	if err := a.readDirectory(); err != nil {
		return nil, err
	}

	slices.SortStableFunc(a.Entries, func(x, y *Entry) int { return cmp.Compare(x.start, y.start) })
	for i, e := range a.Entries {
		if err := e.readLocal(f, a.limit(i)); err != nil {
			return nil, fmt.Errorf("%w (file %q)", err, e.Name)
		}
	}

	return a, nil
}

// limit returns the place by which an entry must end.
func (a *Archive) limit(i int) int64 {
	if i+1 < len(a.Entries) {
		return min(a.Entries[i+1].start, a.end.start)
	}
	return a.end.start
}

func (a *Archive) readDirectory() error {
	rest := make([]byte, a.end.length)
	if _, err := io.ReadFull(a.Directory(), rest); err != nil {
		return err
	}

	for i := range a.end.count {
		if len(rest) < directoryRecord || string(rest[:4]) != directorySignature {
			return malformed("the directory has fewer than its %d entries", a.end.count)
		}

		e, err := parseRecord(rest)
		if err != nil {
			return err
		}
		if err := checkName(e.Name); err != nil {
			return err
		}
		if a.byName[e.Name] != nil {
			return malformed("two files have the name %q; build it without duplicates (Gradle: duplicatesStrategy = EXCLUDE)", e.Name)
		}

		e.listed = i
		a.byName[e.Name] = e
		a.Entries = append(a.Entries, e)
		rest = rest[len(e.record):]
	}

	if len(rest) > 0 {
		return malformed("the directory has more than its %d entries", a.end.count)
	}
	return nil
}

// checkName rejects names that different systems would extract to different places.
func checkName(name string) error {
	for part := range strings.SplitSeq(strings.TrimSuffix(name, "/"), "/") {
		if part == "" || part == "." || part == ".." {
			return malformed("file name %q points outside the archive, or is ambiguous; use relative names without . and ..", name)
		}
	}

	if !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == '\\' || r == 0x7f }) {
		return malformed("file name %q has control characters or backslashes, or is not UTF-8", name)
	}

	return nil
}

// CheckCaseless rejects names that differ only in letter case or in percent-encoding, for packages whose readers ignore both.
func (a *Archive) CheckCaseless() error {
	seen := map[string]string{}
	for _, e := range a.Entries {
		key := strings.ToUpper(percentEncoded.ReplaceAllStringFunc(e.Name, decodePercent))
		if other, ok := seen[key]; ok {
			return malformed("the names %q and %q differ only in letter case or encoding", other, e.Name)
		}
		seen[key] = e.Name
	}
	return nil
}

var percentEncoded = regexp.MustCompile(`%[[:xdigit:]]{2}`)

func decodePercent(escape string) string {
	decoded, _ := hex.DecodeString(escape[1:]) // the pattern has matched two digits
	return string(decoded)
}

// Find returns the entry with exactly this name; nil if there is none.
func (a *Archive) Find(name string) *Entry { return a.byName[name] }

// IsZip64 reports whether the archive ends with the records of Zip64 (§4.3.14), or an entry has sizes of 64 bits.
func (a *Archive) IsZip64() bool {
	return a.end.zip64 != nil || slices.ContainsFunc(a.Entries, func(e *Entry) bool { return e.wide })
}

// DirectoryStart returns the place of the central directory.
func (a *Archive) DirectoryStart() int64 { return a.end.start }

// Directory returns the central directory as it is in the file.
func (a *Archive) Directory() *io.SectionReader {
	return io.NewSectionReader(a.f, a.end.start, a.end.length)
}

// End returns the end record, with the archive's comment, as it is in the file.
func (a *Archive) End() []byte { return slices.Clone(a.end.record) }
