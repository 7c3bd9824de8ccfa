package revocation

import (
	"context"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
)

// maxLookups bounds the certificates that are read to date the entries of one CRL.
const maxLookups = 1000

// revocationDates returns the date of each entry of a CRL.
//
// A revocation of the last minutes is later than the backdated thisUpdate, which linters take for an error. So this CRL lists it at
// thisUpdate, and later CRLs have the exact date. The exception is a certificate for signatures: a signature that was made and time-stamped
// just before the revocation would seem to come after it. The date of a compromise is exact too.
//
// No date is in the future. NSS ignores a revocation until its date, so one from a node with a fast clock would not take effect.
func (pub *Publisher) revocationDates(ctx context.Context, is *ca.Issuer, plan crlPlan) []time.Time {
	dates := make([]time.Time, len(plan.revoked))
	var recent []int
	var serials [][]byte
	for i, r := range plan.revoked {
		dates[i] = earlier(ca.Revocation{At: r.At, Since: r.Since}.Date(), plan.made)

		// Beyond the bound, as in a mass revocation, the dates stay exact: a linter's finding does less harm than a late CRL.
		if dates[i].After(plan.scope.ThisUpdate) && r.Since.IsZero() && len(recent) < maxLookups {
			recent = append(recent, i)
			serials = append(serials, r.Serial)
		}
	}

	// Most are found with one query. If that fails, each is looked for alone.
	found, _, _ := pub.cfg.Storage.Certificates.BySerials(ctx, [][32]byte{is.SPKI()}, serials)
	certificates := map[string][]byte{}
	for _, c := range found {
		certificates[string(c.Serial)] = c.DER
	}

	for n, i := range recent {
		if !pub.needsExactDate(ctx, is, serials[n], certificates[string(serials[n])]) {
			dates[i] = plan.scope.ThisUpdate
		}
	}
	return dates
}

// The usages of signatures that are verified long after they were made (RFC 5280 §4.2.1.12, RFC 9336 §3.1).
var (
	lastingUsages = []x509.ExtKeyUsage{
		x509.ExtKeyUsageCodeSigning, x509.ExtKeyUsageEmailProtection, x509.ExtKeyUsageTimeStamping, x509.ExtKeyUsageAny,
	}
	oidDocumentSigning = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 36}
)

// needsExactDate reports whether a serial may belong to a certificate for such signatures. der is nil if it is not available.
func (pub *Publisher) needsExactDate(ctx context.Context, is *ca.Issuer, serial, der []byte) bool {
	if der == nil {
		rows := pub.cfg.Storage.Certificates
		stored, err := rows.Certificate(ctx, is.SPKI(), serial)
		if errors.Is(err, audit.ErrNotFound) {
			stored, err = rows.Foreign(ctx, is.SPKI(), serial)
		}

		// A serial without a certificate signed nothing. After any other error the date stays exact, because a CRL must not fail for
		// a row that only refines it.
		if err != nil {
			return !errors.Is(err, audit.ErrNotFound)
		}
		der = stored.DER
	}

	// Of a certificate from before an adoption, only the serial may be known.
	cert, err := certfile.Parse(der)
	if err != nil {
		return true
	}

	lasting := slices.ContainsFunc(cert.ExtKeyUsage, func(u x509.ExtKeyUsage) bool { return slices.Contains(lastingUsages, u) })
	forDocuments := slices.ContainsFunc(cert.UnknownExtKeyUsage, oidDocumentSigning.Equal)
	commits := cert.KeyUsage&x509.KeyUsageContentCommitment != 0

	// A certificate without extended key usages is good for any. A CA certificate has none either, but is dated like a server's: the CRL of
	// a root stands for months, and is the one that auditors lint.
	noUsages := len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) == 0
	unrestricted := noUsages && !cert.IsCA
	return lasting || forDocuments || commits || unrestricted
}
