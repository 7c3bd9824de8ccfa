package text

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"chancery/formats"
	"chancery/formats/text/c14n"
	"chancery/internal/signedtext"
)

// XML signs as XML Signature 1.1 specifies: an XML document with the signature in it, as the last child of its document element, or, if the
// signature is detached, any file with a detached signature. A signature is always for the whole document: signatures for parts of a
// document are mistaken for covering other parts (signature wrapping).
type XML struct{}

// Name returns "xml".
func (XML) Name() string { return "xml" }

// Detect recognizes documents by their beginning.
func (XML) Detect(head []byte, name string) bool {
	head = bytes.TrimPrefix(head, []byte("\xef\xbb\xbf"))
	return bytes.HasPrefix(head, []byte("<?xml")) || bytes.HasPrefix(head, []byte("<")) && strings.EqualFold(filepath.Ext(name), ".xml")
}

// fieldFile names the file beside a detached signature.
const fieldFile = "file"

// signatureElement is what is left out of a document when it is signed.
var signatureElement = c14n.Name{Space: signedtext.XMLNamespace, Local: "Signature"}

// Prepare hashes the canonical form of a document, or the bytes of a file.
func (x XML) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	a, err := checkOptions(o, x.Name())
	if err != nil {
		return nil, err
	}
	if o.Hash == 0 {
		o.Hash = crypto.SHA256
	}

	s := formats.Statement{Format: x.Name(), Hash: formats.HashName(o.Hash), Fields: map[string]string{fieldAlgorithm: a.xml}}
	if s.Hash == "" {
		return nil, fmt.Errorf("%w: XML signatures are over SHA-256, SHA-384 or SHA-512", formats.ErrUnsupported)
	}

	signed, whole := o.Hash.New(), sha256.New()
	var parts *c14n.Parts
	octets := io.TeeReader(io.NewSectionReader(f, 0, 1<<62), whole)
	if o.Detached {
		s.Fields[fieldFile] = relativeURI(filepath.Base(f.Name()))
		_, err = io.Copy(signed, octets)
	} else if parts, err = c14n.Write(signed, octets, signatureElement); err == nil && parts.Left != nil {
		err = fmt.Errorf(
			"%w: the document already has a signature, which a second embedded one would break; use a detached signature",
			formats.ErrUnsupported)
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", filepath.Base(f.Name()), err)
	}

	s.Digest, s.Artefact = signed.Sum(nil), whole.Sum(nil)
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	s.Size = info.Size()

	text, err := x.text(s)
	if err != nil {
		return nil, err
	}

	p := &xmlPrepared{file: f, parts: parts}
	p.prepared = prepared{s, text, o.Signer.PublicKey, ".xmlsig", func(signature []byte) ([]byte, error) {
		value, err := toFixedSize(signature, o.Signer.PublicKey)
		certificates := [][]byte{o.Signer.Raw}
		for _, c := range o.Chain {
			certificates = append(certificates, c.Raw)
		}
		return xmlSignature(text.Message, value, certificates), err
	}}

	return p, nil
}

// relativeURI names a file beside the signature (RFC 3986 §2.1).
func relativeURI(name string) string {
	var b strings.Builder
	for _, c := range []byte(name) {
		if letter := 'a' <= c|0x20 && c|0x20 <= 'z'; letter || '0' <= c && c <= '9' || strings.IndexByte("-._~", c) >= 0 {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// Frame returns the SignedInfo.
func (x XML) Frame(s formats.Statement) (formats.Frame, error) { return x.text(s) }

func (x XML) text(s formats.Statement) (*formats.Text, error) {
	if _, err := s.Check(x.Name(), fieldAlgorithm, fieldFile); err != nil {
		return nil, err
	}
	if _, beside := s.Fields[fieldFile]; beside && (s.Fields[fieldFile] == "" || s.Hash == "sha256" && !bytes.Equal(s.Digest, s.Artefact)) {
		return nil, fmt.Errorf(
			"%w: a detached signature needs the name of the file, and its digest, which is also that of the artefact "+
				"where both are SHA-256", formats.ErrStatement)
	}

	message, err := signedtext.XML(signedtext.SignedInfo{
		Algorithm: s.Fields[fieldAlgorithm],
		Hash:      s.Hash,
		Digest:    s.Digest,
		File:      s.Fields[fieldFile],
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %v", formats.ErrStatement, err)
	}

	return &formats.Text{Kind: formats.XML, Message: message}, nil
}

// xmlPrepared puts the signature into the document.
type xmlPrepared struct {
	prepared
	file  *os.File
	parts *c14n.Parts // nil: detached
}

func (p *xmlPrepared) Detached() (string, bool) { return p.ending, p.parts == nil }

func (p *xmlPrepared) Embed(w io.Writer, signature []byte) error {
	if p.parts == nil {
		return p.prepared.Embed(w, signature)
	}

	var b bytes.Buffer
	if err := p.prepared.Embed(&b, signature); err != nil {
		return err
	}

	element, rest := b.String(), p.parts.Place
	if p.parts.Empty {
		element, rest = ">"+element+"</"+p.parts.Root+">", rest+2
	}

	whole := sha256.New()
	octets := io.TeeReader(io.NewSectionReader(p.file, 0, 1<<62), whole)
	_, err := io.CopyN(w, octets, p.parts.Place)
	if err == nil {
		_, err = io.WriteString(w, element)
	}
	if err == nil {
		_, err = io.CopyN(io.Discard, octets, rest-p.parts.Place)
	}
	if err == nil {
		_, err = io.Copy(w, octets)
	}
	if err == nil && !bytes.Equal(whole.Sum(nil), p.statement.Artefact) {
		err = errors.New("it was changed while waiting for its signature; sign it again")
	}
	if err != nil {
		return fmt.Errorf("writing the signed document: %w", err)
	}

	return nil
}

// The parts of a signature around its SignedInfo (XML Signature 1.1 §4.2).
const (
	xmlOpen        = `<ds:Signature xmlns:ds="` + signedtext.XMLNamespace + `">`
	xmlInfo        = `<ds:SignedInfo>` // as it is canonicalized there
	xmlValue       = `<ds:SignatureValue>`
	xmlKey         = `</ds:SignatureValue><ds:KeyInfo><ds:X509Data>`
	xmlCertificate = `<ds:X509Certificate>`
	xmlCertEnd     = `</ds:X509Certificate>`
	xmlClose       = `</ds:X509Data></ds:KeyInfo></ds:Signature>`
)

// xmlSignature writes a signature with its SignedInfo exactly as signed.
func xmlSignature(info, value []byte, certificates [][]byte) []byte {
	b := append([]byte(xmlOpen), info...)
	b = append(base64.StdEncoding.AppendEncode(append(b, xmlValue...), value), xmlKey...)
	for _, der := range certificates {
		b = append(base64.StdEncoding.AppendEncode(append(b, xmlCertificate...), der), xmlCertEnd...)
	}
	return append(b, xmlClose...)
}

// readXMLSignature reads what xmlSignature writes, as it is or canonicalized, and nothing else.
func readXMLSignature(b []byte) (message, value []byte, certificates [][]byte, err error) {
	other := fmt.Errorf(
		"%w: the XML signature is not in the form this program writes: for the whole document or a file, with its certificates; "+
			"xmlsec1 --verify reads others", formats.ErrUnsupported)
	body, ok := bytes.CutPrefix(b, []byte(xmlOpen))
	info, body, ok1 := bytes.Cut(body, []byte(xmlValue))
	text, body, ok2 := bytes.Cut(body, []byte(xmlKey))
	body, ok3 := bytes.CutSuffix(body, []byte(xmlClose))
	if !ok || !ok1 || !ok2 || !ok3 {
		return nil, nil, nil, other
	}

	if inner, short := bytes.CutPrefix(info, []byte(xmlInfo)); short {
		info = append([]byte(strings.TrimSuffix(xmlInfo, ">")+` xmlns:ds="`+signedtext.XMLNamespace+`">`), inner...)
	}
	if value, err = base64.StdEncoding.Strict().DecodeString(string(text)); err != nil {
		return nil, nil, nil, other
	}

	for len(body) > 0 {
		one, rest, whole := bytes.Cut(body, []byte(xmlCertEnd))
		one, begins := bytes.CutPrefix(one, []byte(xmlCertificate))
		der, err := base64.StdEncoding.Strict().DecodeString(string(one))
		if !whole || !begins || err != nil || len(certificates) == maxSignatures {
			return nil, nil, nil, other
		}
		certificates, body = append(certificates, der), rest
	}

	if len(certificates) == 0 {
		return nil, nil, nil, other
	}

	return info, value, certificates, nil
}

// Signatures reads the signature in a document, or the signature beside a file. What the signature itself refers to is never fetched.
func (x XML) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	octets, signature := io.NewSectionReader(f, 0, 1<<62), detached
	var notes []string
	if len(detached) == 0 {
		parts, err := c14n.Write(io.Discard, octets, signatureElement)
		if errors.Is(err, formats.ErrMalformed) || errors.Is(err, formats.ErrUnsupported) {
			return nil, fmt.Errorf("%w in a way that can be trusted: %w", formats.ErrUnsigned, err)
		}
		if err != nil {
			return nil, err
		}
		if signature = parts.Left; signature == nil {
			return nil, fmt.Errorf("%w: there is no signature in the document", formats.ErrUnsigned)
		}

		if parts.Comments {
			notes = append(notes, "comments in the document are not covered by the signature")
		}
	}

	message, value, ders, err := readXMLSignature(bytes.TrimRight(signature, "\r\n"))
	if err != nil {
		return nil, err
	}

	info, err := signedtext.ReadXML(message)
	if err != nil {
		return nil, fmt.Errorf("%w: XML signature: %v", formats.ErrUnsupported, err)
	}
	if (info.File == "") != (len(detached) == 0) {
		return nil, fmt.Errorf("%w: the XML signature is enveloped but used as detached, or the reverse",
			formats.ErrMalformed)
	}

	chain, key, err := chainOf(ders...)
	if err != nil {
		return nil, err
	}
	a, err := algorithmOf(key)
	if err != nil || a.xml != info.Algorithm {
		return nil, fmt.Errorf("%w: algorithm %s is not that of the signer's key", formats.ErrMalformed, info.Algorithm)
	}

	_, isECDSA := key.(*ecdsa.PublicKey)
	if value, err = fromFixedSize(value, isECDSA); err != nil {
		return nil, err
	}

	h := formats.Hashes[info.Hash].New()
	if len(detached) > 0 {
		notes = append(notes, "for the file "+info.File)
		_, err = io.Copy(h, octets)
	} else {
		_, err = octets.Seek(0, io.SeekStart)
		if err == nil {
			_, err = c14n.Write(h, octets, signatureElement)
		}
	}
	if err != nil {
		return nil, err
	}

	one := checkedSignature(&formats.Text{Kind: formats.XML, Message: message}, value, key, chain...)
	if one.Err == nil && !bytes.Equal(h.Sum(nil), info.Digest) {
		one.Err = fmt.Errorf("%w: the digest of the XML document differs", formats.ErrTampered)
	}
	one.Notes = notes
	return []formats.Signature{one}, nil
}
