package authenticode

import (
	"bytes"
	"crypto"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"

	"chancery/formats"
)

var le = binary.LittleEndian

// image is a program. Its digest leaves out three things: the checksum, the directory's entry for the certificate table, and
// that table, which must end the file [Authenticode_PE, "Calculating the PE Image Hash"]. Everything else is hashed as it is,
// gaps between sections included, so that nothing can hide there.
type image struct {
	f             *os.File
	checksumAt    int64
	certificateAt int64 // the directory entry
	end           int64 // of what is hashed; the certificate table begins here
	size          int64
	forUEFI       bool

	sectionsEnd  int64 // of the headers and all that is loaded
	burnHeaderAt int64 // 0: it is not a WiX bundle
	// misplacedTable says why the certificate table that the directory names cannot be read. The whole file then counts as content.
	misplacedTable error

	// The new signature needs these bytes at this position, if the program ends with an archive; see [image.keepArchiveReadable].
	commentLength   []byte
	commentLengthAt int64
}

// begin implements [subject].
func (p *image) begin(_ formats.Options, shared bool) error {
	if err := p.checkBundle(); err != nil {
		return err
	}
	if p.forUEFI {
		return nil
	}
	return p.keepArchiveReadable(shared)
}

// room is beside the other signatures for UEFI: firmware tries each entry of the table, and reads no nested signature.
func (p *image) room() room {
	if p.forUEFI {
		return roomBeside
	}
	return roomNested
}

func isPE(head []byte, _ string) bool {
	if len(head) < dosHeader || !bytes.HasPrefix(head, []byte("MZ")) {
		return false
	}
	at := int64(le.Uint32(head[0x3c:]))
	return at+4 > int64(len(head)) || bytes.HasPrefix(head[at:], []byte("PE\x00\x00"))
}

const (
	dosHeader   = 64
	coffHeader  = 24 // with the signature "PE\0\0"
	sectionSize = 40 // of a section's header
	maxImage    = 1<<32 - 1
)

func openPE(f *os.File, size int64) (subject, error) {
	var dos [dosHeader]byte
	if _, err := f.ReadAt(dos[:], 0); err != nil || !bytes.HasPrefix(dos[:], []byte("MZ")) {
		return nil, malformed("PE: it does not begin with a DOS header")
	}

	at := int64(le.Uint32(dos[0x3c:]))
	var coff [coffHeader]byte
	if _, err := f.ReadAt(coff[:], at); err != nil || !bytes.HasPrefix(coff[:], []byte("PE\x00\x00")) {
		return nil, malformed("PE: e_lfanew says that the header is at byte %d, but there is none", at)
	}
	if at < dosHeader || size > maxImage {
		return nil, malformed("PE: the header must follow the DOS header, and the file be at most 4 GiB")
	}

	tables := make([]byte, int(le.Uint16(coff[20:]))+int(le.Uint16(coff[6:]))*sectionSize)
	if _, err := f.ReadAt(tables, at+coffHeader); err != nil {
		return nil, malformed("PE: headers extend past the end of the file")
	}

	optional, sections := tables[:le.Uint16(coff[20:])], tables[le.Uint16(coff[20:]):]
	p := &image{f: f, end: size, size: size, checksumAt: at + coffHeader + 64}
	directory, err := certificateEntry(optional)
	if err != nil {
		return nil, err
	}
	p.certificateAt = at + coffHeader + int64(directory)

	start, length := int64(le.Uint32(optional[directory:])), int64(le.Uint32(optional[directory+4:]))
	switch {
	case start == 0 && length == 0:
	case start%8 != 0 || length < 8 || start+length != size:
		// Tools that add a script to a signed program, such as postject for Node.js, leave the entry as it was.
		p.misplacedTable = malformed(
			"PE: the certificate table has %d bytes at %d; it must begin at a multiple of 8 and end with the file, "+
				"which has %d bytes: something was inserted, appended or cut off after the program was signed", length, start, size)
	default:
		p.end = start
	}

	p.sectionsEnd = at + coffHeader + int64(len(tables))
	if p.sectionsEnd > p.end {
		return nil, malformed("PE: the certificate table overlaps the headers")
	}

	subsystem := le.Uint16(optional[68:])
	p.forUEFI = subsystem >= 10 && subsystem <= 13
	return p, p.readSections(sections, le.Uint32(optional[60:]))
}

// certificateEntry returns the place of the fifth data directory within the optional header.
func certificateEntry(optional []byte) (int, error) {
	place := 0
	if len(optional) >= 2 {
		place = map[uint16]int{0x10b: 128, 0x20b: 144}[le.Uint16(optional)] // PE32, PE32+
	}

	if place == 0 || len(optional) < place+8 {
		return 0, malformed("PE: the optional header is neither PE32 nor PE32+, or too short")
	}
	if n := le.Uint32(optional[place-36:]); n < 5 {
		return 0, fmt.Errorf("%w: PE: there are %d data directories, and the signature needs the fifth; link with the usual 16",
			formats.ErrUnsupported, n)
	}

	return place, nil
}

// readSections ensures that all that is loaded is also hashed.
func (p *image) readSections(headers []byte, sizeOfHeaders uint32) error {
	type section struct{ start, end int64 }
	var all []section
	for h := range slices.Chunk(headers, sectionSize) {
		s := section{start: int64(le.Uint32(h[20:]))}
		if s.end = s.start + int64(le.Uint32(h[16:])); s.end == s.start {
			continue
		}
		if s.start > 0 && s.end > p.end { // offset 0 means no data in the file, whatever the size
			return malformed("PE: section %.8q extends to byte %d, past the end of the signed data at %d", h[:8], s.end, p.end)
		}
		all = append(all, s)

		if s.start > 0 {
			p.sectionsEnd = max(p.sectionsEnd, s.end)
		}
		if string(h[:8]) == burnSection {
			p.burnHeaderAt = s.start
		}
	}

	if !p.forUEFI {
		return nil
	}

	// UEFI firmware hashes the headers and each section, but no gap (UEFI §32.5.1, step 9 ff.).
	slices.SortFunc(all, func(a, b section) int { return int(a.start - b.start) })
	last := int64(sizeOfHeaders)
	for _, s := range all {
		if s.start != last {
			return fmt.Errorf(
				"%w: PE for UEFI: bytes %d to %d belong to no section or to two, so that firmware would not accept the signature; "+
					"rewrite the file with objcopy", formats.ErrUnsupported, min(last, s.start), max(last, s.start))
		}
		last = s.end
	}

	return nil
}

func (p *image) section(from, to int64) io.Reader { return io.NewSectionReader(p.f, from, to-from) }

// alignTable rounds up to a multiple of 8, where the certificate table and each of its entries begin.
func alignTable(n int64) int64 { return (n + 7) &^ 7 }

// body returns what is hashed after the directory's entry for the certificate table, up to where that table begins.
func (p *image) body() io.Reader {
	from := p.certificateAt + 8
	zeros := bytes.NewReader(make([]byte, alignTable(p.end)-p.end))
	if p.commentLength == nil {
		return io.MultiReader(p.section(from, p.end), zeros)
	}

	after := p.commentLengthAt + int64(len(p.commentLength))
	return io.MultiReader(p.section(from, p.commentLengthAt), bytes.NewReader(p.commentLength), p.section(after, p.end), zeros)
}

func (p *image) digest(hash crypto.Hash) ([]byte, error) {
	h := hash.New()
	_, err := io.Copy(h, io.MultiReader(p.section(0, p.checksumAt), p.section(p.checksumAt+4, p.certificateAt), p.body()))
	return h.Sum(nil), err
}

// signatures reads the certificate table, which may have several entries (PE format, "The Attribute
// Certificate Table").
func (p *image) signatures() ([][]byte, error) {
	if p.misplacedTable != nil {
		return nil, p.misplacedTable
	}
	if p.size-p.end > maxSignature*maxSignatures {
		return nil, malformed("PE: the certificate table has %d bytes", p.size-p.end)
	}

	table := make([]byte, p.size-p.end)
	if _, err := io.ReadFull(p.section(p.end, p.size), table); err != nil {
		return nil, err
	}

	var all [][]byte
	for len(table) > 0 {
		if len(table) < 8 {
			return nil, malformed("PE: the certificate table ends within an entry")
		}

		length, revision, kind := int64(le.Uint32(table)), le.Uint16(table[4:]), le.Uint16(table[6:])
		padded := alignTable(length)
		if length < 8 || padded > int64(len(table)) || revision != certificateRevision || kind != certificatePKCS7 {
			return nil, malformed(
				"PE: the certificate table has an entry of type %d, revision %#x and %d bytes; type 2 and revision 0x200 are allowed",
				kind, revision, length)
		}

		signature := table[8:padded]
		if p.size-p.end == paddedTableSize {
			signature = withoutPadding(signature)
		}
		all = append(all, signature)
		table = table[padded:]
	}

	return all, nil
}

const (
	certificateRevision = 0x200 // WIN_CERT_REVISION_2_0
	certificatePKCS7    = 2     // WIN_CERT_TYPE_PKCS_SIGNED_DATA
	// maxSignature is the maximum size of a signature, in bytes. Large ones are about 20 KiB.
	maxSignature = 1 << 20
)

func (p *image) embed(w io.Writer, signatures [][]byte) error {
	var table []byte
	for i, signature := range signatures {
		if p.commentLength != nil && i == len(signatures)-1 {
			var err error
			if signature, err = pad(signature, paddedTableSize-len(table)-8); err != nil {
				return err
			}
		}

		entry := make([]byte, alignTable(int64(8+len(signature))))
		le.PutUint32(entry, uint32(len(entry)))
		le.PutUint16(entry[4:], certificateRevision)
		le.PutUint16(entry[6:], certificatePKCS7)
		copy(entry[8:], signature)
		table = append(table, entry...)
	}

	start := alignTable(p.end)
	if start+int64(len(table)) > maxImage {
		return fmt.Errorf("%w: PE: the signed file would be larger than 4 GiB", formats.ErrUnsupported)
	}

	entry := le.AppendUint32(le.AppendUint32(nil, uint32(start)), uint32(len(table)))
	file := func(checksum uint32) io.Reader {
		return io.MultiReader(p.section(0, p.checksumAt), bytes.NewReader(le.AppendUint32(nil, checksum)),
			p.section(p.checksumAt+4, p.certificateAt), bytes.NewReader(entry), p.body(), bytes.NewReader(table))
	}

	checksum, err := checksumPE(file(0))
	if err != nil {
		return err
	}

	_, err = io.Copy(w, file(checksum))
	return err
}

// checksumPE computes the optional header's checksum, which Windows requires of drivers: the file's words added with
// end-around carry, and its length. The field itself counts as zero.
func checksumPE(r io.Reader) (uint32, error) {
	var sum, size uint64
	buffer := make([]byte, 1<<16)
	for {
		n, err := io.ReadFull(r, buffer)
		for i := 0; i < n; i += 2 { // signed files have an even length
			sum += uint64(le.Uint16(buffer[i:]))
		}

		size += uint64(n)
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			break
		}
		if err != nil {
			return 0, err
		}
	}

	for sum > 0xffff {
		sum = sum&0xffff + sum>>16
	}

	return uint32(sum + size), nil
}
