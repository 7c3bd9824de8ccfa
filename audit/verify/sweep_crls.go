package verify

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

// checkRevocations checks that each CRL that is served is current and lists what it must (P4). Otherwise it is reissued (see
// checkCurrent); until then its issuer signs no certificates. Only shards that changed are inspected, plus some others in
// turn.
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
		what, err := s.checkCRL(ctx, src, row, turn, noticed)
		if err != nil {
			return false, err
		}
		bad = s.recordCRLResult(bad, k, names[k.issuer], what)
	}

	if len(rows) > 0 {
		s.turn = (s.turn + rereadCRLs) % len(rows)
	}

	for k := range s.front.rows.crls {
		if !there[k] && !k.delta {
			bad = s.recordCRLResult(bad, k, names[k.issuer], "is gone")
		}
	}

	s.unlisted = noticed
	s.replaceAlarms("P4", bad)
	return len(bad) > 0, nil
}

// recordCRLResult notes what is wrong with a CRL, or that nothing is.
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

// checkCRL says what is wrong with a served CRL, or "". noticed collects the faults that the authority is about to fix, and
// when each was first seen.
func (s *Sweeper) checkCRL(ctx context.Context, src Source, row CRLRow, turn bool, noticed map[string]time.Time) (what string, err error) {
	k, now := row.key(), s.now()
	recorded, done := s.front.rows.crls[k]
	if !done && row.Number == 0 { // its first CRL is not issued yet
		return "", nil
	}

	was, known := s.seen[k]
	changed := s.front.rows.changed[crlKey{issuer: k.issuer, shard: k.shard}]
	same := known && was.number == row.Number && was.covers == row.Covers && was.changed == changed && !now.After(was.next)
	if same && !turn {
		return "", nil
	}

	der, err := src.Revocations.CRLBytes(ctx, k.issuer, k.shard, k.delta)
	if err != nil {
		return "", err
	}

	hash := sha256.Sum256(der)
	if same && was.hash == hash {
		return "", nil
	}

	delete(s.seen, k)
	next, what, soon, err := s.front.rows.crlLacks(ctx, src, row, der, recorded, now)
	if err != nil {
		return "", err
	}
	if soon != "" && row.Number == recorded.number && s.opt.CRLs != nil && s.opt.CRLs.Waits(k.issuer) {
		return "", nil
	}

	if soon != "" { // the authority is about to make the next one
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

	return what, nil
}

// crlLacks says what is wrong with a served CRL, or "": faults that count at once, and those that count if they persist. next
// is when to check again even if nothing changes.
func (r *rows) crlLacks(
	ctx context.Context, src Source, row CRLRow, der []byte, recorded recordedCRL, now time.Time,
) (next time.Time, wrong, soon string, err error) {
	k := row.key()
	l, err := certfile.ParseCRL(der)
	switch {
	case err != nil:
		return next, "is missing or cannot be read", "", nil
	case l.Number == nil || !l.Number.IsUint64() || l.Number.Uint64() < recorded.number,
		l.Number.Uint64() == recorded.number && (sha256.Sum256(der) != recorded.hash || row.Covers != recorded.covers):
		return next, fmt.Sprintf("is not number %d as it was recorded", recorded.number), "", nil
	}

	newer := l.Number.Uint64() > recorded.number // its entry comes with it: the front will have read it by the next check
	if newer && k.delta {
		return l.NextUpdate, "", fmt.Sprintf("is number %d, which no entry records", l.Number.Uint64()), nil
	}

	bad, missing, err := r.compareCRL(ctx, src, k, l, recordedCRL{covers: row.Covers, from: recorded.from})
	switch {
	case err != nil:
		return next, "", "", err
	case bad != nil:
		return next, bad.What, "", nil
	case k.delta: // it comes with the complete one
		return l.NextUpdate, "", "", nil
	case now.After(l.NextUpdate):
		ends, err := src.Revocations.ShardEnds(ctx, k.issuer, k.shard)
		if err != nil || !ends.Before(l.ThisUpdate) {
			return next, "", "ended at " + l.NextUpdate.UTC().Format(time.RFC3339), err
		}
		return now.Add(time.Hour), "", "", nil // all its certificates had already expired
	case len(missing) > 0:
		m := missing[0]
		return next, "", fmt.Sprintf("lacks serial %x, revoked at %s", m.Serial, m.At.UTC().Format(time.RFC3339)), nil
	case newer:
		return l.NextUpdate, "", fmt.Sprintf("is number %d, which no entry records", l.Number.Uint64()), nil
	}

	return l.NextUpdate, "", "", nil
}
