package pdf

import (
	"bytes"
	"crypto"
	_ "crypto/sha256" // the hashes of formats.Hashes
	_ "crypto/sha512"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"

	"chancery/formats"
)

// prepared is a document with a gap for its signature. The old bytes stay in their file; only what is appended is kept.
type prepared struct {
	old       io.ReaderAt
	increment []byte
	gap       span // in the new file, with < and >
	statement formats.Statement
	advice    []string
}

// seal writes the update and hashes the new file without the gap.
func seal(u *update, format string, h crypto.Hash) (*prepared, error) {
	if h == 0 {
		h = crypto.SHA256
	}
	if formats.HashName(h) == "" {
		return nil, unsupported("hash %v; use SHA-256, SHA-384 or SHA-512", h)
	}
	p := &prepared{old: u.file.src}
	var err error
	if p.increment, p.gap, err = u.increment(); err != nil {
		return nil, err
	}
	size := u.file.size + int64(len(p.increment))
	if size > 9999999999 { // ten digits in a cross-reference table (ISO 32000-1 §7.5.4)
		return nil, unsupported("a PDF is limited to 10 GB")
	}
	fillRange(p.increment, p.gap, size)
	p.statement = formats.Statement{Format: format, Hash: formats.HashName(h), Size: u.file.size}

	whole := crypto.SHA256.New()
	digest := whole // one pass of one hash is enough for both
	if h != crypto.SHA256 {
		digest = h.New()
	}
	if err := copyOld(u.file.src, u.file.size, whole, digest); err != nil {
		return nil, err
	}
	p.statement.Artefact = whole.Sum(nil)
	digest.Write(p.increment[:p.gap.from-u.file.size])
	digest.Write(p.increment[p.gap.to-u.file.size:])
	p.statement.Digest = digest.Sum(nil)
	return p, nil
}

func copyOld(src io.ReaderAt, size int64, whole, second hash.Hash) error {
	to := io.Writer(whole)
	if second != whole {
		to = io.MultiWriter(whole, second)
	}

	n, err := io.CopyBuffer(to, io.NewSectionReader(src, 0, size), make([]byte, 256<<10))
	if err == nil && n != size {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return fmt.Errorf("reading the PDF: %w", err)
	}

	return nil
}

// Statement implements [formats.Prepared].
func (p *prepared) Statement() formats.Statement { return p.statement }

// Detached implements [formats.Prepared].
func (p *prepared) Detached() (string, bool) { return "", false }

// Advice implements what [formats.Advice] looks for.
func (p *prepared) Advice() []string { return p.advice }

// errChanged means that the file changed after it was hashed.
var errChanged = errors.New("the PDF was changed while waiting for its signature; sign it again")

// Embed implements [formats.Prepared].
func (p *prepared) Embed(w io.Writer, signature []byte) error {
	room := int(p.gap.to-p.gap.from-2) / 2
	if len(signature) > room {
		return unsupported("the signature has %d bytes, and there is room for %d; prepare the file again with a Reserve of %d",
			len(signature), room, len(signature))
	}

	whole := crypto.SHA256.New()
	n, err := io.Copy(io.MultiWriter(w, whole), io.NewSectionReader(p.old, 0, p.statement.Size))
	if err != nil {
		return fmt.Errorf("writing the signed PDF: %w", err)
	}
	if n != p.statement.Size || !bytes.Equal(whole.Sum(nil), p.statement.Artefact) {
		return errChanged
	}

	at := p.gap.from - p.statement.Size + 1
	digits := hex.AppendEncode(nil, signature)
	for _, part := range [][]byte{p.increment[:at], digits, p.increment[at+int64(len(digits)):]} {
		if _, err := w.Write(part); err != nil {
			return fmt.Errorf("writing the signed PDF: %w", err)
		}
	}

	return nil
}
