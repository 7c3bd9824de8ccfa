package certificates

import (
	"bytes"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// archived reads the certificates that have left the database.
type archived struct{ db *dbstore.DB }

// asStored returns an archived certificate as if the database still had it.
func asStored(a archive.Certificate) (ca.StoredCertificate, error) {
	c, err := certfile.Parse(a.DER)
	if err != nil {
		return ca.StoredCertificate{}, errors.Join(audit.ErrTampered, err)
	}
	spki := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	row := certificateRow{
		Issuer: a.Issuer[:], Serial: c.SerialNumber.Bytes(), Done: int64(a.Done), Intent: int64(a.Intent), Profile: a.Profile,
		Requester: a.Requester, Names: strings.Join(a.Names, ","), NotBefore: c.NotBefore.Unix(), NotAfter: c.NotAfter.Unix(),
		SpkiHash: spki[:], Der: a.DER, Shard: int64(audit.ShardOf(c)),
	}
	stored := row.stored()
	stored.Archived = true
	return stored, nil
}

// TraceOf returns the number by which something that has left is remembered.
func TraceOf(parts ...[]byte) int64 {
	sum := sha256.Sum256(slices.Concat(parts...))
	return int64(binary.BigEndian.Uint64(sum[:]))
}

// KeyTrace is the archive segment in the trace of a key.
const KeyTrace = -1

// KeyCertified reports whether a certificate that has left had a key.
func (r archived) KeyCertified(ctx context.Context, spki [32]byte) (bool, error) {
	if !r.db.HasArchive() {
		return false, nil
	}
	found, err := r.db.Numbers(ctx, "SELECT 1 FROM archive_trace WHERE hash = ? AND begins = ?", TraceOf(spki[:]), KeyTrace)
	return len(found) > 0, err
}

// decoding lets one lookup at a time decode the certificates of an archive segment: anyone who knows a serial can ask for a lookup.
var decoding = make(chan struct{}, 1)

// Certificate returns a certificate that has left the database, and its archive segment. Errors: audit.ErrNotFound.
func (r archived) Certificate(ctx context.Context, issuer [32]byte, serial []byte) (archive.Certificate, archive.Record, error) {
	const withTrace = "WHERE s.begins IN (SELECT begins FROM archive_trace WHERE hash = ?)"
	traced, err := r.db.Segments().Matching(ctx, withTrace, TraceOf(issuer[:], serial))
	if err != nil {
		return archive.Certificate{}, archive.Record{}, err
	}

	if len(traced) > 0 {
		select {
		case decoding <- struct{}{}:
			defer func() { <-decoding }()
		case <-ctx.Done():
			return archive.Certificate{}, archive.Record{}, ctx.Err()
		}
	}

	text := hex.EncodeToString(serial)
	for _, s := range traced {
		certs, err := r.db.Archive().Certificates(ctx, s.Record)
		if err != nil {
			return archive.Certificate{}, archive.Record{}, err
		}

		for _, c := range certs {
			if c.Issuer == issuer && c.Serial == text {
				c.DER = bytes.Clone(c.DER)
				return c, s.Record, nil
			}
		}
	}

	return archive.Certificate{}, archive.Record{}, audit.ErrNotFound
}

// expiredCertificate is Certificate for a certificate that may have left the database. The archive has copies of valid certificates too, to
// which a forged trace can lead. Such a copy would be accepted as a credential, and could not be revoked.
func (r archived) expiredCertificate(ctx context.Context, issuer [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	left, _, err := r.Certificate(ctx, issuer, serial)
	if err != nil {
		return nil, err
	}
	c, err := asStored(left)
	if err != nil {
		return nil, err
	}
	if c.NotAfter.Before(time.Now()) {
		return &c, nil
	}

	// The certificate may have left the database while the clock ran ahead.
	newest, err := r.db.Segments().Newest(ctx)
	if err != nil {
		return nil, err
	}
	if c.NotAfter.After(newest.Horizon) {
		return nil, audit.ErrNotFound
	}
	return &c, nil
}

// ForArchive returns the certificates whose done entry is in from..to-1. It fails for a forged row, because the copy is for good.
func (s *Reader) ForArchive(ctx context.Context, from, to int64) (out []archive.Certificate, err error) {
	key := s.db.RowKey()
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var r certificateRow
		if err := rows.Scan(r.fields()...); err != nil {
			return err
		}
		if !r.authentic(key) {
			return fmt.Errorf("the certificate of entry %d: %w", r.Done, s.db.Forged(certificateTable.Name))
		}

		parsed, err := certfile.Parse(r.Der)
		if err != nil {
			return fmt.Errorf("%w: the certificate of entry %d: %w", audit.ErrTampered, r.Done, err)
		}
		if !column.NamesAgree(r.Names, parsed) { // no entry records this column
			return fmt.Errorf("%w: the certificate of entry %d is listed under other names", audit.ErrTampered, r.Done)
		}

		out = append(out, archive.Certificate{
			Done: uint64(r.Done), Intent: uint64(r.Intent), Issuer: column.Hash32(r.Issuer), Serial: hex.EncodeToString(r.Serial),
			Profile: r.Profile, Requester: r.Requester, Names: strings.FieldsFunc(r.Names, func(r rune) bool { return r == ',' }),
			DER: r.Der,
		})
		return nil
	}, selectCertificates(key, "c.done >= ? AND c.done < ? ORDER BY c.done"), from, to)
	return out, err
}

// CertificatesAfter returns the first archived certificates whose done entry is above after, at most limit.
func (r archived) CertificatesAfter(ctx context.Context, after uint64, limit int) (out []archive.Certificate, err error) {
	for next := after + 1; len(out) < limit; {
		s, err := r.db.Segments().SegmentAt(ctx, next)
		if errors.Is(err, audit.ErrNotFound) {
			break
		}
		if err != nil {
			return nil, err
		}

		certs, err := r.db.Archive().Certificates(ctx, s.Record)
		if err != nil {
			return nil, err
		}
		out = append(out, slices.DeleteFunc(certs, func(c archive.Certificate) bool { return c.Done <= after })...)
		next = s.To
	}

	return out[:min(limit, len(out))], nil
}

// Evidence returns the evidence of a certificate that has left the database. Errors: audit.ErrNotFound.
func (r archived) Evidence(ctx context.Context, issuer [32]byte, serial []byte) ([]byte, error) {
	// Every certificate has its serial until it leaves, even a certificate that never had evidence.
	c, s, err := r.Certificate(ctx, issuer, serial)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, ca.ErrEvidenceGone
	}
	if err != nil {
		return nil, err
	}
	all, err := r.db.Archive().Evidence(ctx, s)
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(all, func(e archive.Indexed) bool { return e.Index == c.Intent })
	if i < 0 {
		return nil, audit.ErrNotFound
	}

	return bytes.Clone(all[i].Value), nil
}

// whyMissing returns why a certificate that has no row cannot be revoked: a refusal if it has left, or else audit.ErrNotFound.
func whyMissing(t *dbstore.Tx, issuer [32]byte, serial []byte) error {
	var one int
	if err := t.Row([]any{&one}, "SELECT 1 FROM archive_trace WHERE hash = ? LIMIT 1", TraceOf(issuer[:], serial)); err != nil {
		return err
	}
	refused := refusal.New(refusal.Invalid, "serial", "certificate %x has expired and is in the archive; no CRL would list it", serial)
	return fmt.Errorf("%w: %w", ca.ErrArchived, refused)
}
