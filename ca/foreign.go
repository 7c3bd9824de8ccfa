package ca

import (
	"time"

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
