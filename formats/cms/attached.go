package cms

import (
	"crypto/sha256"
	"encoding/asn1"
	"fmt"
	"io"
	"os"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
)

// Attached is a signature that holds the file itself (RFC 5652 §5.2), usually called FILE.p7m.
type Attached struct{ Document }

// Name implements [formats.Format].
func (Attached) Name() string { return "cms-attached" }

// Detect implements [formats.Format]: a file is only put into a signature on request.
func (Attached) Detect([]byte, string) bool { return false }

// maxAttached bounds a file that goes into its signature, in bytes: anyone who reads it needs the whole of it in memory.
const maxAttached = 64 << 20

// Prepare implements [formats.Format].
func (Attached) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	for name := range o.Fields {
		return nil, fmt.Errorf("%w: cms-attached has no field %q", formats.ErrUnsupported, name)
	}
	if info, err := f.Stat(); err != nil || info.Size() > maxAttached {
		return nil, fmt.Errorf("%w: an attached signature can contain at most %d MiB; use the format cms, which is detached",
			formats.ErrUnsupported, maxAttached>>20)
	}
	s, err := Hash(f, "cms-attached", o)
	return &attached{f, s}, err
}

type attached struct {
	file      *os.File
	statement formats.Statement
}

func (a *attached) Statement() formats.Statement { return a.statement }
func (a *attached) Detached() (string, bool)     { return ".p7m", true }

func (a *attached) Embed(w io.Writer, signature []byte) error {
	content, err := io.ReadAll(io.NewSectionReader(a.file, 0, maxAttached+1))
	if err != nil {
		return fmt.Errorf("reading %s: %w", a.file.Name(), err)
	}
	if sum := sha256.Sum256(content); string(sum[:]) != string(a.statement.Artefact) {
		return fmt.Errorf("%w: %s", formats.ErrTampered, a.file.Name())
	}

	der, err := Attach(signature, content)
	if err != nil {
		return err
	}

	_, err = w.Write(der)
	return err
}

// Frame implements [formats.Format]: the signed data is the same as for a detached signature.
func (Attached) Frame(s formats.Statement) (formats.Frame, error) {
	return wholeFileFrame(s, "cms-attached")
}

// Signatures implements [formats.Format] for the file that holds content and signature.
func (Attached) Signatures(f *os.File, _ []byte) ([]formats.Signature, error) {
	der, err := io.ReadAll(io.NewSectionReader(f, 0, 2*maxAttached))
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", f.Name(), err)
	}

	signed, err := Parse(der)
	if err != nil {
		return nil, err
	}
	if signed.Content == nil {
		return nil, fmt.Errorf("%w: it is a detached signature; give the signed file too", formats.ErrUnsigned)
	}

	digest, ok := contentDigest(signed.Content, signed.Hash)
	if !ok {
		return nil, malformed("its content cannot be read")
	}

	frame := &formats.CMS{ContentType: OIDData, Content: signed.Content, Digest: digest}
	_, err = signed.Verify(frame)
	return []formats.Signature{{Frame: frame, Value: der, Err: err}}, nil
}

// Attach puts a file into its detached signature, without changing its meaning: what is signed is the digest (RFC 5652 §5.4).
func Attach(der, content []byte) ([]byte, error) {
	value, err := asn1.Marshal(content)
	if err != nil {
		return nil, err
	}
	return swapContent(der, value)
}

// Detach takes the file out again: what is left is the signature as it was made.
func Detach(der []byte) ([]byte, error) { return swapContent(der, nil) }

// swapContent inserts the content if it is absent, or removes it if it is present.
func swapContent(der, value []byte) ([]byte, error) {
	in := cryptobyte.String(der)
	var info, kind, wrapped, signed, version, hashes, encap, oid cryptobyte.String
	if !in.ReadASN1(&info, tag.SEQUENCE) || !info.ReadASN1Element(&kind, tag.OBJECT_IDENTIFIER) || !info.ReadASN1(&wrapped, explicit0) ||
		!wrapped.ReadASN1(&signed, tag.SEQUENCE) ||
		!signed.ReadASN1Element(&version, tag.INTEGER) || !signed.ReadASN1Element(&hashes, tag.SET) ||
		!signed.ReadASN1(&encap, tag.SEQUENCE) ||
		!encap.ReadASN1Element(&oid, tag.OBJECT_IDENTIFIER) || encap.Empty() != (value != nil) {
		return nil, malformed("not a SignedData of the expected kind, attached or detached (RFC 5652 §5.1)")
	}

	var b cryptobyte.Builder
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddBytes(kind)
		b.AddASN1(explicit0, func(b *cryptobyte.Builder) {
			b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
				b.AddBytes(version)
				b.AddBytes(hashes)
				b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
					b.AddBytes(oid)
					if value != nil {
						b.AddASN1(explicit0, func(b *cryptobyte.Builder) { b.AddBytes(value) })
					}
				})
				b.AddBytes(signed)
			})
		})
	})

	return b.Bytes()
}
