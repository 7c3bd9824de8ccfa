package integrity

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/internal/certfile"
)

// rereadCRLs is how many CRLs are read again at each check although nothing indicates that they changed: someone may have
// replaced them.
const rereadCRLs = 32

// checkRevocations checks that each CRL that is served is current and lists what it must (P4: revocation status is true). renew reports
// that a CRL is not, and must be reissued; until then its issuer signs no certificates. Only the CRLs of shards that have changed are read,
// plus a few others in turn.
func (s *Sweeper) checkRevocations(ctx context.Context, src Source) (renew bool, err error) {
	var rows []CRLRow
	if err := src.Revocations.CRLRows(ctx, func(r CRLRow) error { rows = append(rows, r); return nil }); err != nil {
		return false, err
	}

	names := map[[32]byte]string{}
	if err := src.Certificates.IssuerRows(ctx, func(i IssuerRow) error { names[i.SPKI] = i.Name; return nil }); err != nil {
		return false, err
	}

	var bad []Alarm
	noticed := map[string]time.Time{}
	there := map[crlKey]bool{}
	for n, row := range rows {
		k := row.key()
		there[k] = true
		turn := (n-s.turn+len(rows))%len(rows) < rereadCRLs
		what, isOnlyLate, err := s.checkCRL(ctx, src, row, turn, noticed)
		if err != nil {
			return false, err
		}
		bad = s.recordCRLResult(bad, k, names[k.issuer], what)
		if isOnlyLate {
			bad[len(bad)-1].Err = ErrOverdue
		}
	}

	if len(rows) > 0 {
		s.turn = (s.turn + rereadCRLs) % len(rows)
	}

	// A recorded CRL must still have its row, except a delta CRL, since those may be discontinued.
	for k := range s.front.rows.crls {
		if !there[k] && !k.delta {
			bad = s.recordCRLResult(bad, k, names[k.issuer], "is gone")
		}
	}

	s.unlisted = noticed
	s.replaceAlarms("P4", bad)
	return len(bad) > 0, nil
}

// recordCRLResult adds an alarm to bad if what is not empty, and stops or resumes issuance accordingly.
func (s *Sweeper) recordCRLResult(bad []Alarm, k crlKey, issuer, what string) []Alarm {
	if what != "" {
		kind := "CRL"
		if k.delta {
			kind = "delta CRL"
		}

		name := fmt.Sprintf("the %s of issuer %q ", kind, issuer)
		if k.shard != 0 {
			name = fmt.Sprintf("the %s of issuer %q, shard %d, ", kind, issuer, k.shard)
		}
		what = name + what
		bad = append(bad, Alarm{Promise: "P4", Index: audit.NoIndex, What: what})
	}

	if s.opt.CRLs != nil && !k.delta {
		s.opt.CRLs.Halt(k.issuer, k.shard, what)
	}

	return bad
}

// checkCRL says what is wrong with a served CRL, or "". turn makes it read the CRL even if nothing seems to have changed. noticed collects
// the faults that the next CRL should fix, with the time when each was first seen. isOnlyLate is set if the CRL is the one
// that was recorded, and only the next CRL is missing.
func (s *Sweeper) checkCRL(
	ctx context.Context, src Source, row CRLRow, turn bool, noticed map[string]time.Time,
) (what string, isOnlyLate bool, err error) {
	k := row.key()
	now := s.now()
	recorded, done := s.front.rows.crls[k]
	if !done && row.Number == 0 { // its first CRL is not issued yet
		return "", false, nil
	}

	// A CRL that was found good stays so until its row or its shard changes, or it is due again.
	was, known := s.seen[k]
	changed := s.front.rows.changed[crlKey{issuer: k.issuer, shard: k.shard}]
	sameRow := was.number == row.Number && was.covers == row.Covers
	sameShard := was.changed == changed
	due := !known || now.After(was.next)
	same := sameRow && sameShard && !due
	if same && !turn {
		return "", false, nil
	}

	der, err := src.Revocations.CRLBytes(ctx, k.issuer, k.shard, k.delta)
	if err != nil {
		return "", false, err
	}

	hash := sha256.Sum256(der)
	if same && was.hash == hash {
		return "", false, nil
	}

	delete(s.seen, k)
	next, what, soon, err := s.front.rows.evaluateCRL(ctx, src, row, der, recorded, now)
	if err != nil {
		return "", false, err
	}

	if soon != "" {
		// It is not the server's fault if the issuer's HSM is offline, and so no newer CRL can be signed.
		isLastRecorded := row.Number == recorded.number
		if isLastRecorded && s.issuerWaits(k.issuer) {
			return "", false, nil
		}

		// The CA is about to sign the next CRL, so the fault counts only if it persists.
		id := k.String() + soon
		noticed[id] = now
		if !s.unlisted[id].IsZero() {
			noticed[id] = s.unlisted[id]
		}
		if now.Sub(noticed[id]) >= revokedFor {
			what = soon
		}
	}

	if what == "" && soon == "" {
		s.seen[k] = crlSeen{hash: hash, number: row.Number, covers: row.Covers, changed: changed, next: next}
	}

	return what, what != "" && what == soon && hash == recorded.hash, nil
}

// issuerWaits is [CRLs.Waits] for a sweeper that may have no CRLs.
func (s *Sweeper) issuerWaits(issuer [32]byte) bool {
	return s.opt.CRLs != nil && s.opt.CRLs.Waits(issuer)
}

// evaluateCRL says what is wrong with a served CRL. wrong is a fault that counts at once, and soon is a fault that counts only if it
// persists; both are "" for a good CRL. next is when to check again even if nothing changes.
func (r *rows) evaluateCRL(
	ctx context.Context, src Source, row CRLRow, der []byte, recorded recordedCRL, now time.Time,
) (next time.Time, wrong, soon string, err error) {
	k := row.key()
	l, err := certfile.ParseCRL(der)
	if err != nil {
		return next, "is missing or cannot be read", "", nil
	}

	hasNumber := l.Number != nil && l.Number.IsUint64()
	if !hasNumber || l.Number.Uint64() < recorded.number {
		return next, fmt.Sprintf("is not number %d as it was recorded", recorded.number), "", nil
	}

	// A newer CRL than the recorded one may have been committed after the front's snapshot. The next check will have its entry.
	newer := l.Number.Uint64() > recorded.number
	if !newer {
		asRecorded := sha256.Sum256(der) == recorded.hash && row.Covers == recorded.covers
		if !asRecorded {
			return next, fmt.Sprintf("is not number %d as it was recorded", recorded.number), "", nil
		}
	}
	if newer && k.delta {
		return l.NextUpdate, "", fmt.Sprintf("is number %d, which no entry records", l.Number.Uint64()), nil
	}

	bad, missing, err := r.compareCRL(ctx, src, k, l, recordedCRL{covers: row.Covers, from: recorded.from})
	switch {
	case err != nil:
		return next, "", "", err
	case bad != nil:
		return next, bad.What, "", nil
	case k.delta: // a delta CRL is issued with the complete CRL, whose check covers its age
		return l.NextUpdate, "", "", nil
	case now.After(l.NextUpdate):
		// A shard needs no further CRL if all its certificates had expired before the last CRL.
		ends, err := src.Revocations.ShardEnds(ctx, k.issuer, k.shard)
		if err == nil && ends.Before(l.ThisUpdate) {
			return now.Add(time.Hour), "", "", nil
		}
		return next, "", "ended at " + l.NextUpdate.UTC().Format(time.RFC3339), err
	case len(missing) > 0:
		m := missing[0]
		return next, "", fmt.Sprintf("lacks serial %x, revoked at %s", m.Serial, m.At.UTC().Format(time.RFC3339)), nil
	case newer:
		return l.NextUpdate, "", fmt.Sprintf("is number %d, which no entry records", l.Number.Uint64()), nil
	}

	return l.NextUpdate, "", "", nil
}
