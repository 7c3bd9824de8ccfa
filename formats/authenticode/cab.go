package authenticode

import (
	"bytes"
	"crypto"
	"fmt"
	"io"
	"os"

	"chancery/formats"
)

// cabinet is a cabinet file [MS-CAB]. Its signature follows it, and 20 reserved bytes of the header say where. A file without
// them gets them, so that all offsets in it move; the digest covers the file after that change.
type cabinet struct {
	nesting
	f     *os.File
	head  []byte // header and folders as they are in the signed file
	rest  int64  // offset of the files that follow them
	end   int64  // of the cabinet
	size  int64  // of the file, with a signature
	given bool   // the file is signed
}

func isCAB(head []byte, _ string) bool { return bytes.HasPrefix(head, []byte("MSCF")) }

// CFHEADER ([MS-CAB] §2.1), with the reserved bytes as signatures use them.
const (
	cabHeader    = 36
	cabSigned    = 60 // header with 4 bytes of sizes and 20 reserved ones
	cabFolder    = 8
	atCabSize    = 8
	atCabFiles   = 16
	atCabFolders = 26
	atCabFlags   = 30
	atCabNumber  = 34
	atReserved   = 36
	atSigned     = 44 // where the signature begins
	atSignature  = 48 // its length
	atExtra      = 56 // the last reserved bytes are covered by the signature

	cabReserve = 4 // flag: the header has reserved bytes
)

func openCAB(f *os.File, size int64) (subject, error) {
	var h [cabSigned]byte
	if n, _ := f.ReadAt(h[:], 0); n < cabHeader || !isCAB(h[:], "") {
		return nil, malformed("CAB: it does not begin with a header ([MS-CAB] §2.1)")
	}

	c := &cabinet{f: f, size: size, end: int64(le.Uint32(h[atCabSize:]))}
	header := int64(cabHeader) // its length in this file
	switch flags := le.Uint16(h[atCabFlags:]); {
	case flags == cabReserve:
		header = cabHeader + 4 + int64(le.Uint16(h[atReserved:]))
		if h[atReserved+2] != 0 || h[atReserved+3] != 0 {
			return nil, fmt.Errorf("%w: CAB: folders or data blocks have reserved bytes; build the cabinet without them",
				formats.ErrUnsupported)
		}
		c.given = header == cabSigned && le.Uint32(h[atSigned:]) != 0
		if !c.given && !c.zero(cabHeader+4, header) {
			return nil, fmt.Errorf("%w: CAB: the header has reserved bytes that are in use", formats.ErrUnsupported)
		}

	case flags != 0:
		return nil, fmt.Errorf("%w: CAB: it is part of a multi-cabinet set (flags %#x); use a single cabinet",
			formats.ErrUnsupported, flags)
	}

	folders := int64(le.Uint16(h[atCabFolders:])) * cabFolder
	c.rest = header + folders
	if files := int64(le.Uint32(h[atCabFiles:])); files < c.rest || files > c.end || c.end > size {
		return nil, malformed("CAB: its %d bytes with files starting at %d do not fit the file of %d bytes", c.end, files, size)
	}
	if err := c.checkEnd(h[:]); err != nil {
		return nil, err
	}

	return c, c.signedHead(h, header, folders)
}

func (c *cabinet) zero(from, to int64) bool {
	b := make([]byte, to-from) // at most 64 KiB
	_, err := c.f.ReadAt(b, from)
	return err == nil && len(bytes.Trim(b, "\x00")) == 0
}

// checkEnd ensures that the file ends with the cabinet, or with its signature.
func (c *cabinet) checkEnd(h []byte) error {
	end := c.end
	if c.given {
		if start := int64(le.Uint32(h[atSigned:])); start != c.end {
			return malformed("CAB: the signature claims to begin at byte %d, but the cabinet ends at %d", start, c.end)
		}
		end += int64(le.Uint32(h[atSignature:]))
	}

	if end != c.size {
		return malformed("CAB: it ends at byte %d, and the file has %d: something was appended or cut off", end, c.size)
	}

	return nil
}

// signedHead builds header and folders as they are once the file is signed.
func (c *cabinet) signedHead(h [cabSigned]byte, header, folders int64) error {
	c.head = make([]byte, cabSigned+folders)
	copy(c.head, h[:cabHeader])
	if c.given {
		copy(c.head, h[:])
	}
	if _, err := c.f.ReadAt(c.head[cabSigned:], header); err != nil {
		return malformed("CAB: folders cannot be read: %w", err)
	}

	move := uint32(cabSigned - header) // may be below zero, and wraps around as it should
	if c.end+cabSigned-header > maxImage {
		return fmt.Errorf("%w: CAB: the signed file would be larger than 4 GiB", formats.ErrUnsupported)
	}

	shift := func(at int) { le.PutUint32(c.head[at:], le.Uint32(c.head[at:])+move) }
	shift(atCabSize)
	shift(atCabFiles)

	for at := cabSigned; at < len(c.head); at += cabFolder {
		shift(at)
	}

	le.PutUint16(c.head[atCabFlags:], cabReserve)
	le.PutUint32(c.head[atReserved:], cabSigned-cabHeader-4)
	le.PutUint32(c.head[atReserved+4:], 0x100000) // always so
	le.PutUint32(c.head[atSigned:], le.Uint32(c.head[atCabSize:]))
	return nil
}

func (c *cabinet) content() io.Reader { return io.NewSectionReader(c.f, c.rest, c.end-c.rest) }

// digest hashes the file, omitting what the signature itself changes, and the number of the cabinet in its set.
func (c *cabinet) digest(hash crypto.Hash) ([]byte, error) {
	h := hash.New()
	h.Write(c.head[:4])
	h.Write(c.head[atCabSize:atCabNumber])
	h.Write(c.head[atExtra:])
	_, err := io.Copy(h, c.content())
	return h.Sum(nil), err
}

func (c *cabinet) signatures() ([][]byte, error) {
	if !c.given {
		return nil, nil
	}
	if c.size-c.end > maxSignature {
		return nil, malformed("CAB: the signature has %d bytes; at most %d are allowed", c.size-c.end, maxSignature)
	}
	signature := make([]byte, c.size-c.end)
	_, err := c.f.ReadAt(signature, c.end)
	return [][]byte{signature}, err
}

func (c *cabinet) embed(w io.Writer, signatures [][]byte) error {
	signature := signatures[0]
	padded := make([]byte, (len(signature)+7)&^7)
	copy(padded, signature)
	head := bytes.Clone(c.head)
	le.PutUint32(head[atSignature:], uint32(len(padded)))
	_, err := io.Copy(w, io.MultiReader(bytes.NewReader(head), c.content(), bytes.NewReader(padded)))
	return err
}
