package openpgp

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"chancery/formats"
	"chancery/internal/pgptrailer"
)

// Detached signs any file with a detached signature (RFC 9580 §10.4): `gpg --verify`. Its option "armor" is "yes" (a text,
// .asc; the default) or "no" (.sig).
type Detached struct{}

// Name returns "openpgp".
func (Detached) Name() string { return "openpgp" }

// Detect matches nothing: any file can be signed this way, so the user must ask for it.
func (Detached) Detect([]byte, string) bool { return false }

type preparedDetached struct {
	prepared
	armor bool
}

// Prepare hashes the file.
func (d Detached) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	of, err := checkOptions(o, d.Name(), "armor")
	if err != nil {
		return nil, err
	}

	armor := o.Fields["armor"]
	if armor != "" && armor != "yes" && armor != "no" {
		return nil, fmt.Errorf("%w: armor is %q; use yes or no", formats.ErrUnsupported, armor)
	}

	size, err := sizeOf(f)
	if err != nil {
		return nil, err
	}

	h := newHashing(of)
	if _, err := io.Copy(io.MultiWriter(h.signed, h.whole), section(f, 0, size)); err != nil {
		return nil, err
	}

	s, err := h.statement(d.Name(), size)
	return &preparedDetached{prepared{file: f, statement: s, kind: pgptrailer.Binary}, armor != "no"}, err
}

// Frame requires that what is signed is the artefact itself, where both digests are SHA-256.
func (d Detached) Frame(s formats.Statement) (formats.Frame, error) {
	f, err := frame(s, d.Name(), pgptrailer.Binary)
	if err != nil {
		return nil, err
	}
	if s.Hash == "sha256" && !bytes.Equal(s.Digest, s.Artefact) {
		return nil, fmt.Errorf("%w: digest and artefact must both be the SHA-256 of the whole file, but they differ", formats.ErrStatement)
	}
	return f, nil
}

func (p *preparedDetached) Embed(w io.Writer, signature []byte) error {
	if err := p.check(signature); err != nil {
		return err
	}
	if p.armor {
		signature = armored(signatureBlock, signature)
	}
	_, err := w.Write(signature)
	return err
}

func (p *preparedDetached) Detached() (string, bool) {
	if p.armor {
		return ".asc", true
	}
	return ".sig", true
}

// Signatures checks a signature file against the file.
func (Detached) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	if len(detached) == 0 {
		return nil, fmt.Errorf("%w: give the .asc or .sig file that accompanies it", formats.ErrUnsigned)
	}

	found, err := readSignatures(detached)
	if err != nil {
		return nil, err
	}

	size, err := sizeOf(f)
	if err != nil {
		return nil, err
	}

	return checkSignatures(found, pgptrailer.Binary, func(w io.Writer) error {
		_, err := io.Copy(w, section(f, 0, size))
		return err
	})
}
