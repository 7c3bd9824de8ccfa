package apk

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"slices"

	"chancery/formats"
	"chancery/formats/zipfile"
)

var le = binary.LittleEndian

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: APK: "+format, append([]any{formats.ErrMalformed}, args...)...)
}

// The signing block is its size, pairs of an ID and a value, its size again, and a magic text.
const (
	blockMagic  = "APK Sig Block 42"
	blockFooter = 8 + int64(len(blockMagic))
	maxBlock    = 16 << 20 // bytes

	idV2      = 0x7109871a
	idV3      = 0xf05368c0
	idV31     = 0x1b93ad61
	idPadding = 0x42726577
)

// pair is a value of the signing block.
type pair struct {
	id    uint32
	value []byte
}

// archive is a package.
type archive struct {
	*zipfile.Archive
	f          *os.File
	entriesEnd int64  // where the signing block begins, or the directory if there is none
	pairs      []pair // of the signing block
}

const manifestName = "AndroidManifest.xml"

var errZip64 = fmt.Errorf("%w: Android takes no package with Zip64; it must be below 4 GiB and have at most 65,535 files",
	formats.ErrUnsupported)

func open(f *os.File) (*archive, error) {
	head := make([]byte, 4)
	if _, err := f.ReadAt(head, 0); err != nil || !zipfile.Begins(head) { // Android would run a DEX file that precedes the archive
		return nil, malformed("it does not begin as a ZIP archive")
	}

	z, err := zipfile.OpenWithGaps(f) // the build tools leave gaps
	if err != nil {
		return nil, err
	}
	if z.IsZip64() {
		return nil, errZip64
	}
	if z.Find(manifestName) == nil {
		return nil, malformed("%s is missing", manifestName)
	}

	a := &archive{Archive: z, f: f, entriesEnd: z.DirectoryStart()}
	return a, a.readBlock()
}

// readBlock reads the signing block, if there is one.
func (a *archive) readBlock() error {
	footer := make([]byte, blockFooter)
	if _, err := a.f.ReadAt(footer, a.DirectoryStart()-blockFooter); err != nil { // the manifest's header alone is longer
		return err
	}
	if string(footer[8:]) != blockMagic {
		return nil
	}

	size := le.Uint64(footer) // without its first field
	room := a.DirectoryStart() - a.Entries[len(a.Entries)-1].End()
	if size < uint64(blockFooter) || size > maxBlock || int64(size)+8 > room {
		return malformed("the signing block claims %d bytes, and overlaps a file or has more than %d MiB", size, maxBlock>>20)
	}

	block := make([]byte, size+8)
	a.entriesEnd -= int64(len(block))
	if _, err := a.f.ReadAt(block, a.entriesEnd); err != nil {
		return err
	}
	if le.Uint64(block) != size {
		return malformed("the two sizes of the signing block differ")
	}

	for rest := block[8 : int64(len(block))-blockFooter]; len(rest) > 0; {
		if len(rest) < 12 || le.Uint64(rest) < 4 || le.Uint64(rest) > uint64(len(rest)-8) {
			return malformed("a value of the signing block does not fit into it")
		}

		end := 8 + le.Uint64(rest)
		a.pairs = append(a.pairs, pair{le.Uint32(rest[8:]), rest[12:end]})
		rest = rest[end:]
	}

	return nil
}

func encodeBlock(pairs ...pair) []byte {
	var body []byte
	for _, p := range pairs {
		body = le.AppendUint64(body, uint64(4+len(p.value)))
		body = append(le.AppendUint32(body, p.id), p.value...)
	}

	size := le.AppendUint64(nil, uint64(int64(len(body))+blockFooter))
	return slices.Concat(size, body, size, []byte(blockMagic))
}

// prefixed puts the length of its parts before them.
func prefixed(parts ...[]byte) []byte {
	joined := bytes.Join(parts, nil)
	return append(le.AppendUint32(nil, uint32(len(joined))), joined...)
}

// reader reads the numbers and length-prefixed values of a scheme's block. Once a value is missing, ok stays false.
type reader struct {
	rest []byte
	ok   *bool
}

func (r *reader) number() uint32 {
	if len(r.rest) < 4 {
		r.rest, *r.ok = nil, false
		return 0
	}

	n := le.Uint32(r.rest)
	r.rest = r.rest[4:]
	return n
}

func (r *reader) value() *reader {
	n := r.number()
	if uint64(n) > uint64(len(r.rest)) {
		r.rest, *r.ok = nil, false
		n = 0
	}

	value := &reader{r.rest[:n], r.ok}
	r.rest = r.rest[n:]
	return value
}

// maxList bounds the lists of a scheme's block. Android allows ten signers.
const maxList = 16

// list reads a value that is a sequence of values.
func (r *reader) list() (all []*reader) {
	for sequence := r.value(); len(sequence.rest) > 0; {
		if len(all) == maxList {
			*r.ok = false
			break
		}
		all = append(all, sequence.value())
	}
	return all
}
