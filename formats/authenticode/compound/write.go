package compound

import (
	"bufio"
	"fmt"
	"io"
	"slices"

	"chancery/formats"
)

// layout is a compound file to be written: the streams, the small ones in one stream of the root's,
// then the tables, in this order.
type layout struct {
	sector    int64
	entries   []*Entry // by their number in the directory
	numbers   map[*Entry]uint32
	records   [][recordSize]byte
	fat, mini []uint32
}

// Write rewrites the file with the entries now under Root. Errors: formats.ErrUnsupported if it would grow beyond 2 GiB, and the errors of
// w.
func (f *File) Write(w io.Writer) error {
	l := &layout{sector: f.sector, numbers: map[*Entry]uint32{}}
	l.number(f.Root)

	for i, e := range l.entries {
		l.records[i][atColour] = black
		le.PutUint32(l.records[i][atChild:], l.tree(e.Children))
	}

	header := l.allocate()
	if l.size() > maxSize {
		return fmt.Errorf("%w: the signed package would be larger than 2 GiB, which Windows Installer does not open",
			formats.ErrUnsupported)
	}

	out := bufio.NewWriterSize(w, 1<<16)
	out.Write(header) // bufio keeps the first error for Flush
	if err := l.writeStreams(out); err != nil {
		return err
	}

	l.writeTables(out)
	return out.Flush()
}

func (l *layout) size() int64 { return int64(len(l.fat)) * l.sector }

// number puts an entry and all below it into the directory.
func (l *layout) number(e *Entry) {
	l.numbers[e] = uint32(len(l.entries))
	l.entries = append(l.entries, e)
	l.records = append(l.records, e.record)
	slices.SortFunc(e.Children, compare)
	for _, child := range e.Children {
		l.number(child)
	}
}

// tree arranges sorted siblings as a balanced binary tree and returns its root. All nodes are black, which is the simplest
// valid colouring (§2.6.4).
func (l *layout) tree(siblings []*Entry) uint32 {
	if len(siblings) == 0 {
		return noStream
	}
	middle := len(siblings) / 2
	top := l.numbers[siblings[middle]]
	le.PutUint32(l.records[top][atLeft:], l.tree(siblings[:middle]))
	le.PutUint32(l.records[top][atRight:], l.tree(siblings[middle+1:]))
	return top
}

// units returns the number of blocks of a given size needed for some bytes.
func units(octets, size int64) int64 { return (octets + size - 1) / size }

// extend adds a chain of n sectors to a table and gives its first sector.
func extend(table *[]uint32, n int64) uint32 {
	if n == 0 {
		return endOfChain
	}
	first := uint32(len(*table))
	for i := range uint32(n) {
		*table = append(*table, first+i+1)
	}
	(*table)[len(*table)-1] = endOfChain
	return first
}

// allocate gives each stream and table its sectors, and makes the header (§2.2).
func (l *layout) allocate() []byte {
	for i, e := range l.entries {
		if !e.IsStream() {
			continue
		}
		table, unit := &l.fat, l.sector
		if e.Size() < miniCutoff {
			table, unit = &l.mini, miniSector
		}
		le.PutUint32(l.records[i][atStart:], extend(table, units(e.Size(), unit)))
	}
	small := int64(len(l.mini)) * miniSector
	le.PutUint32(l.records[0][atStart:], extend(&l.fat, units(small, l.sector)))
	le.PutUint64(l.records[0][atSize:], uint64(small))

	h := make([]byte, l.sector)
	copy(h, magic)
	le.PutUint16(h[24:], 0x3e) // minor version
	le.PutUint16(h[26:], 3)
	le.PutUint16(h[28:], 0xfffe) // byte order
	le.PutUint16(h[30:], 9)
	le.PutUint16(h[32:], 6)
	le.PutUint32(h[56:], miniCutoff)
	miniSectors := units(int64(len(l.mini))*4, l.sector)
	le.PutUint32(h[60:], extend(&l.fat, miniSectors))
	le.PutUint32(h[64:], uint32(miniSectors))
	directory := units(int64(len(l.records))*recordSize, l.sector)
	le.PutUint32(h[48:], extend(&l.fat, directory))
	if l.sector == 4096 {
		le.PutUint16(h[26:], 4)
		le.PutUint16(h[30:], 12)
		le.PutUint32(h[40:], uint32(directory))
	}
	l.placeFAT(h)
	return h
}

// placeFAT allocates the FAT, which has entries for itself too.
func (l *layout) placeFAT(h []byte) {
	perSector := l.sector / 4
	content, tables, more := int64(len(l.fat)), int64(0), int64(0)
	for {
		t := units(content+tables+more, perSector)
		m := units(max(0, t-headerFAT), perSector-1)
		if t == tables && m == more {
			break
		}
		tables, more = t, m
	}

	first := uint32(content)
	for range tables {
		l.fat = append(l.fat, fatSector)
	}
	for range more {
		l.fat = append(l.fat, difatSector)
	}

	le.PutUint32(h[44:], uint32(tables))
	le.PutUint32(h[68:], endOfChain)
	if more > 0 {
		le.PutUint32(h[68:], first+uint32(tables))
	}

	le.PutUint32(h[72:], uint32(more))
	for i := range int64(headerFAT) {
		le.PutUint32(h[76+4*i:], freeSector)
		if i < tables {
			le.PutUint32(h[76+4*i:], first+uint32(i))
		}
	}
}

// writeStreams writes what place has placed, in the same order.
func (l *layout) writeStreams(out *bufio.Writer) error {
	for _, small := range []bool{false, true} {
		unit := l.sector
		if small {
			unit = miniSector
		}

		for _, e := range l.entries {
			if !e.IsStream() || small != (e.Size() < miniCutoff) {
				continue
			}
			if n, err := io.Copy(out, e.Open()); err != nil {
				return fmt.Errorf("stream %q: %w", e.Name(), err)
			} else if n != e.Size() {
				return fmt.Errorf("stream %q: %w", e.Name(), io.ErrUnexpectedEOF)
			}
			pad(out, e.Size(), unit, 0)
		}
	}

	pad(out, int64(len(l.mini))*miniSector, l.sector, 0)
	return nil
}

// pad pads the last block to the given size.
func pad(out *bufio.Writer, written, size int64, with byte) {
	for range units(written, size)*size - written {
		out.WriteByte(with)
	}
}

func (l *layout) writeTables(out *bufio.Writer) {
	table := func(numbers []uint32) {
		for _, n := range numbers {
			out.Write(le.AppendUint32(nil, n))
		}
		pad(out, int64(len(numbers))*4, l.sector, 0xff) // freeSector
	}

	table(l.mini)
	for _, r := range l.records {
		out.Write(r[:])
	}

	var unused [recordSize]byte
	for _, at := range []int{atLeft, atRight, atChild} {
		le.PutUint32(unused[at:], noStream)
	}
	for range (units(int64(len(l.records))*recordSize, l.sector)*l.sector - int64(len(l.records))*recordSize) / recordSize {
		out.Write(unused[:])
	}

	table(l.fat)
	l.writeDIFAT(out)
}

// writeDIFAT names the FAT sectors that do not fit in the header (§2.5).
func (l *layout) writeDIFAT(out *bufio.Writer) {
	more := int64(0)
	for i := len(l.fat) - 1; l.fat[i] == difatSector; i-- {
		more++
	}

	tables := units(int64(len(l.fat)), l.sector/4)
	next := uint32(int64(len(l.fat)) - more - tables + headerFAT) // the first sector that the header does not name
	end := uint32(int64(len(l.fat)) - more)
	for i := range more {
		for range l.sector/4 - 1 {
			n := uint32(freeSector)
			if next < end {
				n, next = next, next+1
			}
			out.Write(le.AppendUint32(nil, n))
		}

		following := uint32(endOfChain)
		if i < more-1 {
			following = end + uint32(i) + 1
		}
		out.Write(le.AppendUint32(nil, following))
	}
}
