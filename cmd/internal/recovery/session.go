package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/rollback"
	"chancery/internal/exit"
	"chancery/ops/replay"
)

// session is the locked database and intent journal of one node, for a recovery that continues its audit log.
//
// The recovery stays in the same audit log, because a new log would have to take over every row. The price is that checkpoints of the lost
// entries belong to another tree. The recovery entry is recorded at the very size from which the log continues, and carries the officers'
// signatures over size, root and what was known. So a verifier can excuse a kept checkpoint between the two sizes and no other. Workers
// keep their own record of sizes and do not take the server's word: a ceremony process, which checks the signed approval itself, records
// there that smaller sizes may come again.
type session struct {
	env     Env
	cfg     *config.Config
	db      *tables.Store
	journal *audit.Journal
	anchor  string

	// openLedger sets these.
	ledger   *audit.Ledger
	replayer *replay.Replayer

	unchecked string // why the rows of the database must be trusted; "" if they are authenticated
}

// withSession calls work while the database and the intent journal of a configuration are open and locked.
func withSession(ctx context.Context, env Env, cfg *config.Config, work func(*session) error) (err error) {
	r := &session{env: env, cfg: cfg}
	if r.anchor, _, err = r.cfg.Anchors(); err != nil {
		return err
	}

	if r.db, err = database.OpenForCommand(ctx, r.cfg); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.db.Close()) }()
	if err := r.db.LockNode(ctx, r.cfg.NodeID); err != nil {
		return err
	}

	if r.journal, err = audit.OpenJournal(r.cfg.Ledger.Journal); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.journal.Close()) }()

	if err := r.protect(ctx); err != nil {
		return err
	}

	err = work(r)
	refusedByDatabase := errors.Is(err, audit.ErrFromDatabase) && !errors.Is(err, audit.ErrUnavailable)
	if refusedByDatabase && !errors.Is(err, context.Canceled) {
		return exit.Errorf(exit.Verify, "%w. The database itself has refused that: remove the trigger or constraint that somebody has "+
			"put there, and run this again, or name another backup", err)
	}
	return err
}

// loss returns what the database lacks according to a journal; at as in [audit.FindLoss].
func (r *session) loss(ctx context.Context, j *audit.Journal, anchor audit.AnchorFile, at uint64) (audit.Loss, error) {
	keys, err := r.db.Cluster().Keys(ctx)
	if err != nil {
		return audit.Loss{}, fmt.Errorf("reading keys: %w", err)
	}
	if err := r.extend(ctx, j, at); err != nil {
		return audit.Loss{}, err
	}
	loss, err := audit.FindLoss(ctx, r.db, j, anchor, at, hsmstore.CheckpointKeyEntries(keys))
	if !errors.Is(err, archive.ErrUnreadable) {
		return loss, err
	}

	// A journal is trimmed later than its entries are archived, so it may name some that the archive has lost.
	archived, err := r.db.History().Size(ctx)
	if err != nil {
		return audit.Loss{}, err
	}
	j.Disregard(archived)
	return audit.FindLoss(ctx, r.db, j, anchor, at, hsmstore.CheckpointKeyEntries(keys))
}

// extend fetches the archived beginning of a journal, as far as the database is older than the rest.
func (r *session) extend(ctx context.Context, j *audit.Journal, at uint64) error {
	head, err := r.db.Head(ctx)
	if err != nil {
		return err
	}
	if head.Size == 0 {
		return nil
	}

	ledger, _, _, err := audit.CheckpointKeys(ctx, r.db, nil)
	if err != nil {
		return err
	}

	return j.Extend(min(cmp.Or(at, head.Size), head.Size), func(digest [32]byte) ([]byte, error) {
		return r.db.DB().Archive().Piece(ctx, ledger, archive.IntentJournal, digest)
	})
}

// openLedger opens the audit log without its sequencer. shared: other nodes may be writing.
func (r *session) openLedger(ctx context.Context, shared bool) (err error) {
	r.ledger, err = audit.Open(ctx, r.db, audit.Options{
		Node:         r.cfg.NodeID,
		Build:        r.env.Build,
		Journal:      r.journal,
		DecisionRows: policies().DecisionRows,
		Recover:      true,
		Shared:       shared,
		Log:          r.env.Log,
	})
	if err != nil {
		return err
	}

	left := replay.Database{
		Ledger:          r.db,
		Admin:           r.db.Users(),
		ServiceAccounts: r.db.ServiceAccounts(),
		Cluster:         r.db.Cluster(),
		CA:              r.db.CA(),
		Features:        server.StoredFeatures(r.db),
	}

	r.replayer, err = replay.NewReplayer(ctx, policies(), left, r.ledger)
	return err
}

// checkOfficers refuses a recovery that would lose a change of the officers: the HSMs know the later officers and follow no others, so
// checkpoints and ceremonies would stop.
func (r *session) checkOfficers(loss audit.Loss, state *replay.Outcome) error {
	hsms, err := r.hsms(state.HSMs)
	if err != nil {
		return err
	}

	first, _ := loss.Genesis.Hash(audit.TagRoster)
	err = rollback.CheckUserLists(hsms, loss.Ledger, first, state.UserLists)
	if errors.Is(err, quorum.ErrNotGranted) {
		return exit.Errorf(exit.Verify,
			"the officers changed in the lost entries, the request lacks that change, and the HSMs follow only the later officers: %w. "+
				"Nothing was changed. Make the request on the node that ran last, or name its journal with --journal. "+
				"If no journal has the change, continue with the keys in a new audit log: chancery recover from-manifest", err)
	}

	return err
}

// findKeys is a [replay.KeyCheck].
func (r *session) findKeys(ctx context.Context, keys []hsmstore.KeyRecord, enrolled []hsmstore.HSMRecord) (
	map[string]rollback.Presence, error,
) {
	hsms, err := r.hsms(enrolled)
	if err != nil {
		return nil, err
	}
	r.env.Progress.Show("looking for the lost keys on the HSMs")
	defer r.env.Progress.End()
	return rollback.FindKeys(ctx, hsms, keys)
}

// hsms returns the HSMs of the configuration that are enrolled.
func (r *session) hsms(enrolled []hsmstore.HSMRecord) (out []hsmstore.HSMConfig, err error) {
	if len(r.cfg.HSM.Members) == 0 { // as in a rehearsal
		return nil, nil
	}

	configured, err := r.cfg.HSMs()
	if err != nil {
		return nil, err
	}

	for _, m := range configured {
		for _, row := range enrolled {
			if row.Name == m.Name && row.Standing != hsmstore.StandingRemoved {
				m.TokenSerial, m.Replication = row.Serial, row.Replication
				out = append(out, m)
			}
		}
	}

	return out, nil
}
