package ca

import (
	"bytes"
	"context"
	"errors"
	"fmt"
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

// Certificate finds a certificate of any issuer by its serial in any notation, including one that the issuer signed before it
// was adopted. If the same digits are the serial of one certificate as a hexadecimal number and of another as a decimal one,
// it refuses with BadSerial instead of guessing. A serial with the prefix 0x is never decimal.
func (inv *Inventory) Certificate(ctx context.Context, text string) (*Certificate, error) {
	n, err := ReadSerial(text)
	if err != nil {
		return nil, err
	}
	found, err := inv.withSerial(ctx, n.Octets)
	if err != nil {
		return nil, err
	}

	if n.Decimal != nil {
		other, err := inv.withSerial(ctx, n.Decimal)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 && len(other) > 0 {
			return nil, refusal.New(refusal.BadSerial, "serial",
				"two certificates match: one has the hexadecimal serial %[1]x, one the decimal serial %[3]s, which is hexadecimal %[2]x; "+
					"write 0x%[1]x or 0x%[2]x", n.Octets, n.Decimal, refusal.Clip(serial.Clean(text)))
		}
		found = append(found, other...)
	}

	if len(found) == 0 {
		return nil, inv.Missing(text)
	}

	c := inv.registry.Describe(found[0])
	for _, other := range found[1:] {
		if o := inv.registry.Describe(other); !bytes.Equal(o.DER, c.DER) || o.Issuer != c.Issuer {
			c.Namesakes = append(c.Namesakes, o.Issuer)
		}
	}

	return c, nil
}

// withSerial finds the certificates that have a serial: at most one per issuer.
func (inv *Inventory) withSerial(ctx context.Context, octets []byte) (out []*StoredCertificate, err error) {
	all := inv.registry.All()
	here := map[*Issuer]bool{}
	for _, i := range all {
		s, err := inv.cfg.Storage.Certificates.Certificate(ctx, i.spki, octets)
		if errors.Is(err, audit.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		out, here[i] = append(out, s), true
	}

	none := len(out) == 0
	for _, i := range all {
		if here[i] || !none && i.adoption == nil {
			continue
		}

		s, err := inv.cfg.Storage.Certificates.Foreign(ctx, i.spki, octets)
		if errors.Is(err, audit.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		out = append(out, s)
	}

	return out, nil
}

// HexSerial returns the serial in a notation that cannot be mistaken for decimal.
func (c *Certificate) HexSerial() string {
	n, err := serial.Parse("0x" + c.Serial)
	if err != nil { // it has none
		return c.Serial
	}
	return n.Exact()
}

// Unique refuses a certificate that was found by its serial alone although another issuer has used the same one: other CAs
// often used sequential serials.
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

// CertificateByDER finds a certificate by its exact bytes: one that this CA issued, or that an issuer's key signed without an
// entry here, as before a restore.
func (inv *Inventory) CertificateByDER(ctx context.Context, der []byte) (*Certificate, error) {
	none := refusal.New(refusal.NotFound, "certificate", "this CA did not issue that certificate")
	c, err := certfile.Parse(der)
	if err != nil || c.SerialNumber.Sign() <= 0 {
		return nil, none
	}

	octets := c.SerialNumber.Bytes()
	for _, i := range inv.registry.All() {
		s, err := inv.cfg.Storage.Certificates.Certificate(ctx, i.spki, octets)
		switch {
		case errors.Is(err, audit.ErrNotFound):
		case err != nil:
			return nil, err
		case bytes.Equal(s.DER, der):
			return inv.registry.Describe(s), nil
		case bytes.Equal(c.RawIssuer, i.cert.RawSubject): // its serial belongs to a different certificate
			return nil, none
		}
	}

	is := inv.registry.IssuerOfUnrecorded(c)
	if is == nil {
		return nil, none
	}

	found := &Certificate{
		Serial:      fmt.Sprintf("%x", octets),
		Issuer:      is.name,
		DER:         der,
		NotBefore:   c.NotBefore,
		NotAfter:    c.NotAfter,
		Names:       san.Of(c),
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
