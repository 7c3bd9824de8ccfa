package recovery

import (
	"context"
	"slices"
	"time"

	"chancery/internal/exit"
)

// Rehearsal is the outcome of [Site.Rehearse].
type Rehearsal struct {
	Found  []string // the database and journals that were used, and the backup HSMs that did not respond
	Ledger *LedgerPlan
	Keys   *KeyProof // nil if no backup HSM is connected

	// Failure says why a recovery would lose something that the backup should hold. It is nil if the rehearsal has passed.
	Failure error
}

// KeyProof is the test of the keys on a backup HSM.
type KeyProof struct {
	HSM            string
	Passed, Failed int
	NotBack        []string
}

// Rehearse goes through a recovery from the newest backup as far as is possible without the officers. It reads neither the configured
// database nor the journals, and uses only backup HSMs. Unless maxAge is 0, an older backup fails the rehearsal.
func (s *Site) Rehearse(ctx context.Context, maxAge time.Duration) (*Rehearsal, error) {
	s.scope = backupsOnly
	s.cfg.LeaveSignerAlone()
	s.cfg.IgnoreAbsentSigner()
	if len(s.cfg.HSM.Backups) == 0 {
		s.cfg.IgnoreSigner()
	}
	if err := s.leaveRoot(ctx); err != nil {
		return nil, err
	}

	db, err := s.chooseDatabase(ctx, 0)
	if err != nil {
		return nil, err
	}
	if db == nil {
		return nil, s.errNoBackup()
	}

	withoutHSMs := *s.cfg
	withoutHSMs.HSM.Members = nil
	withoutHSMs.NodeID = "rehearsal"
	tokens, err := probeTokens(ctx, &withoutHSMs, s.env.Progress)
	if err != nil {
		return nil, err
	}
	journals := s.chooseJournals(db)
	staged, err := s.staged(&withoutHSMs, db, journals)
	if err != nil {
		return nil, err
	}

	rehearsal := &Rehearsal{Found: slices.Concat(s.found(db, journals), unresponsive(tokens))}
	err = withSession(ctx, s.env, staged, func(r *session) error {
		planned, err := r.plan(ctx, s.ledgerOptions(db, journals))
		if err != nil {
			return err
		}
		rehearsal.Ledger = planned.summary()

		replacement, err := s.findReplacement(ctx, r, planned, tokens)
		if err != nil {
			return err
		}
		if replacement != nil {
			passed, failed := replacement.plan.Proved()
			rehearsal.Keys = &KeyProof{HSM: replacement.hsm, Passed: passed, Failed: failed, NotBack: replacement.plan.NotBack()}
		}
		return nil
	})
	if err != nil {
		return nil, s.withWarnings(err)
	}

	for _, unread := range db.unread {
		s.warnings = append(s.warnings, "the backup lacks "+unread)
	}
	rehearsal.Failure = s.evaluateRehearsal(rehearsal.Keys, tokens, maxAge)
	return rehearsal, nil
}

// evaluateRehearsal returns an error if a recovery would lose something that the backup should hold.
func (s *Site) evaluateRehearsal(keys *KeyProof, tokens []token, maxAge time.Duration) error {
	if keys != nil && keys.Failed > 0 {
		return exit.Errorf(exit.Verify, "the backup HSM cannot restore %d of its keys", keys.Failed)
	}
	if b := s.inputs.Backup; b != nil && maxAge > 0 && time.Since(b.Made).Abs() > maxAge {
		return exit.Errorf(exit.Verify, "the newest backup is dated %s, not within --max-age %v; check that backups still arrive",
			b.Made.Format(time.RFC3339), maxAge)
	}

	// If tokens respond and none was chosen, they hold none of the keys, although the operator counts on them.
	for _, t := range tokens {
		if t.err == nil && keys == nil {
			s.warnings = append(s.warnings, t.name+" is not a backup HSM of this CA: it was never designated, or it has been wiped. "+
				"On the server, chancery hsm backup "+t.name+" --verify tells which")
		}
	}
	if len(s.warnings) > 0 {
		return exit.Errorf(exit.Verify, "the CA could be recovered, but not with all that it should: %s", s.warnings[0])
	}
	return nil
}
