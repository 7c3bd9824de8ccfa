package integrity

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"time"

	"chancery/audit"
	"chancery/internal/certfile"
	"chancery/internal/crlentry"
)

// checkCRLRows checks the stored CRLs against the entries that record them, and against the revocations.
func (r *rows) checkCRLRows(ctx context.Context, src Source) error {
	var rows []CRLRow
	if err := src.Revocations.CRLRows(ctx, func(row CRLRow) error { rows = append(rows, row); return nil }); err != nil {
		return err
	}

	there := map[crlKey]bool{}
	for _, row := range rows {
		k := row.key()
		there[k] = true
		last, begun := r.intended[k]
		if !begun {
			last.ThisUpdate = r.numbers[k.issuer].ThisUpdate
		}

		if !last.ThisUpdate.IsZero() && !row.Begun.Equal(last.ThisUpdate) {
			return violate(0, "%s is at %s, the entries are at %s",
				k, row.Begun.UTC().Format(time.RFC3339), last.ThisUpdate.UTC().Format(time.RFC3339))
		}

		if recorded, done := r.crls[k]; done {
			if err := r.checkStoredCRL(ctx, src, row, recorded); err != nil {
				return err
			}
		}
	}

	for k := range r.intended {
		if !there[k] && !k.delta { // delta CRLs may be discontinued
			return violate(r.crls[k].leaf, "%s is not in the database", k)
		}
	}

	return nil
}

// checkStoredCRL checks that a stored CRL is the CRL that its done entry records, and that it lists what it must.
func (r *rows) checkStoredCRL(ctx context.Context, src Source, row CRLRow, recorded recordedCRL) error {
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

// compareCRL checks a CRL against the stored revocations of its shard. wrong is the first contradiction; its text has no subject, because
// the caller puts the CRL's name before it. missing are the revocations that came after the part of the audit log that the CRL covers,
// which only the next CRL must list.
func (r *rows) compareCRL(
	ctx context.Context, src Source, k crlKey, l *x509.RevocationList, c recordedCRL,
) (wrong *audit.Violation, missing []RevocationRow, err error) {
	// Without its scope, the CRL of one shard would pass for the CRL of all the issuer's certificates.
	shard, named := audit.ShardOfCRL(l)
	wrongScope := named && shard != k.shard
	lacksScope := !named && k.shard != 0
	if wrongScope || lacksScope {
		return violate(c.leaf, "does not say which certificates it is for"), nil, nil
	}

	listed := make(map[string]bool, len(l.RevokedCertificateEntries))
	dated := map[string]x509.RevocationListEntry{}
	for _, e := range l.RevokedCertificateEntries {
		listed[string(e.SerialNumber.Bytes())] = e.ReasonCode != removeFromCRL
		if !crlentry.InvalidityDate(e.Extensions).IsZero() {
			dated[string(e.SerialNumber.Bytes())] = e
		}
	}

	// Every revocation that the CRL covers must be on it, unless its time on CRLs is over or a delta CRL's base has it.
	err = src.Revocations.ShardRevocations(ctx, k.issuer, k.shard, func(row RevocationRow) error {
		// Earlier versions limited the CRL of shard 0 to its own certificates, and it said so.
		if named && shard == 0 && row.Shard != 0 {
			return nil
		}

		onCRL := listed[string(row.Serial)]
		delete(listed, string(row.Serial))
		expires := row.Expires
		if expires.IsZero() {
			expires = row.NotAfter
		}
		if row.ListedUntil.After(expires) {
			expires = row.ListedUntil
		}

		entry, isDated := dated[string(row.Serial)]
		switch {
		case onCRL && !showsCompromise(entry, isDated, row):
			if row.Leaf >= c.covers {
				missing = append(missing, row)
			} else if wrong == nil {
				wrong = violate(c.leaf, "covers entry %d and has another date for the compromise of %x", row.Leaf, row.Serial)
			}
		case onCRL, expires.Before(l.ThisUpdate), row.Leaf < c.from:
		case row.Leaf >= c.covers:
			missing = append(missing, row)
		case wrong == nil:
			wrong = violate(c.leaf, "covers entry %d and does not list %x", row.Leaf, row.Serial)
		}

		return nil
	})

	// What is left on the CRL has no revocation. It must be a hold that has been released since, or the removal of one.
	for serial, revoked := range listed {
		if err != nil {
			break
		}
		if wrong != nil {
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

// showsCompromise reports whether a CRL entry has the date of a compromise if and only if the row has such a date. Both dates of the entry
// must then be the same, and no later than the row's.
func showsCompromise(e x509.RevocationListEntry, isDated bool, row RevocationRow) bool {
	if !isDated || row.Since.IsZero() {
		return isDated == !row.Since.IsZero()
	}
	return e.RevocationTime.Equal(crlentry.InvalidityDate(e.Extensions)) && !e.RevocationTime.After(row.Since)
}

// removeFromCRL is the reason code that ends a hold on a delta CRL (RFC 5280 §5.3.1).
const removeFromCRL = 8
