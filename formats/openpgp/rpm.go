package openpgp

import (
	"bytes"
	"crypto"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"chancery/formats"
	"chancery/internal/pgptrailer"
)

// RPM signs packages of Red Hat and SUSE as rpm 4.14 and newer do: the signature covers the header, and the header has the digest of all
// that follows. A package of rpm 4 has room for one signature. A package of rpm 6 has a list of them, and the first is in the place that
// rpm 4 reads too ("V6 Package format" of rpm.org, "Signature"). An rpm that was built without Sequoia, as in Debian 12, does not support
// ECDSA: sign for it with RSA.
type RPM struct{}

// Name returns "rpm".
func (RPM) Name() string { return "rpm" }

// Detect recognizes the magic of the lead.
func (RPM) Detect(head []byte, _ string) bool { return bytes.HasPrefix(head, []byte(leadMagic)) }

const (
	leadMagic = "\xed\xab\xee\xdb"
	leadSize  = 96
)

// Tags of the signature header that hold OpenPGP signatures.
const (
	tagDSAHeader   = 267 // over the header, by any key but RSA
	tagRSAHeader   = 268
	tagOpenPGP     = 278  // of rpm 6: all of them, in base64
	tagPGP         = 1002 // over header and payload, before rpm 4.14
	tagGPG         = 1005
	tagReserved    = 1008 // space for signatures
	tagHeaderOrder = 62   // HEADERSIGNATURES, which closes the signature header
)

// Tags of the main header.
const (
	tagPayloadDigest     = 5092
	tagPayloadDigestAlgo = 5093 // none since rpm 6: SHA-256
	tagFormat            = 5114 // since rpm 6
)

// rpmFile is where the parts of a package appear.
type rpmFile struct {
	signatures    rpmHeader
	main          rpmHeader
	payloadHash   crypto.Hash
	payloadDigest []byte
	format        byte // 6, or 0 for earlier packages, which do not state it
}

func readRPM(f *os.File, size int64) (*rpmFile, error) {
	lead := make([]byte, 4)
	if _, err := f.ReadAt(lead, 0); err != nil || string(lead) != leadMagic {
		return nil, fmt.Errorf("%w: not an RPM package: its magic is missing", formats.ErrMalformed)
	}

	var r rpmFile
	var err error
	if r.signatures, err = readRPMHeader(f, leadSize, size); err != nil {
		return nil, fmt.Errorf("signature header: %w", err)
	}
	if r.main, err = readRPMHeader(f, r.signatures.to+padding(r.signatures.to, 8), size); err != nil {
		return nil, fmt.Errorf("main header: %w", err)
	}

	algorithm, err := r.main.value(f, tagPayloadDigestAlgo)
	if err != nil {
		return nil, err
	}

	digest, err := r.main.value(f, tagPayloadDigest)
	if err != nil {
		return nil, err
	}

	format, err := r.main.value(f, tagFormat)
	if err != nil {
		return nil, err
	}
	if len(format) == 4 {
		r.format = format[3]
	}

	text, _, _ := bytes.Cut(digest, []byte{0}) // the first of the strings
	switch {
	case len(algorithm) == 4:
		r.payloadHash = pgptrailer.HashOf(algorithm[3])
	case algorithm == nil && r.format >= 6:
		r.payloadHash = crypto.SHA256
	}

	r.payloadDigest, err = hex.DecodeString(string(text))
	if err != nil || r.payloadHash == 0 || len(r.payloadDigest) != r.payloadHash.Size() {
		return nil, fmt.Errorf(
			"%w: the header has no SHA-2 digest of the payload, so that its signature would leave the files open to change; "+
				"build the package with rpm 4.14 or newer", formats.ErrUnsupported)
	}

	return &r, nil
}

// payload compares what follows the headers with its digest, and writes it to w too.
func (r *rpmFile) payload(f *os.File, size int64, w io.Writer) error {
	h := r.payloadHash.New()
	if _, err := io.Copy(io.MultiWriter(h, w), section(f, r.main.to, size)); err != nil {
		return err
	}
	if !bytes.Equal(h.Sum(nil), r.payloadDigest) {
		return errPayload
	}
	return nil
}

var errPayload = errors.New("the payload does not match the header")

type preparedRPM struct {
	prepared
	rpm     *rpmFile
	earlier []signature // the signatures of rpm 6; signatures of others stay
}

// readEarlier decides what becomes of the package's signatures.
func (p *preparedRPM) readEarlier(o formats.Options) error {
	found, err := p.rpm.headerSignatures(p.file)
	if err == nil && len(found) == 0 { // rpm before 4.14 may have signed header and payload only
		found, err = p.rpm.signaturesIn(p.file, tagPGP, tagGPG)
	}

	if err == nil && p.rpm.format >= 6 && !o.Replace && len(found) < maxRPMSignatures {
		p.earlier, found = found, nil
	}

	p.displaced, err = displace(o, found, err, "the package has no room for a further signature")
	return err
}

// withOthers returns the signatures of the signed package: the signatures of others, then the new signature.
func (p *preparedRPM) withOthers(made signature) []signature {
	own := p.displaced.ownWith(made)
	others := slices.DeleteFunc(slices.Clone(p.earlier), func(s signature) bool { return slices.Contains(own, s.issuer()) })
	return append(others, made)
}

// Prepare hashes the main header.
func (r RPM) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	of, err := checkOptions(o, r.Name())
	if err != nil {
		return nil, err
	}
	if o.Detached {
		return nil, fmt.Errorf("%w: rpm embeds the signature in the package; for a detached one use the format openpgp",
			formats.ErrUnsupported)
	}

	size, err := sizeOf(f)
	if err != nil {
		return nil, err
	}
	file, err := readRPM(f, size)
	if err != nil {
		return nil, err
	}

	p := &preparedRPM{file: f, kind: pgptrailer.Binary, rpm: file}
	if err := p.readEarlier(o); err != nil {
		return nil, err
	}

	h := newHashing(of)
	if _, err := io.Copy(h.whole, section(f, 0, file.main.from)); err != nil {
		return nil, err
	}
	if _, err := io.Copy(io.MultiWriter(h.signed, h.whole), section(f, file.main.from, file.main.to)); err != nil {
		return nil, err
	}

	switch err := file.payload(f, size, h.whole); {
	case errors.Is(err, errPayload):
		return nil, fmt.Errorf("%w: %v; the package is damaged: build or fetch it again", formats.ErrMalformed, err)
	case err != nil:
		return nil, err
	}

	p.statement, err = h.statement(r.Name(), size)
	return p, err
}

// Frame returns a signature over bytes.
func (r RPM) Frame(s formats.Statement) (formats.Frame, error) {
	return frame(s, r.Name(), pgptrailer.Binary)
}

func (p *preparedRPM) Embed(w io.Writer, signature []byte) error {
	if err := p.check(signature); err != nil {
		return err
	}

	made, err := readSignatures(signature)
	if err != nil {
		return err
	}

	header, err := p.rpm.signatures.withSignatures(p.file, p.withOthers(made[0]), p.rpm.format >= 6)
	if err != nil {
		return err
	}
	if _, err := io.Copy(w, section(p.file, 0, leadSize)); err != nil {
		return err
	}
	if _, err := w.Write(header); err != nil {
		return err
	}

	_, err = io.Copy(w, section(p.file, p.rpm.main.from, p.statement.Size))
	return err
}

func (p *preparedRPM) Detached() (string, bool) { return "", false }

// maxRPMSignatures bounds the time to verify a package.
const maxRPMSignatures = 64

// headerSignatures returns the signatures that rpm inspects: the signatures of rpm 6 if there are any, else the signatures of rpm 4.
func (r *rpmFile) headerSignatures(f *os.File) (all []signature, err error) {
	texts, err := r.signatures.value(f, tagOpenPGP)
	if err != nil {
		return nil, err
	}

	for one := range bytes.SplitSeq(bytes.TrimSuffix(texts, []byte{0}), []byte{0}) {
		if texts == nil {
			break
		}

		b, err := base64.StdEncoding.DecodeString(string(one))
		if err != nil || len(all) == maxRPMSignatures {
			return nil, fmt.Errorf("%w: tag %d of the signature header is not base64, or has more than %d signatures",
				formats.ErrMalformed, tagOpenPGP, maxRPMSignatures)
		}

		these, err := readSignatures(b)
		if err != nil {
			return nil, fmt.Errorf("tag %d of the signature header: %w", tagOpenPGP, err)
		}
		all = append(all, these...)
	}

	if len(all) > 0 {
		return all, nil
	}

	return r.signaturesIn(f, tagRSAHeader, tagDSAHeader)
}

// signaturesIn reads the signatures of binary tags.
func (r *rpmFile) signaturesIn(f *os.File, tags ...uint32) (all []signature, err error) {
	for _, tag := range tags {
		b, err := r.signatures.value(f, tag)
		if err != nil {
			return nil, err
		}
		if b == nil {
			continue
		}

		these, err := readSignatures(b)
		if err != nil {
			return nil, fmt.Errorf("tag %d of the signature header: %w", tag, err)
		}
		all = append(all, these...)
	}

	return all, nil
}

// Signatures finds those over the header. They fail too if the payload does not match the header.
func (RPM) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	if len(detached) > 0 {
		return nil, fmt.Errorf("%w: rpm embeds the signature in the package; for a detached one use the format openpgp",
			formats.ErrUnsupported)
	}

	size, err := sizeOf(f)
	if err != nil {
		return nil, err
	}
	file, err := readRPM(f, size)
	if err != nil {
		return nil, err
	}

	found, err := file.headerSignatures(f)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%w: the package has no signature over its header", formats.ErrUnsigned)
	}

	all, err := checkSignatures(found, pgptrailer.Binary, func(w io.Writer) error {
		_, err := io.Copy(w, section(f, file.main.from, file.main.to))
		return err
	})
	if err != nil {
		return nil, err
	}

	switch err := file.payload(f, size, io.Discard); {
	case errors.Is(err, errPayload):
		for i := range all {
			all[i].Err = fmt.Errorf("%w: %v", formats.ErrTampered, err)
		}
	case err != nil:
		return nil, err
	}

	return all, nil
}
