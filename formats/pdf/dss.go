package pdf

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
	"chancery/internal/certfile"
	"chancery/internal/crlentry"
)

// Validation is what proves, long after they expired, that the certificates in a document were valid: all issuers of its
// signers and time-stamps, and for each certificate a CRL or an OCSP response.
type Validation struct {
	Certificates []*x509.Certificate
	CRLs         []*x509.RevocationList
	OCSPs        [][]byte // DER of OCSPResponse (RFC 6960 §4.2.1)

	// Unchecked are CAs for which the source has no CRL, and of which it has warned.
	Unchecked []*x509.Certificate
}

// AddDSS writes a document with validation data appended (ETSI EN 319 142-1 §5.4.2). Signatures stay valid; with all that
// they need, they have level B-LT. Existing data is not added again. Errors: formats.ErrMalformed, formats.ErrUnsupported.
func AddDSS(w io.Writer, f *os.File, v Validation) error {
	doc, err := openFile(f)
	if err != nil {
		return withRepairHint(err)
	}
	if _, err := doc.inspect(); err != nil {
		return withRepairHint(err)
	}

	u, err := doc.update()
	if err != nil {
		return err
	}
	dss, err := u.child(u.file.root, "DSS")
	if err != nil {
		return withRepairHint(err)
	}

	var certificates, lists [][]byte
	for _, c := range v.Certificates {
		certificates = append(certificates, c.Raw)
	}
	for _, l := range v.CRLs {
		lists = append(lists, l.Raw)
	}

	for _, part := range []struct {
		key  name
		data [][]byte
	}{{"Certs", certificates}, {"CRLs", lists}, {"OCSPs", v.OCSPs}} {
		if err := u.store(dss, part.key, part.data); err != nil {
			return withRepairHint(err)
		}
	}

	if _, err := io.Copy(w, io.NewSectionReader(f, 0, doc.size)); err != nil {
		return fmt.Errorf("writing the PDF: %w", err)
	}
	if len(u.changed) == 0 {
		return nil
	}

	b, _, err := u.increment()
	if err != nil {
		return err
	}
	if _, err := w.Write(b); err != nil {
		return fmt.Errorf("writing the PDF: %w", err)
	}

	return nil
}

// maxStored bounds the validation data that is read, of each kind, and maxLists the bytes of the CRLs that a verifier keeps,
// which are untrusted.
const (
	maxStored = 256
	maxLists  = 16 << 20
)

// stored reads one of the arrays of streams, up to a size limit.
func (f *file) stored(dss dict, key name, most int) (all [][]byte, err error) {
	list, err := f.arrayOf(dss[key])
	if err != nil {
		return nil, err
	}
	if len(list) > maxStored {
		return nil, fmt.Errorf("%w: PDF: /%s of the validation data has more than %d entries", formats.ErrUnsupported, key, maxStored)
	}

	for _, o := range list {
		o, err := f.resolve(o)
		if err != nil {
			return nil, err
		}

		s, ok := o.(*stream)
		if !ok {
			return nil, fmt.Errorf("%w: PDF: /%s of the validation data must have streams", formats.ErrMalformed, key)
		}

		b, err := f.data(s)
		if err != nil {
			return nil, err
		}
		if most -= len(b); most < 0 {
			return nil, fmt.Errorf("%w: PDF: /%s of the validation data is too long", formats.ErrUnsupported, key)
		}
		all = append(all, b)
	}

	return all, nil
}

// Lists returns the CRLs in a document. Anyone could have put them there: see [Covers].
func Lists(f *os.File) ([]*x509.RevocationList, error) {
	doc, err := openFile(f)
	if err != nil {
		return nil, err
	}
	root, err := doc.dictOf(doc.sections[0].trailer["Root"])
	if err != nil || root["DSS"] == nil {
		return nil, err
	}

	dss, err := doc.dictOf(root["DSS"])
	if err != nil {
		return nil, err
	}
	ders, err := doc.stored(dss, "CRLs", maxLists)
	if err != nil {
		return nil, err
	}

	var lists []*x509.RevocationList
	for _, der := range ders {
		if l, err := certfile.ParseCRL(der); err == nil { // another program may know what the others are
			lists = append(lists, l)
		}
	}

	return lists, nil
}

// The CRL extensions that define a CRL's scope (RFC 5280 §5.2.4 and §5.2.5).
var (
	oidDelta = asn1.ObjectIdentifier{2, 5, 29, 27}
	oidPoint = asn1.ObjectIdentifier{2, 5, 29, 28}
)

// Covers reports whether a certificate would appear on a CRL of its issuer if it was revoked. A CA can have a CRL for each of many
// partitions, which its certificates name; a delta CRL has only what is new, and expired certificates are removed (RFC 5280 §3.3):
// certificates for signatures after ten years.
func Covers(l *x509.RevocationList, c, issuer *x509.Certificate) bool {
	if !bytes.Equal(l.RawIssuer, c.RawIssuer) || l.ThisUpdate.After(crlentry.ListedUntil(c)) {
		return false
	}

	for _, e := range l.Extensions {
		switch {
		case e.Id.Equal(oidPoint):
			if !inPart(e.Value, c) {
				return false
			}
		case e.Critical, e.Id.Equal(oidDelta): // an unknown extension may exclude certificates (RFC 5280 §5.2)
			return false
		}
	}

	return l.CheckSignatureFrom(issuer) == nil
}

// inPart reads an IssuingDistributionPoint (RFC 5280 §5.2.5).
func inPart(der []byte, c *x509.Certificate) bool {
	const (
		ofUsers       = tag.Tag(1 | 0x80) // onlyContainsUserCerts
		ofAuthorities = tag.Tag(2 | 0x80) // onlyContainsCACerts
		uri           = tag.Tag(6 | 0x80) // of GeneralName
	)

	point := tag.Tag(0).Constructed().ContextSpecific()
	in, body, names := cryptobyte.String(der), cryptobyte.String(nil), cryptobyte.String(nil)
	var isNamed bool
	if !in.ReadASN1(&body, tag.SEQUENCE) || !body.ReadOptionalASN1(&names, &isNamed, point) || isNamed && !names.ReadASN1(&names, point) {
		return false
	}

	isFound := !isNamed
	for !names.Empty() {
		var name cryptobyte.String
		var kind tag.Tag
		if !names.ReadAnyASN1(&name, &kind) {
			return false
		}
		isFound = isFound || kind == uri && slices.Contains(c.CRLDistributionPoints, string(name))
	}

	for !body.Empty() {
		var kind tag.Tag
		if !body.ReadAnyASN1(new(cryptobyte.String), &kind) || !(kind == ofUsers && !c.IsCA || kind == ofAuthorities && c.IsCA) {
			return false // for some reasons only, for other CAs, or for attributes
		}
	}

	return isFound
}

// store adds new data to one of the arrays of streams.
func (u *update) store(dss ref, key name, data [][]byte) error {
	d, err := u.read(dss)
	if err != nil {
		return err
	}
	known, err := u.file.stored(d, key, maxData)
	if err != nil {
		return err
	}

	var more []object
	for _, b := range data {
		if !slices.ContainsFunc(known, func(k []byte) bool { return bytes.Equal(k, b) }) {
			known = append(known, b)
			more = append(more, u.add(blob{dict{}, b}))
		}
	}

	if more == nil {
		return nil
	}

	return u.extend(dss, key, more...)
}
