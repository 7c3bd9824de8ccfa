package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/remains"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/replace"
	"chancery/hsmstore/rollback"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/recovery"
)

func auditRecoverCommand() *cobra.Command {
	var at snapshotFlags
	var journals []string
	r := recoverer{requestFiles: &requestFiles{}}
	c := &cobra.Command{
		Use:   "recover [--dir DIR | --config FILE] (--request FILE --reason TEXT [--journal FILE]… | --warrant FILE)",
		Short: "Continue from a database that lost its newest entries",
		Example: "  chancery audit recover --request recovery.json --reason \"database restored from last night\"\n" +
			"  chancery audit recover --warrant recovery.json",
		Long: "The server refuses to start on a database that is behind the intent journal and anchors. Restore a newer copy if you\n" +
			"have one. If not, the officers can decide to continue from the older database; that decision is recorded in the audit\n" +
			"log permanently. With the servers stopped, --request FILE shows what can and cannot be restored from the journal, and\n" +
			"writes the request. A quorum of officers signs it with chancery approve sign --file FILE --officer NAME --officer-key\n" +
			"FILE. Then --warrant FILE restores keys, the officers' decisions and revocations of access, revokes every certificate\n" +
			"from the lost period, and lets CRLs and checkpoints resume. With several nodes, run it with the same signed approval on\n" +
			"each before starting any server. chancery recover does all this too, and also finds the backup and replaces lost HSMs.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if (r.request == "") == (r.warrant == "") || (r.request != "") != (r.reason != "") || r.warrant != "" && journals != nil {
				return exit.Errorf(exit.Usage, "give either --request FILE, --reason TEXT and any --journal FILE, or --warrant FILE")
			}
			if r.oldCopy && r.request == "" {
				return exit.Errorf(exit.Usage, "--old-copy requires --request")
			}

			for _, path := range journals {
				r.others = append(r.others, remains.Journals{Intents: path, From: "--journal " + path})
			}
			return r.onDatabase(c, at, r.run)
		},
	}

	at.flags(c)
	c.Flags().StringVar(&r.reason, "reason", "", "what happened; the officers sign it and it is recorded in the audit log")
	c.Flags().StringArrayVar(&journals, "journal", nil, "intent journal of another node, with its FILE.decisions beside it; repeatable")
	c.Flags().BoolVar(&r.oldCopy, "old-copy", false, "the database and the journals are both from a backup, so the loss cannot be detected")
	r.flags(c)
	return command.NeedsNone(c, "works on a database that no server uses, with the officers' warrant")
}

// fates returns what a recovery and a restore do with each record, also with those of a feature that is off.
func fates() *recovery.Table { return recovery.NewTable(features.All()) }

// recoverer lets a ledger continue from a database that has lost its newest entries.
//
// It stays in the same ledger, because a new one would have to take over every row. The price is that checkpoints of the lost
// entries belong to another tree. The recovery entry is recorded at the very size from which the ledger continues and carries
// the officers' signatures over size, root and what was known, so a verifier can excuse a kept checkpoint between the two
// sizes and no other. Workers keep their own account of sizes and do not take the server's word: a ceremony process, which
// checks the warrant itself, records there that smaller sizes may come again.
type recoverer struct {
	reason   string
	others   []remains.Journals
	oldCopy  bool     // continue even if the journals know nothing that the database lacks
	lists    []string // see [admin.RecoverParameters]
	followed bool     // the journals are of a backup that was kept current, and lacks says up to when
	lacks    []string // what the officers must know besides what the journals show
	cfg      *config.Config
	*requestFiles

	// doesTheRest says that the caller carries out what a request of chancery recover has besides the recovery.
	doesTheRest bool

	// namedLedger is the ID that the operator has typed, which a new signer may then be told; "" if the command asks for none.
	namedLedger string

	// replacement is recorded with the recovery; nil: the HSMs stay.
	replacement *replace.Unwrapped

	db       *tables.Store
	journal  *audit.Journal
	anchor   string
	ledger   *audit.Ledger
	replayer *recovery.Replayer

	unchecked string // why the rows of the database must be believed; "": they need not
}

func (r *recoverer) run(ctx context.Context, cfg *config.Config) error {
	if r.request != "" {
		return r.opened(ctx, cfg, r.writeRequest)
	}

	return r.opened(ctx, cfg, func(ctx context.Context) error {
		report, err := r.recover(ctx)
		if err != nil {
			return err
		}
		_, err = io.WriteString(r.out, report)
		return err
	})
}

// opened calls work while the database and the intent journal of a configuration are open and locked.
func (r *recoverer) opened(ctx context.Context, cfg *config.Config, work func(context.Context) error) (err error) {
	r.cfg = cfg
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

	err = work(ctx)
	switch {
	case errors.Is(err, context.Canceled) && r.warrant != "":
		return fmt.Errorf("the recovery is not complete, so run the same command again: %w", err)
	case errors.Is(err, audit.ErrFromDatabase) && !errors.Is(err, audit.ErrUnavailable):
		return exit.Errorf(exit.Verify, "%w. The database itself has refused that: remove the trigger or constraint that somebody has "+
			"put there, and run this again, or name another backup", err)
	}
	return err
}

// loss returns what the database lacks according to a journal; at as in [audit.FindLoss].
func (r *recoverer) loss(ctx context.Context, j *audit.Journal, anchor string, at uint64) (audit.Loss, error) {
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
func (r *recoverer) extend(ctx context.Context, j *audit.Journal, at uint64) error {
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

// openLedger opens the ledger without its sequencer. shared: other nodes may be writing.
func (r *recoverer) openLedger(ctx context.Context, shared bool) (err error) {
	r.ledger, err = audit.Open(ctx, r.db, audit.Options{
		Node:         r.cfg.NodeID,
		Build:        r.build,
		Journal:      r.journal,
		DecisionRows: fates().DecisionRows,
		Recover:      true,
		Shared:       shared,
		Log:          r.log,
	})
	if err != nil {
		return err
	}

	left := recovery.Database{
		Ledger:   r.db,
		Admin:    r.db.People(),
		Machines: r.db.ServiceAccounts(),
		Cluster:  r.db.Cluster(),
		CA:       r.db.CA(),
		Features: server.StoredFeatures(r.db),
	}

	r.replayer, err = recovery.NewReplayer(ctx, fates(), left, r.ledger)
	return err
}

// checkOfficers refuses a recovery that would lose a change of the officers: the HSM members know the later ones and follow
// no others, so checkpoints and ceremonies would stop.
func (r *recoverer) checkOfficers(loss audit.Loss, state *recovery.Outcome) error {
	members, err := r.members(state.Members)
	if err != nil {
		return err
	}

	first, _ := loss.Genesis.Hash(audit.TagRoster)
	err = rollback.CheckRosters(members, loss.Ledger, first, state.Rosters)
	if errors.Is(err, quorum.ErrNotGranted) {
		return exit.Errorf(exit.Verify,
			"the officers changed in the lost entries, the request lacks that change, and the HSMs follow only the later officers: %w. "+
				"Nothing was changed. Make the request on the node that ran last, or name its journal with --journal. "+
				"If no journal has the change, continue with the keys in a new audit log: chancery hsm restore", err)
	}

	return err
}

// findKeys is a [recovery.KeyCheck].
func (r *recoverer) findKeys(ctx context.Context, keys []hsmstore.KeyRecord, enrolled []hsmstore.MemberRecord) (
	map[string]rollback.Presence, error,
) {
	members, err := r.members(enrolled)
	if err != nil {
		return nil, err
	}
	command.Stderr.Show("looking for the lost keys on the HSMs")
	defer command.Stderr.End()
	return rollback.FindKeys(ctx, members, keys)
}

// members returns those of the configuration that are enrolled.
func (r *recoverer) members(enrolled []hsmstore.MemberRecord) (out []hsmstore.MemberConfig, err error) {
	if len(r.cfg.HSM.Members) == 0 { // as in a rehearsal
		return nil, nil
	}

	configured, err := r.cfg.Members()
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

// writeList writes a heading and its lines, unless there are none.
func writeList(b *strings.Builder, heading string, lines []string) {
	if len(lines) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s:\n", heading)
	for _, line := range lines {
		fmt.Fprintf(b, "  - %s\n", plaintext.Visible(line))
	}
}
