package revocation

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/crlentry"
)

// ForeignSource is what revocations of certificates without an entry have in common.
type ForeignSource struct {
	Issuer            [32]byte // SHA-256 of its SPKI
	Evidence          [32]byte // SHA-256 of what shows that the issuer's key signed them, or that they are revoked
	Requester, Client string

	listedUntil    time.Time // for a serial whose certificate is not known
	shard          uint64    // the shard whose CRL their certificates name
	mayBeOwnSerial bool      // the evidence has the issuer's own signature, so a serial that was assigned here is not a conflict
}

// Encode returns the entry of a certificate's revocation, and the rows that commit with it. It records nothing.
func (by ForeignSource) Encode(c ca.ForeignCertificate) (audit.Entry, []audit.RowChange) {
	var f audit.Fields
	f.Hash(audit.TagIssuer, by.Issuer)
	f.Bytes(audit.TagSerial, c.Serial)
	f.Text(audit.TagReason, c.Revoked.Reason.String())
	f.Uint64(audit.TagRevokedAt, uint64(c.Revoked.At.Unix()))
	f.Uint64(audit.TagNotAfter, uint64(c.NotAfter.Unix()))
	f.Hash(audit.TagForeign, by.Evidence)
	f.Text(audit.TagRequester, by.Requester)
	f.Shard(by.shard)

	listedUntil := by.listedUntil
	if c.DER != nil {
		listedUntil = crlentry.RetainedUntil(c.DER)
	}
	AddTerms(&f, c.Revoked.Since, listedUntil)

	rows := []audit.RowChange{ca.CarryRevocation{
		Issuer:   by.Issuer,
		Serial:   c.Serial,
		Shard:    by.shard,
		Reason:   c.Revoked.Reason,
		At:       c.Revoked.At,
		NotAfter: c.NotAfter,
		Foreign:  !by.mayBeOwnSerial,

		Since:       c.Revoked.Since,
		ListedUntil: listedUntil,
		DER:         c.DER,
	}}

	// A compromised key is blocked in the same entry, if the certificate is known. Only officers decide on the keys of CAs.
	cert, err := certfile.Parse(c.DER)
	isEndEntity := err == nil && !cert.IsCA
	if isEndEntity && c.Revoked.Reason == ca.KeyCompromise {
		f.Hash(audit.TagBlocked, ca.KeyOf(cert))
		rows = append(rows, ca.BlockKey{SPKI: ca.KeyOf(cert), Reason: c.Revoked.Reason.String(), At: c.Revoked.At})
	}

	e := audit.Event(audit.OpRevoke, f)
	e.Private = []audit.Private{{Tag: audit.TagAddress, Value: by.Client}}
	return e, rows
}

// storeRevoked stores a certificate that has no entry here, and records its revocation.
func (rev *Revoker) storeRevoked(ctx context.Context, by ForeignSource, c ca.ForeignCertificate) error {
	put, err := ca.NewPutForeign(by.Issuer, c)
	if err != nil {
		return err
	}
	e, rows := by.Encode(c)
	_, err = rev.cfg.Ledger.Append(ctx, e, append([]audit.RowChange{put}, rows...)...)
	if err != nil && !errors.Is(err, ca.ErrAlreadyRevoked) {
		return fmt.Errorf("recording the revocation of %x: %w", c.Serial, err)
	}
	return err
}

// revokeUnrecorded revokes a certificate that an issuer's key signed but this audit log has no entry for, either before the issuer was
// adopted, or in a period that was lost with a database. The certificate itself is the proof, and is stored, so that it is found by its
// serial from now on.
func (rev *Revoker) revokeUnrecorded(ctx context.Context, r pendingRevocation, cert *x509.Certificate) error {
	c := ca.ForeignCertificate{
		Serial:   r.serial,
		NotAfter: cert.NotAfter,
		DER:      cert.Raw,
		Revoked:  &ca.Revocation{Reason: r.reason, At: wholeSecond(rev.cfg.Now()), Since: r.since},
	}

	return rev.storeRevoked(ctx, ForeignSource{
		Issuer:         r.is.SPKI(),
		Evidence:       sha256.Sum256(cert.Raw),
		Requester:      r.requester,
		Client:         r.client,
		shard:          r.shard,
		mayBeOwnSerial: true,
	}, c)
}

// shardToRevokeIn returns the shard for the revocation of a serial without an entry. That is the given shard, unless the serial is revoked
// already: a new reason or date does not move it to another CRL.
func (rev *Revoker) shardToRevokeIn(ctx context.Context, is *ca.Issuer, serial []byte, shard uint64) (uint64, error) {
	state, err := rev.cfg.Storage.Certificates.SerialState(ctx, is.SPKI(), serial)
	if err != nil {
		return 0, fmt.Errorf("checking whether %x is revoked: %w", serial, err)
	}
	if state.Revoked != nil {
		return state.Shard, nil
	}
	return shard, nil
}
