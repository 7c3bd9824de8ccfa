// Package crlentry has the rules for CRL entries on which a CA and those who verify signatures must agree: how long an entry stays
// on the CRL, and how it dates a compromise. They follow the CA/Browser Forum's Baseline Requirements for Code Signing Certificates
// ("CS BR"), §4.9.6 and §7.2.
package crlentry

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"time"

	"chancery/internal/certfile"
)

// Retention is how long after its end a certificate for signatures stays on the CRL: ten years with their leap days (CS BR §7.2).
const Retention = 3653 * 24 * time.Hour

// Earliest is the earliest date that an entry may have. With an earlier date, the lint would refuse every later CRL of the issuer.
var Earliest = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)

// The usages of signatures that are verified after their certificate has expired (RFC 5280 §4.2.1.12, RFC 9336 §3.1). Readers of PDFs take
// a certificate for mail as a certificate for documents.
var (
	lastingUsages      = []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning, x509.ExtKeyUsageEmailProtection, x509.ExtKeyUsageTimeStamping}
	oidDocumentSigning = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 36}
)

// IsLasting reports whether a certificate is for code, documents or time-stamps, or belongs to a CA that may issue such certificates.
func IsLasting(c *x509.Certificate) bool {
	forSignatures := slices.ContainsFunc(c.ExtKeyUsage, func(u x509.ExtKeyUsage) bool { return slices.Contains(lastingUsages, u) })
	forDocuments := slices.ContainsFunc(c.UnknownExtKeyUsage, oidDocumentSigning.Equal)
	unrestricted := len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
	return forSignatures || forDocuments || c.IsCA && unrestricted
}

// ListedUntil returns until when CRLs list a certificate if it is revoked.
func ListedUntil(c *x509.Certificate) time.Time {
	if IsLasting(c) {
		return c.NotAfter.Add(Retention)
	}
	return c.NotAfter
}

// signsOfLasting are the bytes of which every lasting certificate has one: a usage, or cA TRUE without or with a path length.
var signsOfLasting = []string{
	"\x2b\x06\x01\x05\x05\x07\x03\x03", "\x2b\x06\x01\x05\x05\x07\x03\x04", "\x2b\x06\x01\x05\x05\x07\x03\x08",
	"\x2b\x06\x01\x05\x05\x07\x03\x24", "\x30\x03\x01\x01\xff", "\x01\x01\xff\x02",
}

// RetainedUntil is [ListedUntil] for the DER of a lasting certificate, and the zero time for anything else. It is asked of every
// certificate that is issued, so a byte search spares most of the parsing.
func RetainedUntil(der []byte) time.Time {
	if !slices.ContainsFunc(signsOfLasting, func(sign string) bool { return bytes.Contains(der, []byte(sign)) }) {
		return time.Time{}
	}

	c, err := certfile.Parse(der)
	if err != nil || !IsLasting(c) {
		return time.Time{}
	}
	return ListedUntil(c)
}

// OIDInvalidityDate is id-ce-invalidityDate.
var OIDInvalidityDate = asn1.ObjectIdentifier{2, 5, 29, 24}

// InvalidityExtension says since when a key is compromised (RFC 5280 §5.3.2).
func InvalidityExtension(since time.Time) (pkix.Extension, error) {
	value, err := asn1.MarshalWithParams(since.UTC(), "generalized")
	return pkix.Extension{Id: OIDInvalidityDate, Value: value}, err
}

// InvalidityDate returns the date in such an extension, or the zero time if there is none that can be read.
func InvalidityDate(extensions []pkix.Extension) time.Time {
	at := slices.IndexFunc(extensions, func(e pkix.Extension) bool { return e.Id.Equal(OIDInvalidityDate) })
	if at < 0 {
		return time.Time{}
	}

	var since time.Time
	rest, err := asn1.UnmarshalWithParams(extensions[at].Value, &since, "generalized")
	if err != nil || len(rest) > 0 {
		return time.Time{}
	}
	return since.UTC()
}
