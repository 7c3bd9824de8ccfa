package openpgp

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"hash"
	"io"
	"os"

	"chancery/formats"
	"chancery/internal/pgptrailer"
)

// fieldState is the one field of the statements: the state of the hash function, in base64.
const fieldState = "state"

// checkOptions checks the options common to all formats here. Signer and Now are facts, not choices; by default the signer's key
// determines the hash function.
func checkOptions(o formats.Options, format string, fields ...string) (crypto.Hash, error) {
	for name := range o.Fields {
		known := false
		for _, f := range fields {
			known = known || f == name
		}
		if !known {
			return 0, fmt.Errorf("%w: %s has no option %q; it has %q", formats.ErrUnsupported, format, name, fields)
		}
	}

	if o.Reserve != 0 {
		return 0, fmt.Errorf("%w: %s reserves no space", formats.ErrUnsupported, format)
	}
	if o.Hash == 0 && o.Signer != nil {
		return HashFor(o.Signer.PublicKey), nil
	}
	if o.Hash == 0 {
		return crypto.SHA256, nil
	}
	if formats.HashName(o.Hash) == "" {
		return 0, fmt.Errorf("%w: %s is signed with SHA-256, SHA-384 or SHA-512", formats.ErrUnsupported, format)
	}

	return o.Hash, nil
}

// hashing computes the two digests of a statement: of what is signed, and of the whole file.
type hashing struct {
	of     crypto.Hash
	signed hash.Hash
	whole  hash.Hash
}

func newHashing(of crypto.Hash) hashing { return hashing{of, of.New(), sha256.New()} }

func (h hashing) statement(format string, size int64) (formats.Statement, error) {
	state, err := pgptrailer.Save(h.signed)
	return formats.Statement{
		Format: format, Hash: formats.HashName(h.of), Digest: h.signed.Sum(nil),
		Fields:   map[string]string{fieldState: base64.StdEncoding.EncodeToString(state)},
		Artefact: h.whole.Sum(nil), Size: size,
	}, err
}

// frame returns the Frame of all formats here. The state must finalize to the digest.
func frame(s formats.Statement, format string, kind byte) (*formats.OpenPGP, error) {
	of, err := s.Check(format, fieldState)
	if err != nil {
		return nil, err
	}

	state, err := base64.StdEncoding.Strict().DecodeString(s.Fields[fieldState])
	if err != nil {
		return nil, fmt.Errorf("%w: field state: %v", formats.ErrStatement, err)
	}

	h, err := pgptrailer.Resume(state)
	if err != nil {
		return nil, fmt.Errorf("%w: field state: %v", formats.ErrStatement, err)
	}
	if saved, _ := pgptrailer.CheckState(state); saved != of || !bytes.Equal(h.Sum(nil), s.Digest) {
		return nil, fmt.Errorf("%w: field state does not match the digest", formats.ErrStatement)
	}

	return &formats.OpenPGP{Type: kind, State: state}, nil
}

// prepared is what all formats here know between Prepare and Embed.
type prepared struct {
	file      *os.File
	statement formats.Statement
	kind      byte
	displaced displaced
}

func (p *prepared) Statement() formats.Statement { return p.statement }

// check validates a returned signature packet. A wrong one must not get into the file.
func (p *prepared) check(packet []byte) error {
	found, err := readSignatures(packet)
	if err != nil {
		return err
	}

	f, err := frame(p.statement, p.statement.Format, p.kind)
	if err != nil {
		return err
	}
	if s := found[0]; len(found) != 1 || !bytes.Equal(s.packet, packet) {
		return fmt.Errorf("%w: the response must be one OpenPGP signature packet", formats.ErrMalformed)
	}
	if err := p.displaced.checkOwn(p.displaced.ownWith(found[0])); err != nil {
		return err
	}

	return found[0].fits(f)
}

// fits checks that a signature may match a frame. The packet shows only two bytes of its digest: [Verify] is authoritative.
func (s signature) fits(f *formats.OpenPGP) error {
	if s.kind != f.Type {
		return fmt.Errorf("%w: OpenPGP signature type 0x%02x; type 0x%02x is expected here", formats.ErrUnsupported, s.kind, f.Type)
	}

	h, err := pgptrailer.Resume(f.State)
	if err != nil {
		return err
	}
	h.Write(s.hashed)
	if !bytes.Equal(h.Sum(nil)[:2], s.left) {
		return fmt.Errorf("%w: its digest does not match the OpenPGP signature", formats.ErrTampered)
	}

	return nil
}

// checkSignatures checks signatures against data, which is read once for all of them.
func checkSignatures(found []signature, kind byte, data func(io.Writer) error) ([]formats.Signature, error) {
	hashes := map[crypto.Hash]hash.Hash{}
	var writers []io.Writer
	for _, s := range found {
		if s.hash != 0 && hashes[s.hash] == nil {
			hashes[s.hash] = s.hash.New()
			writers = append(writers, hashes[s.hash])
		}
	}

	if err := data(io.MultiWriter(writers...)); err != nil {
		return nil, err
	}

	var all []formats.Signature
	for _, s := range found {
		f := &formats.OpenPGP{Type: kind}
		one := formats.Signature{Frame: f, Value: s.packet}
		if s.hash == 0 {
			one.Err = fmt.Errorf(
				"%w: OpenPGP signature with a hash function other than SHA-256, SHA-384 and SHA-512; "+
					"others can be forged or are not widely supported", formats.ErrUnsupported)
		} else {
			var err error
			if f.State, err = pgptrailer.Save(hashes[s.hash]); err != nil {
				return nil, err
			}
			one.Err = s.fits(f)
		}

		all = append(all, one)
	}

	return all, nil
}

// section reads a part of a file, whatever its position is.
func section(f *os.File, from, to int64) *io.SectionReader {
	return io.NewSectionReader(f, from, to-from)
}

func sizeOf(f *os.File) (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
