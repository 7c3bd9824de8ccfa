package appx

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/zipfile"
)

const (
	signatureMagic = "PKCX" // before the CMS
	signatureType  = `<Override PartName="/` + signatureName + `" ContentType="application/vnd.ms-appx.signature"/>`
	digestsMagic   = "APPX"
)

// digestTags name the digests that a signature lists: of the entries and of the directory, both without the signature, then of the
// content types, the block map and, if there is one, the catalog.
var digestTags = []string{"AXPC", "AXCD", "AXCT", "AXBM", "AXCI"}

// IsDigests reports whether bytes have the form of a package's list of digests.
func IsDigests(list []byte, h crypto.Hash) bool {
	list, ok := bytes.CutPrefix(list, []byte(digestsMagic))
	for i, tag := range digestTags {
		if len(list) == 0 && i == len(digestTags)-1 {
			break
		}
		if !bytes.HasPrefix(list, []byte(tag)) || len(list) < len(tag)+h.Size() {
			return false
		}
		list = list[len(tag)+h.Size():]
	}
	return ok && len(list) == 0
}

// Signature returns the CMS of a signed package, which may have at most limit bytes.
func (p *Package) Signature(limit int64) ([]byte, error) {
	content, err := p.Read(p.Find(signatureName), limit)
	if err != nil {
		return nil, err
	}

	der, ok := bytes.CutPrefix(content, []byte(signatureMagic))
	if !ok {
		return nil, malformed("%s does not begin with %s", signatureName, signatureMagic)
	}
	return der, nil
}

// Digests returns the list of digests that the package's signature must have.
func (p *Package) Digests(h crypto.Hash) ([]byte, error) {
	entries := func(z *zipfile.Writer) error {
		for _, e := range p.Entries {
			if e.Name == signatureName {
				continue
			}
			if err := z.Copy(e); err != nil {
				return err
			}
		}
		return nil
	}
	return p.digests(h, entries, p.source(typesName), p.source(catalogName))
}

// source returns the content of a file; nil if there is none.
func (p *Package) source(name string) zipfile.Source {
	e := p.Find(name)
	if e == nil {
		return nil
	}

	return func(w io.Writer) error {
		content, err := p.Read(e, maxXML)
		if err != nil {
			return err
		}
		return zipfile.Bytes(content)(w)
	}
}

func (p *Package) digests(h crypto.Hash, entries func(*zipfile.Writer) error, types, catalog zipfile.Source) ([]byte, error) {
	running := h.New()
	z := p.NewWriter(running)
	if err := entries(z); err != nil {
		return nil, err
	}
	directory, end, err := z.Directory()
	if err != nil {
		return nil, err
	}

	list := running.Sum([]byte(digestsMagic + digestTags[0]))
	for i, source := range []zipfile.Source{zipfile.Bytes(append(directory, end...)), types, p.source(blockMapName), catalog} {
		if source == nil {
			continue
		}

		running.Reset()
		if err := source(running); err != nil {
			return nil, err
		}
		list = running.Sum(append(list, digestTags[i+1]...))
	}

	return list, nil
}

// Draft is a package as it is once it is signed, except for the signature. An earlier signature is not part of it.
type Draft struct {
	p        *Package
	types    []byte
	contents map[string]*zipfile.Content
}

// NewDraft checks that Windows would accept the package with a signature by a hash and certificate; signer may be nil. Errors:
// formats.ErrMalformed, formats.ErrUnsupported.
func (p *Package) NewDraft(h crypto.Hash, signer *x509.Certificate) (*Draft, error) {
	m, err := p.readBlockMap()
	if err != nil {
		return nil, err
	}
	if m.hash != h {
		return nil, fmt.Errorf("%w: the package's block map has %v and the key signs with %v, but Windows needs both alike; "+
			"build the package with MakeAppx /h %s", formats.ErrUnsupported, m.hash, h, strings.ReplaceAll(h.String(), "-", ""))
	}

	if err := p.checkPublisher(signer); err != nil {
		return nil, err
	}
	if err := p.checkBundled(); err != nil {
		return nil, err
	}

	types, err := p.typesWith(signatureType)
	if err != nil {
		return nil, err
	}
	content, err := zipfile.NewContent(zipfile.Bytes(types), zipfile.Packer{Method: zipfile.Deflate, New: newStoredBlocks})
	return &Draft{p, types, map[string]*zipfile.Content{typesName: content}}, err
}

// checkBundled refuses a bundle of unsigned packages. Each needs a signature of its own, which would move the others.
func (p *Package) checkBundled() error {
	for _, e := range p.Entries {
		if !p.IsBundle() || IsMetadata(e.Name) {
			continue
		}

		inner, err := p.OpenInner(e)
		if err != nil {
			return malformed("%q in the bundle is not a stored package: %w", e.Name, err)
		}
		if inner.Find(signatureName) == nil {
			return fmt.Errorf("%w: %q in the bundle is not signed; sign each package, then bundle them, then sign the bundle",
				formats.ErrUnsupported, e.Name)
		}
	}

	return nil
}

// Digests returns the list of digests for the new signature.
func (d *Draft) Digests(h crypto.Hash) ([]byte, error) {
	catalog := d.p.source(catalogName)
	if d.p.isOfSignature(catalogName) {
		catalog = nil
	}

	entries := func(z *zipfile.Writer) error { return d.p.writeUnsigned(z, d.contents) }
	return d.p.digests(h, entries, zipfile.Bytes(d.types), catalog)
}

// Write writes the signed package.
func (d *Draft) Write(w io.Writer, signature []byte) error {
	content, err := zipfile.NewContent(zipfile.Bytes(append([]byte(signatureMagic), signature...)), zipfile.PackerFor(zipfile.Deflate))
	if err != nil {
		return err
	}

	z := d.p.NewWriter(w)
	if err := d.p.writeUnsigned(z, d.contents); err != nil {
		return err
	}
	if err := z.Add(signatureName, nil, content); err != nil {
		return err
	}
	return z.Close()
}

// storedBlocks is deflate without compression (RFC 1951 §3.2.4). The signature covers packed bytes, and an approver must derive the
// same digest as the requester, whichever version of Go built their programs.
type storedBlocks struct {
	bytes.Buffer
	w io.Writer
}

func newStoredBlocks(w io.Writer) io.WriteCloser { return &storedBlocks{w: w} }

func (s *storedBlocks) Close() error {
	var packed []byte
	for block := range slices.Chunk(s.Bytes(), math.MaxUint16) {
		packed = binary.LittleEndian.AppendUint16(append(packed, 0), uint16(len(block)))
		packed = binary.LittleEndian.AppendUint16(packed, ^uint16(len(block)))
		packed = append(packed, block...)
	}

	_, err := s.w.Write(append(packed, lastDeflateBlock...))
	return err
}
