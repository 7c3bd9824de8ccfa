package ca

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/ca/san"
	"chancery/internal/certfile"
)

// ForeignCertificate is a certificate that an issuer signed before it was adopted.
type ForeignCertificate struct {
	Serial   []byte // big-endian, no leading zero
	NotAfter time.Time
	DER      []byte      // nil: only the other fields are known
	Revoked  *Revocation // nil: not revoked
}

// PutForeign stores certificates that another CA issued. They have no entry in the ledger: only their revocations do.
type PutForeign struct {
	Issuer       [32]byte // SHA-256 of the issuer's SPKI
	Certificates []ForeignCertificate
	Rows         []InventoryRow // of each, without Done: they come after all others in searches
}

// Projection marks the type as audit.Projection; dbstore applies it.
func (PutForeign) Projection() {}

// NewPutForeign returns the projection that stores certificates of an issuer, given as the SHA-256 of its SPKI.
func NewPutForeign(issuer [32]byte, certificates ...ForeignCertificate) (PutForeign, error) {
	put := PutForeign{Issuer: issuer, Certificates: certificates}
	for _, c := range certificates {
		row, err := c.inventoryRow(issuer)
		if err != nil {
			return PutForeign{}, err
		}
		put.Rows = append(put.Rows, row)
	}
	return put, nil
}

// inventoryRow makes the row of a certificate that another CA issued.
func (c *ForeignCertificate) inventoryRow(issuer [32]byte) (InventoryRow, error) {
	s := StoredCertificate{PutCertificate: PutCertificate{Issuer: issuer, Serial: c.Serial, NotAfter: c.NotAfter, DER: c.DER}}
	if c.DER == nil {
		return InventoryRow{Issuer: issuer, Serial: c.Serial, NotAfter: c.NotAfter, Due: c.NotAfter}, nil
	}
	s.readDER()
	row, err := inventoryRow(&s)
	row.SPKI = s.SPKI[:]
	return row, err
}

// readDER completes a certificate that another CA issued.
func (s *StoredCertificate) readDER() {
	if c, err := certfile.Parse(s.DER); err == nil {
		s.NotBefore, s.Names, s.SPKI = c.NotBefore, san.Of(c), KeyOf(c)
	}
}

// CarryRevocation commits with the OpRevoke entry of a serial that a predecessor issued. NotAfter is the expiry of its
// certificate. For one that the predecessor revoked only the serial is known, so it stays on the CRLs until its issuer's
// certificate expires. audit.ErrExists if it is already revoked, but keyCompromise replaces another reason.
type CarryRevocation struct {
	Issuer   [32]byte // SHA-256 of the issuer's SPKI
	Serial   []byte
	Shard    uint64 // that its certificate's distribution point names
	Reason   Reason
	At       time.Time
	NotAfter time.Time
	Foreign  bool // another CA issued it: a serial that was assigned here is audit.ErrConflict
}

// Projection marks the type as audit.Projection; dbstore applies it.
func (CarryRevocation) Projection() {}

// ForeignSource is what revocations of certificates without an entry have in common.
type ForeignSource struct {
	Issuer            [32]byte // SHA-256 of its SPKI
	Evidence          [32]byte // SHA-256 of what shows that the issuer's key signed them, or that they are revoked
	Requester, Client string

	shard uint64 // whose CRL their certificates name
	here  bool   // their serials may have been assigned here: the issuer's own signature shows whose they are
}

// Encode returns the entry of a certificate's revocation, and the rows that commit with it. It records nothing.
func (by ForeignSource) Encode(c ForeignCertificate) (audit.Entry, []audit.Projection) {
	var f audit.Fields
	f.Hash(audit.TagIssuer, by.Issuer)
	f.Bytes(audit.TagSerial, c.Serial)
	f.Text(audit.TagReason, c.Revoked.Reason.String())
	f.Uint64(audit.TagRevokedAt, uint64(c.Revoked.At.Unix()))
	f.Uint64(audit.TagNotAfter, uint64(c.NotAfter.Unix()))
	f.Hash(audit.TagForeign, by.Evidence)
	f.Text(audit.TagRequester, by.Requester)
	f.Shard(by.shard)
	rows := []audit.Projection{CarryRevocation{
		Issuer:   by.Issuer,
		Serial:   c.Serial,
		Shard:    by.shard,
		Reason:   c.Revoked.Reason,
		At:       c.Revoked.At,
		NotAfter: c.NotAfter,
		Foreign:  !by.here,
	}}
	if cert, err := certfile.Parse(c.DER); err == nil && c.Revoked.Reason == KeyCompromise && !cert.IsCA {
		f.Hash(audit.TagBlocked, KeyOf(cert))
		rows = append(rows, BlockKey{SPKI: KeyOf(cert), Reason: c.Revoked.Reason.String(), At: c.Revoked.At})
	}
	e := audit.Event(audit.OpRevoke, f)
	e.Private = []audit.Private{{Tag: audit.TagAddress, Value: by.Client}}
	return e, rows
}

// storeRevoked stores a certificate that has no entry here, and records its revocation.
func (rev *Revoker) storeRevoked(ctx context.Context, by ForeignSource, c ForeignCertificate) error {
	put, err := NewPutForeign(by.Issuer, c)
	if err != nil {
		return err
	}
	e, rows := by.Encode(c)
	_, err = rev.cfg.Ledger.Append(ctx, e, append([]audit.Projection{put}, rows...)...)
	if err != nil && !errors.Is(err, audit.ErrExists) {
		return fmt.Errorf("recording the revocation of %x: %w", c.Serial, err)
	}
	return err
}

// revokeUnrecorded revokes a certificate that an issuer's key signed but this ledger has no entry for, either before the
// issuer was adopted, or in a period that was lost with a database. The certificate itself is the proof, and is stored, so
// that it is found by its serial from now on.
func (rev *Revoker) revokeUnrecorded(ctx context.Context, r revocation, cert *x509.Certificate) error {
	c := ForeignCertificate{
		Serial:   r.serial,
		NotAfter: cert.NotAfter,
		DER:      cert.Raw,
		Revoked:  &Revocation{Reason: r.reason, At: wholeSecond(rev.cfg.Now())},
	}
	return rev.storeRevoked(ctx, ForeignSource{
		Issuer:    r.is.SPKI(),
		Evidence:  sha256.Sum256(cert.Raw),
		Requester: r.requester,
		Client:    r.client,
		shard:     r.shard,
		here:      true,
	}, c)
}
