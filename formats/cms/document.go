package cms

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"fmt"
	"io"
	"os"

	"chancery/formats"
)

// Document is any file with a detached signature, in the form of CAdES B-B, or B-T with a time-stamp (ETSI EN 319 122-1 §6).
type Document struct{}

// Name implements [formats.Format].
func (Document) Name() string { return "cms" }

// Detect matches no file: this format is the fallback.
func (Document) Detect([]byte, string) bool { return false }

// Prepare implements [formats.Format].
func (Document) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	for name := range o.Fields {
		return nil, fmt.Errorf("%w: cms has no field %q", formats.ErrUnsupported, name)
	}
	s, err := Hash(f, "cms", o)
	return &document{s}, err
}

// Hash builds the statement of a format that signs the whole file.
func Hash(f *os.File, format string, o formats.Options) (formats.Statement, error) {
	if o.Hash == 0 {
		o.Hash = crypto.SHA256
	}

	name := formats.HashName(o.Hash)
	if name == "" {
		return formats.Statement{}, fmt.Errorf("%w: hash function %v; use SHA-256, SHA-384 or SHA-512", formats.ErrUnsupported, o.Hash)
	}

	whole := sha256.New()
	digest, into := whole, io.Writer(whole)
	if o.Hash != crypto.SHA256 {
		digest = o.Hash.New()
		into = io.MultiWriter(digest, whole)
	}

	size, err := io.Copy(into, io.NewSectionReader(f, 0, 1<<62))
	if err != nil {
		return formats.Statement{}, fmt.Errorf("reading %s: %w", f.Name(), err)
	}

	return formats.Statement{Format: format, Hash: name, Digest: digest.Sum(nil), Artefact: whole.Sum(nil), Size: size}, nil
}

type document struct{ statement formats.Statement }

func (d *document) Statement() formats.Statement { return d.statement }
func (d *document) Detached() (string, bool)     { return ".p7s", true }

func (d *document) Embed(w io.Writer, signature []byte) error {
	_, err := w.Write(signature)
	return err
}

// Frame implements [formats.Format].
func (Document) Frame(s formats.Statement) (formats.Frame, error) {
	return wholeFileFrame(s, "cms")
}

// wholeFileFrame returns the frame of formats that sign the whole file. The file that officers approve must be the file whose digest is
// signed.
func wholeFileFrame(s formats.Statement, format string) (formats.Frame, error) {
	if _, err := s.Check(format); err != nil {
		return nil, err
	}
	if s.Hash == "sha256" && !bytes.Equal(s.Digest, s.Artefact) {
		return nil, fmt.Errorf("%w: digest and artefact must both be the SHA-256 of the whole file, but they differ", formats.ErrStatement)
	}
	return &formats.CMS{ContentType: OIDData, Digest: s.Digest}, nil
}

// Signatures implements [formats.Format].
func (Document) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	if detached == nil {
		return nil, fmt.Errorf("%w: if its signature is a separate file, such as %s.p7s, give that too", formats.ErrUnsigned, f.Name())
	}

	signed, err := Parse(detached)
	if err != nil {
		return nil, err
	}
	s, err := Hash(f, "cms", formats.Options{Hash: signed.Hash})
	if err != nil {
		return nil, err
	}

	frame := &formats.CMS{ContentType: OIDData, Digest: s.Digest}
	_, err = signed.Verify(frame)
	return []formats.Signature{{Frame: frame, Value: detached, Err: err}}, nil
}
