package pdf

import (
	"bytes"
	"context"
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/timestamp"
)

// Level is how long a signature can be validated (ETSI EN 319 142-1 §6).
type Level string

// The levels. B-B and B-T are made when a document is signed, the others afterwards, by [Extend].
const (
	LevelB   Level = "B-B"   // while the signer's certificate is valid
	LevelT   Level = "B-T"   // a time-stamp shows when it was made
	LevelLT  Level = "B-LT"  // the document contains validation data
	LevelLTA Level = "B-LTA" // a time-stamp over all of that, which can be renewed indefinitely
)

// Levels lists the levels, the lowest first.
var Levels = []Level{LevelB, LevelT, LevelLT, LevelLTA}

// ParseLevel reads a level; "" is none.
func ParseLevel(text string) (Level, error) {
	if l := Level(strings.ToUpper(text)); text == "" || slices.Contains(Levels, l) {
		return l, nil
	}
	return "", unsupported("level %.20q; allowed: %v", text, Levels)
}

// Stamped reports whether signatures of the level have a time-stamp.
func (l Level) Stamped() bool { return l != "" && l != LevelB }

// Lasting reports whether [Extend] has to do something for the level.
func (l Level) Lasting() bool { return l == LevelLT || l == LevelLTA }

// Source supplies the data for long-term validation.
type Source interface {
	// Validation returns the CAs above some certificates, and a CRL for each of them that is not a root.
	Validation(ctx context.Context, of []*x509.Certificate) (*Validation, error)
	// Stamp returns an RFC 3161 token over a digest by SHA-256.
	Stamp(ctx context.Context, digest []byte) ([]byte, error)
}

// Extend raises a signed document to a long-term level. scratch creates empty files, which the caller removes; the last of
// them is returned.
func Extend(ctx context.Context, f *os.File, l Level, scratch func() (*os.File, error), from Source) (*os.File, error) {
	if !l.Lasting() {
		return f, nil
	}

	certificates, err := signers(f)
	if err != nil {
		return nil, err
	}

	v, err := from.Validation(ctx, certificates)
	if err != nil {
		return nil, fmt.Errorf("collecting validation data: %w", err)
	}
	if err := v.checkComplete(certificates); err != nil {
		return nil, err
	}

	with, err := scratch()
	if err == nil {
		err = AddDSS(with, f, *v)
	}
	if err != nil || l == LevelLT {
		return with, err
	}

	p, err := PrepareDocumentStamp(with, formats.Options{Hash: crypto.SHA256})
	if err != nil {
		return nil, err
	}

	digest := p.Statement().Digest
	token, err := from.Stamp(ctx, digest)
	if err != nil {
		return nil, fmt.Errorf("time-stamping the document: %w", err)
	}

	stamp, err := timestamp.Read(token)
	if err == nil && (stamp.Imprint.Hash != crypto.SHA256 || !bytes.Equal(stamp.Imprint.Digest, digest)) {
		err = tampered("it covers different data")
	}
	if err != nil {
		return nil, fmt.Errorf("the document time-stamp received is not valid: %w", err)
	}

	last, err := scratch()
	if err != nil {
		return nil, err
	}

	return last, p.Embed(last, token)
}

// oidToken is id-aa-timeStampToken (RFC 3161, appendix A).
var oidToken = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 2, 14}

// signers returns the certificates in the newest signature of a document, and in its time-stamps. Certificates in other
// signatures are untrusted and must not trigger requests to any server.
func signers(f *os.File) (all []*x509.Certificate, err error) {
	found, err := Format{}.Signatures(f, nil)
	if err != nil {
		return nil, err
	}

	s := found[len(found)-1]
	if s.Err != nil {
		return nil, s.Err
	}

	signed, err := cms.Parse(s.Value)
	if err != nil {
		return nil, err
	}

	all = append(all, signed.Chain...)
	for _, token := range signed.Unsigned(oidToken) {
		t, err := timestamp.Read(token)
		if err != nil {
			return nil, err
		}
		all = append(all, t.Chain...)
	}

	slices.SortFunc(all, func(a, b *x509.Certificate) int { return bytes.Compare(a.Raw, b.Raw) })
	return slices.CompactFunc(all, (*x509.Certificate).Equal), nil
}

func isRoot(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

// HasStatus reports whether a certificate is a root, or is covered by a CRL here whose issuer is among some certificates.
func (v *Validation) HasStatus(c *x509.Certificate, among []*x509.Certificate) bool {
	return isRoot(c) || slices.ContainsFunc(v.CRLs, func(l *x509.RevocationList) bool {
		return slices.ContainsFunc(among, func(up *x509.Certificate) bool {
			return bytes.Equal(up.RawSubject, c.RawIssuer) && c.CheckSignatureFrom(up) == nil && Covers(l, c, up)
		})
	})
}

// Missing returns the given certificates, and the CAs above them, that have no revocation data here. A CA whose issuer the [Source] could
// not find needs no CRL: verifiers may trust it directly, and the command line warns of it.
func (v *Validation) Missing(of []*x509.Certificate) (out []*x509.Certificate) {
	all := slices.Concat(of, v.Certificates)
	for _, c := range all {
		top := c.IsCA && !slices.ContainsFunc(all, func(up *x509.Certificate) bool { return bytes.Equal(up.RawSubject, c.RawIssuer) })
		excused := top || slices.ContainsFunc(v.Unchecked, c.Equal)
		if !excused && !v.HasStatus(c, all) && !slices.ContainsFunc(out, c.Equal) {
			out = append(out, c)
		}
	}

	return out
}

// checkComplete rejects validation data that is insufficient for the level.
func (v *Validation) checkComplete(of []*x509.Certificate) error {
	if missing := v.Missing(of); len(missing) > 0 {
		return fmt.Errorf(
			"%w: cannot determine whether the certificate of %s is revoked: its CA publishes no CRL that can be fetched; use the level B-T",
			formats.ErrUnsupported, missing[0].Subject)
	}

	for _, l := range v.CRLs {
		for _, c := range slices.Concat(of, v.Certificates) {
			if bytes.Equal(l.RawIssuer, c.RawIssuer) &&
				slices.ContainsFunc(l.RevokedCertificateEntries, func(e x509.RevocationListEntry) bool {
					return e.SerialNumber.Cmp(c.SerialNumber) == 0
				}) {
				return fmt.Errorf("%w: the certificate of %s is revoked, so the validation data would prove the signature invalid",
					formats.ErrUnsupported, c.Subject)
			}
		}
	}

	return nil
}

// CopyTo writes a finished document.
func CopyTo(w io.Writer, f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if n, err := io.Copy(w, io.NewSectionReader(f, 0, info.Size())); err != nil || n != info.Size() {
		return errors.Join(fmt.Errorf("writing the signed PDF: %d of %d bytes", n, info.Size()), err)
	}
	return nil
}
