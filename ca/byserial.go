package ca

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/internal/serial"
)

// ReadSerial reads a serial in any notation. Invalid input is refused with the reason, as a [*refusal.Error].
func ReadSerial(text string) (serial.Number, error) {
	n, err := serial.Parse(text)
	if err != nil {
		return n, refusal.New(refusal.NotFound, "serial", "%s", err)
	}
	return n, nil
}

// ParseSerial reads the serial of a [Certificate], which is in hex.
func ParseSerial(s string) ([]byte, error) {
	n, err := ReadSerial(s)
	return n.Octets, err
}

// Certificate finds a certificate of any issuer by its serial in any notation, including a certificate that the issuer signed before it was
// adopted. If the same digits are the serial of one certificate as a hexadecimal number and of another as a decimal number, it refuses with
// BadSerial instead of guessing. A serial with the prefix 0x is never decimal.
func (inv *Inventory) Certificate(ctx context.Context, text string) (*Certificate, error) {
	n, err := ReadSerial(text)
	if err != nil {
		return nil, err
	}
	found, err := inv.findBySerial(ctx, n.Octets)
	if err != nil {
		return nil, err
	}

	// Digits alone can also be a decimal number, as cfssl and step-ca print it. A guess could revoke the wrong certificate.
	if n.Decimal != nil {
		other, err := inv.findBySerial(ctx, n.Decimal)
		if err != nil {
			return nil, err
		}

		// Here too, an import does not get in the way of a certificate that was issued here.
		found, other = unlessHiddenBy(other, found), unlessHiddenBy(found, other)
		if len(found) > 0 && len(other) > 0 {
			return nil, refusal.New(refusal.BadSerial, "serial",
				"two certificates match: one has the hexadecimal serial %[1]x, one the decimal serial %[3]s, which is hexadecimal %[2]x; "+
					"write 0x%[1]x or 0x%[2]x", n.Octets, n.Decimal, refusal.Clip(serial.Clean(text)))
		}
		found = append(found, other...)
	}

	if len(found) == 0 {
		return nil, inv.explainMissing(ctx, text, n.Octets)
	}

	var all []*Certificate
	for _, stored := range found {
		all = append(all, inv.registry.Describe(stored))
	}
	return withNamesakes(all), nil
}

// unlessHiddenBy returns the result of one [Inventory.findBySerial], or nothing if it was imported and another result was issued here.
func unlessHiddenBy(other, found []*StoredCertificate) []*StoredCertificate {
	issuedHere := func(s *StoredCertificate) bool { return s.Done != 0 }
	if slices.ContainsFunc(other, issuedHere) && !slices.ContainsFunc(found, issuedHere) {
		return nil
	}
	return found
}

// explainMissing returns the error for a serial without a certificate, which a recovery or audit revoke-missing may have revoked.
func (inv *Inventory) explainMissing(ctx context.Context, text string, octets []byte) error {
	for _, i := range inv.registry.All() {
		unrevoked, err := inv.cfg.Storage.Keys.Unrevoked(ctx, i.spki, octets)
		if err != nil {
			return fmt.Errorf("looking up the revocation of %x: %w", octets, err)
		}
		if !unrevoked {
			return refusal.New(refusal.NotFound, "serial",
				"the serial %x of issuer %s is revoked; its certificate is not stored here", octets, i.name)
		}
	}
	return inv.Missing(text)
}

// SerialRevoked reports whether the issuer with a key identifier has revoked a serial. A recovery does that for certificates that it
// cannot restore.
func (inv *Inventory) SerialRevoked(ctx context.Context, keyID, octets []byte) (bool, error) {
	for _, i := range inv.registry.All() {
		if bytes.Equal(i.cert.SubjectKeyId, keyID) {
			unrevoked, err := inv.cfg.Storage.Keys.Unrevoked(ctx, i.spki, octets)
			if err != nil {
				return false, err
			}
			return !unrevoked, nil
		}
	}
	return false, nil
}

// findBySerial finds the certificates that have a serial. There is at most one for each issuer.
//
// A certificate that was issued here hides all imported ones. Our serials are random, so only somebody who has seen one can import it
// again, and must not get in the way of its revocation.
func (inv *Inventory) findBySerial(ctx context.Context, octets []byte) (out []*StoredCertificate, err error) {
	rows := inv.cfg.Storage.Certificates
	for _, find := range []func(context.Context, [32]byte, []byte) (*StoredCertificate, error){rows.Certificate, rows.Foreign} {
		for _, i := range inv.registry.All() {
			s, err := find(ctx, i.spki, octets)
			if errors.Is(err, audit.ErrNotFound) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("looking up certificate %x: %w", octets, err)
			}
			out = append(out, s)
		}

		if len(out) > 0 {
			break
		}
	}

	return out, nil
}

// Among returns the first of a certificate and its namesakes that a caller may see, with only such namesakes, or nil. So what is imported
// under one issuer makes no difference to a caller who is limited to another.
func (c *Certificate) Among(visible func(*Certificate) bool) *Certificate {
	if len(c.sameSerial) == 0 && visible(c) {
		return c
	}
	return withNamesakes(slices.DeleteFunc(slices.Clone(c.sameSerial), func(one *Certificate) bool { return !visible(one) }))
}

// withNamesakes returns the first of the certificates that have a serial, with the others as its namesakes, or nil if there is none.
func withNamesakes(all []*Certificate) *Certificate {
	if len(all) == 0 {
		return nil
	}

	first := *all[0]
	first.sameSerial = all
	for _, other := range all[1:] {
		if !bytes.Equal(other.DER, first.DER) || other.Issuer != first.Issuer {
			first.Namesakes = append(first.Namesakes, other.Issuer)
		}
	}
	return &first
}

// HexSerial returns the serial in a notation that cannot be mistaken for decimal.
func (c *Certificate) HexSerial() string {
	n, err := serial.Parse("0x" + c.Serial)
	if err != nil {
		return c.Serial
	}
	return n.Exact()
}

// Unique returns a refusal if c was found by its serial alone, and another issuer has used the same serial. That happens with
// adopted issuers, because other CAs often numbered their certificates in sequence.
func (c *Certificate) Unique() error {
	if len(c.Namesakes) == 0 {
		return nil
	}
	return refusal.New(refusal.BadSerial, "serial",
		"the issuers %s and %s each have a certificate %s; revoke it by sending the certificate itself (chancery cert revoke FILE.pem)",
		c.Issuer, strings.Join(c.Namesakes, ", "), c.Serial)
}

// Missing returns the error that [Inventory.Certificate] gives for a serial that no certificate has.
func (inv *Inventory) Missing(text string) error {
	n, err := ReadSerial(text)
	if err != nil {
		return err
	}
	return refusal.New(refusal.NotFound, "serial",
		"no certificate here has the serial %s; if this CA issued it before its database was rolled back or restored, "+
			"revoke it by sending the certificate itself (chancery cert revoke FILE.pem)", n)
}

// CertificateByDER finds a certificate by its exact bytes: a certificate that this CA issued, or that an issuer's key signed without an
// entry here, as before a restore.
func (inv *Inventory) CertificateByDER(ctx context.Context, der []byte) (*Certificate, error) {
	notOurs := refusal.New(refusal.NotFound, "certificate", "this CA did not issue that certificate")
	c, err := certfile.Parse(der)
	if err != nil {
		return nil, notOurs
	}

	// Bytes drops the sign, so a negative serial would be mistaken for the positive one.
	if c.SerialNumber.Sign() <= 0 {
		return nil, notOurs
	}
	octets := c.SerialNumber.Bytes()

	// A certificate that equals a stored one byte for byte needs no check of its signature.
	for _, i := range inv.registry.All() {
		s, err := inv.cfg.Storage.Certificates.Certificate(ctx, i.spki, octets)
		switch {
		case errors.Is(err, audit.ErrNotFound):
		case err != nil:
			return nil, fmt.Errorf("looking up certificate %x: %w", octets, err)
		case bytes.Equal(s.DER, der):
			return inv.registry.Describe(s), nil
		case bytes.Equal(c.RawIssuer, i.cert.RawSubject):
			// The certificate claims this issuer, which gave that serial to a different certificate.
			return nil, notOurs
		}
	}

	// Without a row, only the signature can show that it is ours.
	is := inv.registry.IssuerOfUnrecorded(c)
	if c.IsCA {
		if is, err = inv.issuerThatRevoked(ctx, c); err != nil {
			return nil, err
		}
	}
	if is == nil {
		return nil, notOurs
	}

	found := &Certificate{
		Serial:      fmt.Sprintf("%x", octets),
		Issuer:      is.name,
		DER:         der,
		NotBefore:   c.NotBefore,
		NotAfter:    c.NotAfter,
		Names:       san.Of(c),
		Key:         KeyOf(c),
		Predecessor: true,
		Adopted:     is.adoption != nil,
		Unrecorded:  inv.cfg.Predecessor == "" && is.adoption == nil,
	}

	state, err := inv.cfg.Storage.Certificates.SerialState(ctx, is.spki, octets)
	if err != nil {
		return nil, fmt.Errorf("checking whether certificate %x is revoked: %w", octets, err)
	}
	found.Revoked = state.Revoked
	return found, nil
}

// issuerThatRevoked returns the issuer that has signed and revoked a certificate, or nil. The certificate of a CA is found in this way
// without its row, or deleting that would reopen the paths through a revoked cross-certificate.
func (inv *Inventory) issuerThatRevoked(ctx context.Context, c *x509.Certificate) (*Issuer, error) {
	for _, i := range inv.registry.All() {
		if !bytes.Equal(c.RawIssuer, i.cert.RawSubject) {
			continue
		}

		unrevoked, err := inv.cfg.Storage.Keys.Unrevoked(ctx, i.spki, c.SerialNumber.Bytes())
		if err != nil {
			return nil, fmt.Errorf("checking whether certificate %x is revoked: %w", c.SerialNumber, err)
		}
		if !unrevoked && inv.registry.IssuerOf(c) == i {
			return i, nil
		}
	}

	return nil, nil
}
