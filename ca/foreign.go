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
	DER      []byte      // nil if only the other fields are known
	Revoked  *Revocation // nil if it is not revoked
}

// PutForeign stores certificates that another CA issued. It commits with the entry of their import, or of a revocation.
type PutForeign struct {
	Issuer       [32]byte // SHA-256 of the issuer's SPKI
	Certificates []ForeignCertificate
	Rows         []InventoryRow // one for each certificate; they have no Done, and searches list them last
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutForeign) RowChange() {}

// NewPutForeign returns the row change that stores certificates of an issuer, given as the SHA-256 of its SPKI.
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
	s := StoredCertificate{Issuer: issuer, Serial: c.Serial, NotAfter: c.NotAfter, DER: c.DER}
	if c.DER == nil {
		return InventoryRow{Issuer: issuer, Serial: c.Serial, NotAfter: c.NotAfter, Due: c.NotAfter}, nil
	}
	s.readDER()
	row, err := inventoryRow(&s)
	row.SPKI = s.SPKI[:]
	return row, err
}

// readDER fills in, from the DER, the fields that are not stored for a certificate of another CA. If that cannot be parsed, they
// stay empty.
func (s *StoredCertificate) readDER() {
	if c, err := certfile.Parse(s.DER); err == nil {
		s.NotBefore = c.NotBefore
		s.Names = san.Of(c)
		s.SPKI = KeyOf(c)
	}
}

// CarryRevocation commits with the OpRevoke entry of a serial whose issuance this audit log does not record. It fails with
// [ErrAlreadyRevoked] as [RevokeSerial] does.
//
// NotAfter is the expiry of the certificate. If only the serial is known, it is the expiry of the issuer's certificate, so that the
// revocation cannot leave the CRLs too early.
type CarryRevocation struct {
	Issuer   [32]byte // SHA-256 of the issuer's SPKI
	Serial   []byte
	Shard    uint64 // the shard that the certificate's distribution point names
	Reason   Reason
	At       time.Time
	NotAfter time.Time
	Foreign  bool // another CA issued it, so it fails with audit.ErrConflict if the serial was assigned here

	Since       time.Time `json:",omitzero"` // as in [RevokeSerial]
	ListedUntil time.Time `json:",omitzero"`

	DER []byte `json:"-"` // the certificate, if it is at hand: its revocation can end a service account with the same key
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (CarryRevocation) RowChange() {}
