package authenticode_test

import "encoding/binary"

var le = binary.LittleEndian

// program is a PE32+ file made by hand, with the oddities that real ones have.
type program struct {
	subsystem uint16 // 0: console
	gap       int    // bytes between the headers and the first section
	last      int    // bytes by which the last section falls short of its alignment
}

const (
	peAt      = 0x80
	optional  = peAt + 24
	entry     = optional + 144 // the directory's entry for the certificate table
	headers   = 0x200
	alignment = 0x200
)

func (p program) build() []byte {
	b := make([]byte, headers+p.gap+2*alignment-p.last)
	copy(b, "MZ")
	le.PutUint32(b[0x3c:], peAt)
	copy(b[peAt:], "PE\x00\x00")
	le.PutUint16(b[peAt+4:], 0x8664) // machine
	le.PutUint16(b[peAt+6:], 2)      // sections
	le.PutUint16(b[peAt+20:], 240)   // size of the optional header
	le.PutUint16(b[peAt+22:], 0x22)

	le.PutUint16(b[optional:], 0x20b)
	le.PutUint32(b[optional+16:], 0x1000) // entry point
	le.PutUint32(b[optional+32:], 0x1000) // alignment in memory
	le.PutUint32(b[optional+36:], alignment)
	le.PutUint32(b[optional+56:], 0x3000) // size in memory
	le.PutUint32(b[optional+60:], headers)
	le.PutUint16(b[optional+68:], max(p.subsystem, 3))
	le.PutUint32(b[optional+108:], 16) // directories

	at := headers + p.gap
	for i, name := range []string{".text", ".data"} {
		size := alignment
		if i == 1 {
			size -= p.last
		}

		h := b[optional+240+40*i:]
		copy(h, name)
		le.PutUint32(h[8:], uint32(size))
		le.PutUint32(h[12:], uint32(0x1000*(i+1)))
		le.PutUint32(h[16:], uint32(size))
		le.PutUint32(h[20:], uint32(at))
		le.PutUint32(h[36:], 0x60000020)
		copy(b[at:], "hello from "+name)
		at += size
	}

	if p.gap > 0 {
		copy(b[headers:], "gap")
	}

	return b
}
