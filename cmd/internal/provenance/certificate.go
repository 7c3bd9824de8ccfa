package provenance

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"strings"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/internal/serial"
	"chancery/kms/blob"
	"chancery/sshca"
)

// bySerial finds what a number names: an X.509 certificate, an SSH certificate or a ciphertext, in this order.
func (r *Records) bySerial(ctx context.Context, text string) (whyapi.Answer, error) {
	number, err := serial.Parse(text)
	if err != nil {
		return whyapi.Answer{}, refusal.New(refusal.Invalid, "serial", "%v", err)
	}

	der, err := r.storedCertificate(ctx, number)
	if err == nil {
		return r.certificate(ctx, der)
	}
	if !errors.Is(err, audit.ErrNotFound) {
		return whyapi.Answer{}, err
	}

	if sshSerial, err := sshca.ParseSerial(text); err == nil {
		row, err := r.db.SSHCertificates().BySerial(ctx, sshSerial)
		if err == nil {
			return r.sshCertificate(ctx, row.Marshal())
		}
		if !errors.Is(err, audit.ErrNotFound) {
			return whyapi.Answer{}, err
		}
	}

	if id := strings.ToLower(text); blob.IsID(id) {
		answer, err := r.ciphertext(ctx, whyapi.Ciphertext{ID: id})
		if f, ok := errors.AsType[*finding](err); !ok || f.verdict != whyapi.Unknown {
			return answer, err
		}
	}

	return whyapi.Answer{}, unknown("no certificate here has the serial %s; give its file, so that its signature shows who issued it, "+
		"or search the audit log for the serial: one that a crash interrupted has only entries", number)
}

// storedCertificate returns the DER of the X.509 certificate with a serial. Errors: audit.ErrNotFound.
func (r *Records) storedCertificate(ctx context.Context, n serial.Number) ([]byte, error) {
	issuers, err := r.db.CA().Issuers(ctx)
	if err != nil {
		return nil, err
	}

	for _, octets := range [][]byte{n.Octets, n.Decimal} {
		for _, i := range issuers {
			found, err := r.db.CA().Certificate(ctx, i.SPKI, octets)
			if errors.Is(err, audit.ErrNotFound) {
				continue
			}
			if err != nil {
				return nil, err
			}
			return found.DER, nil
		}
	}

	return nil, audit.ErrNotFound
}

func (r *Records) certificate(ctx context.Context, der []byte) (whyapi.Answer, error) {
	cert, err := certfile.Parse(der)
	if err != nil {
		return whyapi.Answer{}, refusal.New(refusal.Invalid, "certificate", "it is not a certificate in DER: %v", err)
	}
	issuer, err := r.issuerOf(ctx, cert)
	if err != nil {
		return whyapi.Answer{}, err
	}

	number := cert.SerialNumber.Bytes()
	row, err := r.db.CA().Certificate(ctx, issuer.SPKI, number)
	switch {
	case errors.Is(err, audit.ErrNotFound):
		return whyapi.Answer{}, unrecorded(
			"issuer %s signed it, but no entry of this audit log records serial %x; an audit log from before a restore may record it",
			issuer.Name, number)
	case err != nil:
		return whyapi.Answer{}, err
	case !bytes.Equal(row.DER, cert.Raw):
		return whyapi.Answer{}, unrecorded("issuer %s signed it, but the audit log records a different certificate with serial %x",
			issuer.Name, number)
	}

	stored := &whyapi.Certificate{DER: row.DER, Issuer: issuer.Name, Profile: row.Profile}
	for _, name := range row.Names {
		stored.Names = append(stored.Names, name.String())
	}
	if row.Revoked != nil {
		stored.Revoked = &whyapi.Revocation{At: row.Revoked.At, Reason: row.Revoked.Reason.String()}
	}

	use, _, err := r.use(ctx, row.Intent, row.Done)
	if err != nil {
		return whyapi.Answer{}, err
	}
	use.Key = issuer.KeyName

	use.Evidence, err = r.db.CA().Evidence(ctx, issuer.SPKI, number)
	if errors.Is(err, audit.ErrNotFound) {
		err = r.addOldOrder(ctx, stored, number)
	}
	if err != nil {
		return whyapi.Answer{}, err
	}

	return whyapi.Answer{Certificate: stored, Use: use}, nil
}

// issuerOf finds the issuer whose key signed a certificate.
func (r *Records) issuerOf(ctx context.Context, cert *x509.Certificate) (ca.IssuerRecord, error) {
	issuers, err := r.db.CA().Issuers(ctx)
	if err != nil {
		return ca.IssuerRecord{}, err
	}

	for _, i := range issuers {
		parent, err := certfile.Parse(i.DER)
		if err != nil || !bytes.Equal(parent.RawSubject, cert.RawIssuer) {
			continue
		}
		if parent.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) == nil {
			return i, nil
		}
	}

	return ca.IssuerRecord{}, unknown("no issuer of this audit log signed it")
}

// addOldOrder finds the ACME order of a certificate from the time before evidence was kept.
func (r *Records) addOldOrder(ctx context.Context, c *whyapi.Certificate, number []byte) error {
	order, csr, err := r.db.ACME().OrderOfSerial(ctx, hex.EncodeToString(number))
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}

	c.Order = order
	c.CSR = hex.EncodeToString(csr[:])
	return nil
}
