package verify

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"time"

	"chancery/audit"
	"chancery/internal/certfile"
)

// crlRows checks the CRLs against the entries that record them, and against the revocations.
func (r *rows) crlRows(ctx context.Context, src Source) error {
	var rows []CRLRow
	if err := src.Revocations.CRLRows(ctx, func(row CRLRow) error { rows = append(rows, row); return nil }); err != nil {
		return err
	}

	there := map[crlKey]bool{}
	for _, row := range rows {
		k := row.key()
		there[k] = true
		last, begun := r.scopes[k]
		if !begun {
			last.ThisUpdate = r.numbers[k.issuer].ThisUpdate
		}

		if !last.ThisUpdate.IsZero() && !row.Begun.Equal(last.ThisUpdate) {
			return violate(0, "%s is at %s, the entries are at %s",
				k, row.Begun.UTC().Format(time.RFC3339), last.ThisUpdate.UTC().Format(time.RFC3339))
		}

		if recorded, done := r.crls[k]; done {
			if err := r.storedCRL(ctx, src, row, recorded); err != nil {
				return err
			}
		}
	}

	for k := range r.scopes {
		if !there[k] && !k.delta { // delta CRLs may be discontinued
			return violate(r.crls[k].leaf, "%s is not in the database", k)
		}
	}

	return nil
}

func (r *rows) storedCRL(ctx context.Context, src Source, row CRLRow, recorded recordedCRL) error {
	k := row.key()
	der, err := src.Revocations.CRLBytes(ctx, k.issuer, k.shard, k.delta)
	if err != nil {
		return err
	}
	if sha256.Sum256(der) != recorded.hash || row.Covers != recorded.covers {
		return violate(recorded.leaf, "%s in the database is not the one that was recorded", k)
	}

	l, err := certfile.ParseCRL(der)
	if err != nil {
		return violate(recorded.leaf, "%s cannot be read: %v", k, err)
	}
	lacks, _, err := r.compareCRL(ctx, src, k, l, recorded)
	if err == nil && lacks != nil {
		return violate(lacks.Index, "%s %s", k, lacks.What)
	}

	return err
}

// compareCRL checks a CRL against the revocations of its shard. Every one that has not expired and is below the size that the
// CRL covers is on it; of a delta CRL, from its base on. An entry that is no longer revoked was a hold that ended later.
// Those that came later are missing. The message omits its grammatical subject.
func (r *rows) compareCRL(
	ctx context.Context, src Source, k crlKey, l *x509.RevocationList, c recordedCRL,
) (wrong *audit.Violation, missing []RevocationRow, err error) {
	if shard, named := audit.ShardOfCRL(l); named && shard != k.shard || !named && r.sharded[k.issuer] {
		return violate(c.leaf, "does not say which certificates it is for"), nil, nil
	}

	listed := make(map[string]bool, len(l.RevokedCertificateEntries))
	for _, e := range l.RevokedCertificateEntries {
		listed[string(e.SerialNumber.Bytes())] = e.ReasonCode != removeFromCRL
	}

	err = src.Revocations.ShardRevocations(ctx, k.issuer, k.shard, func(row RevocationRow) error {
		on := listed[string(row.Serial)]
		delete(listed, string(row.Serial))
		expires := row.Expires
		if expires.IsZero() {
			expires = row.NotAfter
		}

		switch {
		case on || expires.Before(l.ThisUpdate) || row.Leaf < c.from:
		case row.Leaf >= c.covers:
			missing = append(missing, row)
		case wrong == nil:
			wrong = violate(c.leaf, "covers entry %d and does not list %x", row.Leaf, row.Serial)
		}

		return nil
	})

	for serial, revoked := range listed {
		if err != nil || wrong != nil {
			break
		}

		released, lerr := src.Revocations.ReleaseRow(ctx, k.issuer, []byte(serial))
		switch {
		case lerr != nil && !errors.Is(lerr, audit.ErrNotFound):
			err = lerr
		case lerr != nil, revoked && released.Leaf < c.covers:
			wrong = violate(c.leaf, "lists %x, which is not revoked", serial)
		}
	}

	return wrong, missing, err
}

// removeFromCRL is the reason code that ends a hold on a delta CRL (RFC 5280 §5.3.1).
const removeFromCRL = 8
