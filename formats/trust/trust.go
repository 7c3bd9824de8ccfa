// Package trust reports whether the signatures of a file can be trusted: that they belong to the file, that their signers
// chain to a trusted root, and when they were made.
package trust

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/openpgp"
	"chancery/formats/pdf"
	"chancery/formats/registry"
	"chancery/formats/text"
	"chancery/formats/timestamp"
	"chancery/internal/certfile"
)

// Anchors are the trust anchors.
type Anchors struct {
	Roots *x509.CertPool // nil: none
	// Between are certificates of CAs below the roots, for signatures that carry only their signer's.
	Between []*x509.Certificate
	Keyring []byte    // OpenPGP keys, as users export them
	Now     time.Time // zero: time.Now
	// Signer is the expected signer's certificate and chain, for formats that may omit certificates or CA certificates; nil
	// accepts any signer whose certificate is included.
	Signer []*x509.Certificate
	// Revoked returns the revocation of an issuer's certificate, or nil if it has none. An error means that the status is unknown, which
	// fails the signature. If the function is nil, nothing is looked up, and an unknown status is accepted.
	Revoked func(c, issuer *x509.Certificate) (*Revocation, error)
	// AllowChanges accepts what would otherwise be [ErrUnsignedChange].
	AllowChanges bool

	lists []*x509.RevocationList // embedded in the file
}

// Report is the result of verifying a file's signatures.
type Report struct {
	Format     string    `json:"format"`
	Valid      bool      `json:"valid"` // there is a signature, and each of them is valid or foreign
	Signatures []Verdict `json:"signatures"`
}

// Sentinels for the failures that a user may choose to accept.
var (
	// ErrRevocationUnknown means that the signature is good in every other respect.
	ErrRevocationUnknown = errors.New("revocation could not be checked")
	// ErrUnsignedChange means that the file's platform would accept the signature, although the file is not as it was signed.
	ErrUnsignedChange = errors.New("file has a change that no signature covers")
)

// Err returns why the file is not valid, or nil. It is [ErrRevocationUnknown] only if nothing else is wrong.
func (r *Report) Err() (err error) {
	if r.Valid {
		return nil
	}

	for _, v := range r.Signatures {
		if v.err != nil && (err == nil || errors.Is(err, ErrRevocationUnknown)) {
			err = v.err
		}
	}
	return cmp.Or(err, formats.ErrUnsigned)
}

// Verdict is the result of verifying one signature.
type Verdict struct {
	Valid   bool   `json:"valid"`
	Problem string `json:"problem,omitempty"` // why the signature is not valid
	// the signature fits the file, leads to none of the roots, and a valid signature stands beside it
	Foreign bool   `json:"foreign,omitempty"`
	Signer  string `json:"signer,omitempty"` // subject of the certificate, or user id of the key
	Serial  string `json:"serial,omitempty"` // of the certificate, hex
	Root    string `json:"root,omitempty"`
	// Time is when it was made: as the time-stamp says, or, without one, as the signer claims.
	Time      time.Time `json:"time,omitzero"`
	StampedBy string    `json:"stamped_by,omitempty"` // the time-stamping authority; none: the signer claims the time
	// Revocation is "good", "revoked" after the signature was made, or "unknown": not checked.
	Revocation string   `json:"revocation,omitempty"`
	Notes      []string `json:"notes,omitempty"`
	Artefact   []byte   `json:"-"` // the signature's own bytes, by which the audit log knows it

	err     error  // see Problem
	change  string // see [formats.Signature.Change]
	unknown error  // the first revocation status that could not be learnt
}

// File examines a file. format is "" to detect it; detached is a detached signature, or nil. Errors: formats.ErrUnsigned,
// formats.ErrMalformed.
func File(f *os.File, format string, detached []byte, a Anchors) (*Report, error) {
	of := registry.ByName(format)
	if of == nil && format != "" {
		return nil, fmt.Errorf("%w: there is no format %.32q; allowed: %v", formats.ErrUnsupported, format, registry.Names())
	}
	if of == nil && detached != nil {
		of = registry.OfSignature(detached)
	}

	if of == nil {
		var err error
		if of, err = registry.Detect(f); err != nil {
			return nil, err
		}
	}

	if detached != nil && !registry.TakesDetached(of) {
		return nil, fmt.Errorf("%w: the detached signature has no known format, and %s embeds its own", formats.ErrMalformed, of.Name())
	}

	if a.Roots == nil { // package x509 would use the system roots
		a.Roots = x509.NewCertPool()
	}
	if a.Now.IsZero() {
		a.Now = time.Now()
	}

	found, err := of.Signatures(f, detached)
	if err != nil && detached == nil && format == "" {
		return nil, explainUnsigned(f, err)
	}
	if err != nil {
		return nil, err
	}
	if len(found) > 0 && !slices.ContainsFunc(found, hasSigner) {
		return nil, fmt.Errorf("%w: the file has a time-stamp, which anyone can get, but no signature", formats.ErrUnsigned)
	}

	if of.Name() == (pdf.Format{}).Name() {
		a.lists, _ = pdf.Lists(f) // anyone can add unreadable data there, so errors are ignored
	}

	r := &Report{Format: of.Name(), Valid: len(found) > 0}
	for _, s := range found {
		v := a.evaluate(of.Name(), s)
		r.Valid = r.Valid && v.Valid
		r.Signatures = append(r.Signatures, v)
	}

	r.Valid = r.Valid || a.excuseForeign(found, r.Signatures)
	return r, nil
}

// hasSigner distinguishes signatures from time-stamps over documents.
func hasSigner(s formats.Signature) bool {
	frame, ok := s.Frame.(*formats.CMS)
	return !ok || frame == nil || !frame.ContentType.Equal(timestamp.ContentType)
}

func (a Anchors) evaluate(format string, s formats.Signature) (v Verdict) {
	v = Verdict{Notes: s.Notes, Artefact: s.Value, change: s.Change}
	err := s.Err
	if err == nil {
		switch frame := s.Frame.(type) {
		case *formats.CMS:
			err = a.evaluateCMS(&v, usages[format], frame, s.Value)
			if bare, err := cms.Detach(v.Artefact); err == nil && format == "cms-attached" {
				v.Artefact = bare // the file was put in afterwards
			}
		case *formats.OpenPGP:
			err = a.evaluatePGP(&v, frame, s.Value)
		case *formats.Text:
			err = a.evaluatePlain(&v, s, frame.Kind != formats.XML,
				func(key crypto.PublicKey) error { return text.Verify(frame, s.Value, key) })
		case *formats.Bare:
			err = a.evaluatePlain(&v, s, true, func(key crypto.PublicKey) error { return cms.VerifyPlain(key, frame.Digest, s.Value) })
		default:
			err = fmt.Errorf("%w: cannot determine what such a signature covers", formats.ErrUnsupported)
		}
	}

	v.err = cmp.Or(err, a.checkChange(v.change), v.unknown)
	if v.err != nil {
		v.Problem = v.err.Error()
	}
	v.Valid = v.err == nil
	return v
}

func (a Anchors) checkChange(change string) error {
	if change == "" || a.AllowChanges {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrUnsignedChange, change)
}

// OIDDocumentSigning is id-kp-documentSigning (RFC 9336 §3.1).
var OIDDocumentSigning = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 36}

// code lists the formats that require a code-signing certificate. All others accept a certificate for documents or for code: anyone who may
// sign programs may sign their documentation.
var usages = map[string]bool{
	"pe": true, "msi": true, "cab": true, "powershell": true, "jar": true,
	"msix": true, "msixbundle": true, "vbscript": true, "jscript": true, "wsf": true, "nuget": true, "apk": true,
}

// purposes are what certificates can be for, each as package x509 shows it.
var purposes = []struct {
	code bool // for code too
	in   func(*x509.Certificate) bool
}{
	{true, func(c *x509.Certificate) bool { return slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageCodeSigning) }},
	{false, func(c *x509.Certificate) bool { return slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageEmailProtection) }},
	{false, func(c *x509.Certificate) bool {
		return slices.ContainsFunc(c.UnknownExtKeyUsage, OIDDocumentSigning.Equal)
	}},
}

// allowsPurpose reports whether the first certificate of a chain is for such a signature, and whether the CAs above
// it may issue certificates for that: many are for servers only, and say so.
func allowsPurpose(chain []*x509.Certificate, code bool) bool {
	own := chain[0]
	if own.KeyUsage != 0 && own.KeyUsage&(x509.KeyUsageDigitalSignature|x509.KeyUsageContentCommitment) == 0 {
		return false
	}

	for _, p := range purposes {
		barred := func(c *x509.Certificate) bool {
			free := len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
			return !free && !p.in(c)
		}
		if (p.code || !code) && p.in(own) && !slices.ContainsFunc(chain[1:], barred) {
			return true
		}
	}

	return false
}

func (a Anchors) evaluateCMS(v *Verdict, code bool, frame *formats.CMS, value []byte) error {
	signed, err := cms.Parse(value)
	if err != nil {
		return err
	}
	v.Artefact = signed.Raw // without its zero padding
	signer, err := signed.Verify(frame)
	if err != nil {
		return err
	}

	added := signed.UnknownAttributes()
	v.Notes = append(v.Notes, added...)
	v.change = cmp.Or(v.change, cmp.Or(added...))
	if frame.ContentType.Equal(timestamp.ContentType) { // a time-stamp over a document, as in PDF
		stamp, err := a.evaluateStamp(v, value)
		if err == nil {
			v.Signer, v.Serial = stamp.Chain[0].Subject.String(), stamp.Chain[0].SerialNumber.Text(16)
			v.Time, v.StampedBy = stamp.Time, v.Signer
		}
		return err
	}

	v.Time = signer.Time
	for _, token := range signer.Stamps {
		stamp, err := a.evaluateStamp(v, token)
		if err != nil {
			return err
		}
		if err := stamp.Over(signed.Value); err != nil {
			return err
		}

		if v.StampedBy == "" || stamp.Time.Before(v.Time) { // the earliest proves the most
			v.Time, v.StampedBy = stamp.Time, stamp.Chain[0].Subject.String()
		}
	}

	return a.evaluateChain(v, code, signed.Chain)
}

// evaluateStamp reads a token that can be trusted. Anyone who has the key of an authority can write any time into a token, so the tokens of
// a revoked authority prove nothing (RFC 3161 §4), even if its compromise has a date.
func (a Anchors) evaluateStamp(v *Verdict, token []byte) (*timestamp.Token, error) {
	stamp, err := timestamp.Read(token)
	if err != nil {
		return nil, err
	}

	chain, err := stamp.Trust(a.Roots)
	if err != nil {
		return nil, err
	}
	if stamp.Time.After(a.Now.Add(time.Hour)) {
		return nil, fmt.Errorf("the time-stamp is in the future, %s", stamp.Time.Format(time.RFC3339))
	}
	if a.Revoked == nil && len(a.lists) == 0 {
		return stamp, nil
	}

	for i, c := range chain[:len(chain)-1] {
		revocation, err := a.revoked(v, c, chain[i+1], stamp.Time)
		if err != nil {
			a.noteUnknown(v, c, err)
		} else if revocation != nil {
			return nil, fmt.Errorf("%w: the certificate of %s was revoked on %s, and its time-stamps with it",
				timestamp.ErrUntrusted, c.Subject, revocation.date().Format(time.RFC3339))
		}
	}

	return stamp, nil
}

// evaluatePlain checks a plain signature. Its signer must have a certificate: a bare key identifies nobody.
func (a Anchors) evaluatePlain(v *Verdict, s formats.Signature, code bool, verify func(crypto.PublicKey) error) error {
	if len(s.Chain) == 0 {
		s.Chain = a.Signer
	}

	if len(s.Chain) > 0 && len(a.Signer) > 0 && !bytes.Equal(s.Chain[0].RawSubjectPublicKeyInfo, a.Signer[0].RawSubjectPublicKeyInfo) {
		return fmt.Errorf("the signature carries a certificate of %s, and is not by the expected signer, %s",
			s.Chain[0].Subject, a.Signer[0].Subject)
	}
	if len(s.Chain) == 0 {
		return errors.New(
			"the signature carries no certificate to identify its signer: give the certificate of the expected signer")
	}

	if err := verify(s.Chain[0].PublicKey); err != nil {
		return err
	}

	return a.evaluateChain(v, code, s.Chain)
}

// evaluateChain checks the signer's certificate against the roots, at the time of the signature.
func (a Anchors) evaluateChain(v *Verdict, code bool, chain []*x509.Certificate) error {
	own := chain[0]
	v.Signer, v.Serial = own.Subject.String(), own.SerialNumber.Text(16)
	at := v.Time
	switch {
	case v.StampedBy == "" && !at.IsZero() && at.After(a.Now.Add(time.Hour)):
		return fmt.Errorf("the signer claims a time in the future, %s", at.Format(time.RFC3339))
	case v.StampedBy == "": // what a signer claims proves nothing about a certificate that has expired
		at = a.Now
	}

	chains, err := certfile.Verify(own, slices.Concat(chain[1:], a.Between, a.Signer), x509.VerifyOptions{
		Roots:       a.Roots,
		CurrentTime: at,
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})

	var invalid x509.CertificateInvalidError
	if errors.As(err, &invalid) && invalid.Reason == x509.Expired && v.StampedBy == "" {
		return fmt.Errorf(
			"the signer's certificate was valid from %s to %s; without a time-stamp nothing shows that the signature was made then",
			own.NotBefore.Format(time.DateOnly), own.NotAfter.Format(time.DateOnly))
	}
	if errors.As(err, new(x509.UnknownAuthorityError)) && len(chain) == 1 && len(a.Signer) == 0 {
		return fmt.Errorf(
			"the signer's certificate: %w; the signature carries none of the CAs above the signer: "+
				"give the certificate of the expected signer, with its chain", err)
	}
	if err != nil {
		return fmt.Errorf("the signer's certificate: %w", err)
	}

	fit := slices.IndexFunc(chains, func(c []*x509.Certificate) bool { return allowsPurpose(c, code) })
	if fit < 0 {
		return fmt.Errorf("the certificate of %s is not for such signatures, or a CA above it is not", own.Subject)
	}
	chain = chains[fit]
	v.Root = chain[len(chain)-1].Subject.String()
	return a.evaluateRevocation(v, chain, at)
}

func (a Anchors) evaluatePGP(v *Verdict, frame *formats.OpenPGP, value []byte) error {
	if len(a.Keyring) == 0 {
		return errors.New("the signer's OpenPGP key is not known; give it")
	}
	signer, err := openpgp.Verify(frame, value, a.Keyring)
	if err != nil {
		return err
	}
	v.Signer, v.Time = strings.Join(signer.UserIDs, ", "), signer.Time
	return nil
}
