package jar

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"chancery/signing/artefact"
)

var le = binary.LittleEndian

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: archive: "+format, append([]any{artefact.ErrMalformed}, args...)...)
}

// archive is a ZIP file (APPNOTE 6.3.10 §4.3) with nothing between, before or after its entries.
type archive struct {
	f       *os.File
	entries []*entry // by their place in the file
	comment []byte
}

// entry is a file of the archive.
type entry struct {
	name       string
	record     []byte // of the central directory (§4.3.12)
	start, end int64  // of header, data and data descriptor
	data       int64  // where the data begin
}

// Offsets in central directory records, and the lengths of the fixed parts.
const (
	directoryRecord = 46
	localRecord     = 30
	endRecord       = 22

	atFlags      = 8
	atMethod     = 10
	atCRC        = 16
	atCompressed = 20
	atSize       = 24
	atNameLength = 28 // then those of extra field and comment
	atOffset     = 42

	flagEncrypted  = 1 | 1<<6 | 1<<13
	flagDescriptor = 1 << 3 // sizes follow the data
	store          = 0
	deflate        = 8

	maxDirectory = 64 << 20 // bytes
	maxArchive   = 1<<32 - 2
)

func (e *entry) compressed() int64 { return int64(le.Uint32(e.record[atCompressed:])) }
func (e *entry) size() int64       { return int64(le.Uint32(e.record[atSize:])) }

func openArchive(f *os.File, size int64) (*archive, error) {
	directory, count, end, err := findDirectory(f, size)
	if err != nil {
		return nil, err
	}

	a := &archive{f: f, comment: end[endRecord:]}
	rest := directory.bytes
	for range count {
		if len(rest) < directoryRecord || !bytes.HasPrefix(rest, []byte("PK\x01\x02")) {
			return nil, malformed("the directory has fewer than its %d entries", count)
		}

		name := int(le.Uint16(rest[atNameLength:]))
		length := directoryRecord + name + int(le.Uint16(rest[atNameLength+2:])) + int(le.Uint16(rest[atNameLength+4:]))
		if length > len(rest) {
			return nil, malformed("the directory ends within an entry")
		}
		a.entries = append(a.entries,
			&entry{name: string(rest[directoryRecord:][:name]), record: rest[:length], start: int64(le.Uint32(rest[atOffset:]))})
		rest = rest[length:]
	}

	if len(rest) > 0 {
		return nil, malformed("the directory has more than its %d entries", count)
	}

	return a, a.check(directory.start)
}

type directory struct {
	bytes []byte
	start int64
}

// findDirectory reads the end of central directory (§4.3.16) and the directory, which must immediately precede it.
func findDirectory(f *os.File, size int64) (d directory, count int, end []byte, err error) {
	tail := make([]byte, min(size, endRecord+1<<16))
	if _, err := f.ReadAt(tail, size-int64(len(tail))); err != nil || size > maxArchive {
		return d, 0, nil, malformed("it cannot be read, or is larger than 4 GiB")
	}

	signature := []byte("PK\x05\x06")
	at := bytes.LastIndex(tail, signature)
	if at < 0 || len(tail)-at < endRecord || len(tail)-at != endRecord+int(le.Uint16(tail[at+20:])) {
		return d, 0, nil, malformed(
			"it does not end with an end of central directory record (APPNOTE §4.3.16): something was appended or cut off")
	}
	end = tail[at:]
	count = int(le.Uint16(end[10:]))
	length := int64(le.Uint32(end[12:]))
	d.start = int64(le.Uint32(end[16:]))

	if hasRivalEnd(tail, signature, at) {
		return d, 0, nil, malformed("it has two end of central directory records, so readers would find different files")
	}
	if count == 0xffff || le.Uint32(end[4:]) != 0 || int(le.Uint16(end[8:])) != count || length > maxDirectory {
		return d, 0, nil, fmt.Errorf("%w: multi-part archive, with more than 65534 entries, or a directory of more than 64 MiB",
			artefact.ErrUnsupported)
	}
	if n := size - int64(len(end)) - length - d.start; n > 0 && startsAt(f, n) {
		return d, 0, nil, launcherError(n)
	}

	if d.start+length != size-int64(len(end)) {
		return d, 0, nil, malformed(
			"the directory has %d bytes at %d, which is not right before its end: there is extra data before the archive or within it",
			length, d.start)
	}

	d.bytes = make([]byte, length)
	_, err = f.ReadAt(d.bytes, d.start)
	return d, count, end, err
}

// launcherError returns the error for an archive preceded by a launcher.
func launcherError(n int64) error {
	return malformed(
		"%d bytes precede the archive, such as a launch script (Spring Boot: executable). No JAR signature covers them, "+
			"so anybody can change what runs: build and sign the archive without them", n)
}

// startsAt reports whether an archive begins at a byte: its offsets may count from there.
func startsAt(f *os.File, at int64) bool {
	b := make([]byte, 4)
	_, err := f.ReadAt(b, at)
	return err == nil && string(b) == "PK\x03\x04"
}

// hasRivalEnd reports whether an earlier end record claims the last one as its comment. Readers that scan from the front, or
// tolerate bytes after the comment, would use the earlier one. The end records of nested archives, stored as Spring Boot's
// loader requires, do not count.
func hasRivalEnd(tail, signature []byte, last int) bool {
	for at := bytes.Index(tail, signature); at < last; at += 1 + bytes.Index(tail[at+1:], signature) {
		if at+endRecord+int(le.Uint16(tail[at+20:])) > last {
			return true
		}
	}
	return false
}

// check checks the entries against their local headers. They must fill the file up to the directory.
func (a *archive) check(end int64) error {
	slices.SortStableFunc(a.entries, func(x, y *entry) int { return int(x.start - y.start) })
	names := map[string]bool{}
	next, total := int64(0), int64(0)
	for i, e := range a.entries {
		if err := checkName(e.name, names); err != nil {
			return err
		}

		e.end = end
		if i+1 < len(a.entries) {
			e.end = a.entries[i+1].start
		}

		if e.start != next && i == 0 {
			return launcherError(e.start)
		}
		if e.start != next {
			return malformed("bytes %d to %d belong to no file", next, e.start)
		}
		if err := a.checkLocal(e); err != nil {
			return fmt.Errorf("%w (file %q)", err, e.name)
		}

		next = e.end
		total += e.size()
	}

	if next != end {
		return malformed("it has no files, but has %d bytes", end)
	}
	if limit := maxRatio*end + freeSize; total > limit {
		return malformed("its files have %d bytes, unpacked from %d: this looks like a zip bomb", total, end)
	}

	return nil
}

// Limits on the unpacked size of an archive: a hundred times its size, and small ones a bit more.
const (
	maxRatio = 100
	freeSize = 16 << 20
)

// checkName rejects names that different systems would extract to different places. Java treats names in META-INF as
// case-insensitive; other names are case-sensitive, and obfuscated programs have pairs that differ only in case.
func checkName(name string, seen map[string]bool) error {
	key := name
	if upper := strings.ToUpper(name); strings.HasPrefix(upper, metaInf) {
		if !strings.HasPrefix(name, metaInf) {
			return malformed("file %q must be in META-INF, spelled exactly like that", name)
		}
		key = upper
	}

	if seen[key] {
		return malformed("two files have the name %q", name)
	}

	seen[key] = true
	for part := range strings.SplitSeq(strings.TrimSuffix(name, "/"), "/") {
		if part == "" || part == "." || part == ".." {
			return malformed("file name %q points outside the archive; use names relative to the archive, without . and ..", name)
		}
	}

	if !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == '\\' || r == 0x7f }) {
		return malformed("file name %q has control characters or backslashes, or is not UTF-8", name)
	}

	return nil
}

// checkLocal compares an entry's own header (§4.3.7) and data descriptor (§4.3.9) with the directory.
func (a *archive) checkLocal(e *entry) error {
	flags, method := le.Uint16(e.record[atFlags:]), le.Uint16(e.record[atMethod:])
	if flags&flagEncrypted != 0 || method != store && method != deflate {
		return fmt.Errorf("%w: archive: entry is encrypted, or compressed with method %d; use deflate", artefact.ErrUnsupported, method)
	}
	if method == store && e.size() != e.compressed() || strings.HasSuffix(e.name, "/") && e.size() != 0 {
		return malformed("sizes do not agree")
	}

	h := make([]byte, localRecord+len(e.name))
	if _, err := a.f.ReadAt(h, e.start); err != nil || !bytes.HasPrefix(h, []byte("PK\x03\x04")) {
		return malformed("there is no header at byte %d", e.start)
	}
	e.data = e.start + int64(len(h)) + int64(le.Uint16(h[28:]))
	if int(le.Uint16(h[26:])) != len(e.name) || string(h[localRecord:]) != e.name || !bytes.Equal(h[6:10], e.record[atFlags:atFlags+4]) {
		return malformed("its header and the directory do not agree")
	}

	sizes := e.record[atCRC : atCRC+12] // checksum, size packed and unpacked
	behind := e.end - e.data - e.compressed()
	if flags&flagDescriptor == 0 {
		if behind != 0 || !bytes.Equal(h[14:26], sizes) {
			return malformed("its header and the directory do not agree on its size")
		}
		return nil
	}
	if behind != 12 && behind != 16 {
		return malformed("%d bytes follow it that belong to no file", behind)
	}

	descriptor := make([]byte, behind)
	if _, err := a.f.ReadAt(descriptor, e.end-behind); err != nil {
		return err
	}
	if rest, signed := bytes.CutPrefix(descriptor, []byte("PK\x07\x08")); signed != (behind == 16) || !bytes.Equal(rest, sizes) {
		return malformed("what follows it and the directory do not agree on its size")
	}
	if local := h[14:26]; !bytes.Equal(local, sizes) && len(bytes.Trim(local, "\x00")) > 0 {
		return malformed("its header and the directory do not agree on its size")
	}

	return nil
}

// raw returns an entry as it appears in the file.
func (a *archive) raw(e *entry) io.Reader { return io.NewSectionReader(a.f, e.start, e.end-e.start) }
