package apk

import (
	"crypto"
	_ "crypto/sha256" // the hashes of the schemes
	_ "crypto/sha512"
	"io"
	"strings"

	"chancery/formats/zipfile"
)

// sections writes the files of a package, and returns its directory and its end record, as if it had no signing block.
type sections func(w io.Writer) (directory, end []byte, err error)

// atDirectoryStart is where the end record has the place of the directory.
const atDirectoryStart = 16

// asItIs gives the sections of the package byte for byte.
func (a *archive) asItIs(w io.Writer) (directory, end []byte, err error) {
	if _, err := io.CopyN(w, io.NewSectionReader(a.f, 0, a.entriesEnd), a.entriesEnd); err != nil {
		return nil, nil, err
	}

	end = a.End()
	le.PutUint32(end[atDirectoryStart:], uint32(a.entriesEnd))
	directory, err = io.ReadAll(a.Directory())
	return directory, end, err
}

// rewritten gives the sections of the package without the files of scheme v1, and with its stored files aligned.
func (a *archive) rewritten(w io.Writer) (directory, end []byte, err error) {
	z := a.NewWriter(w)
	for _, e := range a.Entries {
		switch {
		case isOfJARSignature(e.Name):
		case e.Method() == zipfile.Store:
			err = z.CopyAligned(e, alignmentOf(e))
		default:
			err = z.Copy(e)
		}
		if err != nil {
			return nil, nil, err
		}
	}

	return z.Directory()
}

// Android maps stored files into memory. It needs them aligned to 4 bytes, and native libraries to a page, which has 4 or 16 KiB
// (Android Developers, "zipalign" and "Support 16 KB page sizes").
const (
	wordSize  = 4
	smallPage = 4 << 10
	largePage = 16 << 10
)

func isLibrary(e *zipfile.Entry) bool { return strings.HasSuffix(e.Name, ".so") }

// alignmentOf returns the alignment that a stored file gets when it moves.
func alignmentOf(e *zipfile.Entry) uint16 {
	if isLibrary(e) {
		return largePage
	}
	return wordSize
}

// isMisaligned reports whether no device could map a file where it is.
func isMisaligned(e *zipfile.Entry) bool {
	switch {
	case e.Method() != zipfile.Store || strings.HasSuffix(e.Name, "/"):
		return false
	case isLibrary(e):
		return e.DataStart()%smallPage != 0
	}
	return e.DataStart()%wordSize != 0
}

// chunkSize is how many bytes of a section are hashed together.
const chunkSize = 1 << 20

// chunks is the lower level of the content digest: each section is cut into chunks, and each chunk is hashed.
type chunks struct {
	hash    crypto.Hash
	pending []byte
	digests []byte
	count   uint32
}

func (c *chunks) Write(data []byte) (int, error) {
	for rest := data; len(rest) > 0; {
		n := min(len(rest), chunkSize-len(c.pending))
		c.pending = append(c.pending, rest[:n]...)
		rest = rest[n:]

		if len(c.pending) == chunkSize {
			c.endChunk()
		}
	}

	return len(data), nil
}

func (c *chunks) endChunk() {
	if len(c.pending) == 0 {
		return
	}

	h := c.hash.New()
	h.Write(le.AppendUint32([]byte{0xa5}, uint32(len(c.pending))))
	h.Write(c.pending)
	c.digests = h.Sum(c.digests)
	c.count++
	c.pending = c.pending[:0]
}

// digest returns the digest that signatures have ("Integrity-protected contents" of scheme v2).
func (s sections) digest(hash crypto.Hash) ([]byte, error) {
	c := &chunks{hash: hash}
	directory, end, err := s(c)
	if err != nil {
		return nil, err
	}
	c.endChunk()

	for _, section := range [][]byte{directory, end} {
		if _, err := c.Write(section); err != nil {
			return nil, err
		}
		c.endChunk()
	}

	h := hash.New()
	h.Write(le.AppendUint32([]byte{0x5a}, c.count))
	h.Write(c.digests)
	return h.Sum(nil), nil
}
