package compound

import (
	"bytes"
	"fmt"
	"io"
	"slices"

	"chancery/formats"
)

// File is a compound file that was read.
type File struct {
	Root *Entry

	r        io.ReaderAt
	size     int64
	sector   int64    // bytes of a sector
	fat      []uint32 // the sector after each sector (§2.3)
	miniFAT  []uint32 // the same for the small sectors within the root's stream (§2.4)
	mini     []uint32 // sectors of the root's stream
	used     []bool   // sectors that belong to something
	miniUsed []bool
}

var magic = []byte{0xd0, 0xcf, 0x11, 0xe0, 0xa1, 0xb1, 0x1a, 0xe1}

const (
	headerSize  = 512
	headerFAT   = 109  // FAT sectors that the header itself names
	miniSector  = 64   // bytes
	miniCutoff  = 4096 // shorter streams are stored in mini sectors
	endOfChain  = 0xfffffffe
	freeSector  = 0xffffffff
	fatSector   = 0xfffffffd
	difatSector = 0xfffffffc
	noStream    = 0xffffffff

	// maxSize is the size limit of version 3, and so of what Windows Installer opens.
	maxSize = 1<<31 - 1
	// maxDepth limits the nesting of storages; a patch with its transforms needs two.
	maxDepth = 16
)

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: compound file: "+format, append([]any{formats.ErrMalformed}, args...)...)
}

// Open reads the directory of a compound file of up to 2 GiB. Errors: formats.ErrMalformed.
func Open(r io.ReaderAt, size int64) (*File, error) {
	var h [headerSize]byte
	if _, err := r.ReadAt(h[:], 0); err != nil || !bytes.Equal(h[:8], magic) {
		return nil, malformed("it does not begin with a header ([MS-CFB] §2.2)")
	}

	f := &File{r: r, size: size, sector: 512}
	version, shift := le.Uint16(h[26:]), le.Uint16(h[30:])
	if version == 4 {
		f.sector = 4096
	}

	if (version != 3 || shift != 9) && (version != 4 || shift != 12) || le.Uint16(h[32:]) != 6 || le.Uint32(h[56:]) != miniCutoff {
		return nil, malformed("version %d with sectors of 2^%d bytes; must be 3 with 2^9 or 4 with 2^12", version, shift)
	}
	if size > maxSize {
		return nil, malformed("it has %d bytes; at most 2 GiB are allowed", size)
	}

	f.used = make([]bool, (size-1)/f.sector) // the header occupies one sector
	if err := f.readFAT(h[:]); err != nil {
		return nil, err
	}

	records, err := f.readTable(le.Uint32(h[48:]), "directory")
	if err != nil {
		return nil, err
	}

	small, err := f.readTable(le.Uint32(h[60:]), "mini FAT")
	if err != nil {
		return nil, err
	}
	f.miniFAT = numbers(small)
	return f, f.readDirectory(records)
}

// claimSector marks a sector as used. Nothing else may claim it.
func (f *File) claimSector(sector uint32) error {
	if int64(sector) >= int64(len(f.used)) {
		return malformed("sector %d is not in the file", sector)
	}
	if f.used[sector] {
		return malformed("sector %d belongs to two streams, or to one twice", sector)
	}
	f.used[sector] = true
	return nil
}

func (f *File) at(sector uint32) int64 { return (int64(sector) + 1) * f.sector }

// read returns a sector of a table.
func (f *File) read(sector uint32) ([]byte, error) {
	if err := f.claimSector(sector); err != nil {
		return nil, err
	}
	b := make([]byte, f.sector)
	if _, err := f.r.ReadAt(b, f.at(sector)); err != nil {
		return nil, malformed("sector %d cannot be read: %w", sector, err)
	}
	return b, nil
}

func numbers(b []byte) []uint32 {
	n := make([]uint32, len(b)/4)
	for i := range n {
		n[i] = le.Uint32(b[4*i:])
	}
	return n
}

// readFAT collects the sectors of the FAT: the header names the first sectors, sectors of their own the rest (§2.5).
func (f *File) readFAT(h []byte) error {
	sectors := numbers(h[76:])
	for next := le.Uint32(h[68:]); next < difatSector; {
		b, err := f.read(next)
		if err != nil {
			return err
		}
		more := numbers(b)
		sectors = append(sectors, more[:len(more)-1]...)
		next = more[len(more)-1]
	}

	for _, s := range sectors {
		if s == freeSector {
			continue
		}
		b, err := f.read(s)
		if err != nil {
			return err
		}
		f.fat = append(f.fat, numbers(b)...)
	}

	return nil
}

// chain follows a stream through the FAT to its end.
func (f *File) chain(start uint32) ([]uint32, error) {
	var sectors []uint32
	for s := start; s != endOfChain; s = f.fat[s] {
		if int64(s) >= int64(len(f.fat)) {
			return nil, malformed("a stream continues in sector %d, which is in no allocation table", s)
		}
		if err := f.claimSector(s); err != nil {
			return nil, err
		}
		sectors = append(sectors, s)
	}

	return sectors, nil
}

func (f *File) readTable(start uint32, what string) ([]byte, error) {
	if start == freeSector { // some writers use this instead of endOfChain
		return nil, nil
	}

	sectors, err := f.chain(start)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}

	all := make([]byte, int64(len(sectors))*f.sector)
	for i, s := range sectors {
		if _, err := f.r.ReadAt(all[int64(i)*f.sector:int64(i+1)*f.sector], f.at(s)); err != nil {
			return nil, malformed("%s cannot be read: %w", what, err)
		}
	}

	return all, nil
}

// readDirectory builds the tree of entries from their records; the first record is the root (§2.6.2).
func (f *File) readDirectory(table []byte) error {
	var all []*Entry
	for r := range slices.Chunk(table, recordSize) {
		all = append(all, &Entry{record: [recordSize]byte(r)})
	}
	if len(all) == 0 || all[0].record[atType] != typeRoot {
		return malformed("there is no root storage")
	}

	f.Root = all[0]
	var err error
	if start := le.Uint32(f.Root.record[atStart:]); start != endOfChain && start != freeSector {
		if f.mini, err = f.chain(start); err != nil {
			return fmt.Errorf("mini streams: %w", err)
		}
	}

	f.miniUsed = make([]bool, int64(len(f.mini))*f.sector/miniSector)
	d := directory{f, all, make([]bool, len(all))}
	d.seen[0] = true
	return d.fill(f.Root, maxDepth)
}

type directory struct {
	file *File
	all  []*Entry
	seen []bool
}

// fill gives a storage its children, which form a binary tree.
func (d *directory) fill(storage *Entry, depth int) error {
	if depth == 0 {
		return malformed("storages are nested deeper than %d", maxDepth)
	}

	for open := []uint32{le.Uint32(storage.record[atChild:])}; len(open) > 0; {
		id := open[len(open)-1]
		open = open[:len(open)-1]
		if id == noStream {
			continue
		}
		if int64(id) >= int64(len(d.all)) || d.seen[id] {
			return malformed("directory entry %d is missing, or appears in the tree twice", id)
		}

		d.seen[id] = true
		e := d.all[id]
		open = append(open, le.Uint32(e.record[atLeft:]), le.Uint32(e.record[atRight:]))
		if n := le.Uint16(e.record[atNameLength:]); n < 4 || n > maxName+2 || n%2 != 0 {
			return malformed("directory entry %d has a name of %d bytes", id, n)
		}

		var err error
		switch e.record[atType] {
		case typeStorage:
			err = d.fill(e, depth-1)
		case typeStream:
			err = d.file.locate(e)
		default:
			err = malformed("directory entry %d is neither stream nor storage", id)
		}
		if err != nil {
			return err
		}
		storage.Children = append(storage.Children, e)
	}

	slices.SortFunc(storage.Children, compare)
	for i := 1; i < len(storage.Children); i++ {
		if compare(storage.Children[i-1], storage.Children[i]) == 0 {
			return malformed("two entries have the name %q", storage.Children[i].Name())
		}
	}

	return nil
}
