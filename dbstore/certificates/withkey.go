package certificates

import (
	"context"
	"slices"
	"time"

	"chancery/ca"
)

// CertificatesWithKey implements [ca.KeyRows].
func (s *Reader) CertificatesWithKey(
	ctx context.Context, spki [32]byte, at time.Time, after int64, limit int,
) ([]ca.StoredCertificate, error) {
	validOrHeld := func(c *ca.StoredCertificate) bool { return c.Revoked == nil || c.Revoked.Reason == ca.CertificateHold }
	return s.certificatesWithKeys(ctx, [][32]byte{spki}, at, after, limit, validOrHeld)
}

// AllCertificatesWithKeys implements [ca.KeyRows].
func (s *Reader) AllCertificatesWithKeys(ctx context.Context, keys [][32]byte, after int64, limit int) ([]ca.StoredCertificate, error) {
	return s.certificatesWithKeys(ctx, keys, time.Time{}, after, limit, anyCertificate)
}

func (s *Reader) certificatesWithKeys(
	ctx context.Context, keys [][32]byte, at time.Time, after int64, limit int, counts func(*ca.StoredCertificate) bool,
) (out []ca.StoredCertificate, err error) {
	var hashes []any
	for _, key := range keys {
		hashes = append(hashes, key[:])
	}
	hashes = padded(hashes)
	among := marks(len(hashes))
	args := func(after int64, size int) []any { return slices.Concat(hashes, []any{at.Unix(), after, size}) }

	// What is found here may be revoked for its key, so the key is taken from the certificate, and not from the index that led to it.
	if after < 0 {
		wanted := func(c *ca.StoredCertificate) bool {
			parsed := parseOrNil(c.DER)
			return parsed != nil && slices.Contains(keys, ca.KeyOf(parsed)) && counts(c)
		}
		out, err = firstOf(limit, after, wanted, func(after int64, size int) (page, error) {
			ofKeys := "i.done < 0 AND i.spki_hash IN " + among + " AND f.not_after >= ? AND i.done + 0 > ? ORDER BY i.done + 0 LIMIT ?"
			return s.readForeignPage(ctx, ofKeys, args(after, size)...)
		})
		if err != nil {
			return nil, err
		}
	}

	// "+ 0" keeps the databases from walking all certificates in the order of done.
	wanted := func(c *ca.StoredCertificate) bool { return slices.Contains(keys, c.SPKI) && counts(c) }
	here, err := firstOf(limit-len(out), max(0, after), wanted, func(after int64, size int) (page, error) {
		ofKeys := "c.spki_hash IN " + among + " AND c.not_after >= ? AND c.done + 0 > ? ORDER BY c.done + 0 LIMIT ?"
		return s.readPage(ctx, ofKeys, args(after, size)...)
	})
	return append(out, here...), err
}
