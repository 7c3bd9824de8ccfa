package local

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/dbstore"
	"chancery/hsmstore"
	"chancery/hsmstore/rollback"
	"chancery/internal/exit"
	"chancery/internal/ops/acts"
	"chancery/internal/plaintext"
)

func auditRecoverCommand() *cobra.Command {
	var at snapshotFlags
	var r recovery
	c := &cobra.Command{
		Use:   "recover [--dir DIR | --config FILE] (--request FILE --reason TEXT | --warrant FILE)",
		Short: "Continue from a database that lost its newest entries",
		Long: "The server refuses to start on a database that is behind the intent journal and anchors. Restore a newer copy if you\n" +
			"have one. If not, the officers can decide to continue from what is left; that decision is recorded in the ledger\n" +
			"permanently. With the server stopped, --request FILE writes the request, and a quorum of officers signs it with\n" +
			"chancery approve sign --file FILE --officer NAME --key FILE. Then --warrant FILE records it, revokes every serial that\n" +
			"is in the journal but not in the database, and lets CRLs and checkpoints resume.\n" +
			"With several nodes, run it with the same warrant on each before starting its server.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			r.out, r.build = c.OutOrStdout(), c.Root().Version
			if (r.request == "") == (r.warrant == "") || (r.request != "") != (r.reason != "") {
				return exit.Errorf(exit.Usage, "give either --request FILE and --reason TEXT, or --warrant FILE")
			}
			log, err := command.NewLog(r.level)
			if err != nil {
				return err
			}
			r.log = log
			if r.cfg, err = at.config(c); err != nil {
				return err
			}
			if at.file == "" || c.Flags().Changed("dir") {
				unlock, err := server.LockFolder(at.dir)
				if err != nil {
					return err
				}
				defer unlock()
			}
			return r.run(c.Context())
		},
	}
	at.flags(c)
	c.Flags().StringVar(&r.request, "request", "", "write the request for the officers to sign to this file")
	c.Flags().StringVar(&r.reason, "reason", "", "what happened; the officers sign it and it is recorded in the ledger")
	c.Flags().DurationVar(&r.lifetime, "lifetime", admin.DefaultLifetime, "how long the request may be signed and used, at most 168h")
	c.Flags().StringVar(&r.warrant, "warrant", "", "the request with the officers' signatures")
	c.Flags().StringVar(&r.level, "log", "warn", "log level for standard error: debug, info, warn, error")
	command.CompleteFlag(c, "log", command.LogLevels)
	return command.NeedsNone(c, "works on a database that no server uses, with the officers' warrant")
}

// recovery lets a ledger continue from a database that has lost its newest entries.
//
// It stays in the same ledger, because a new one would have to take over every row. The price is that checkpoints of the lost
// entries belong to another tree. The recovery entry is recorded at the very size from which the ledger continues and carries
// the officers' signatures over size, root and what was known, so a verifier can excuse a kept checkpoint between the two
// sizes and no other. Workers keep their own account of sizes and do not take the server's word: a ceremony process, which
// checks the warrant itself, records there that smaller sizes may come again.
type recovery struct {
	request, reason, warrant, level string

	lifetime time.Duration
	out      io.Writer
	build    string
	log      *slog.Logger
	cfg      *config.Config
	file     *acts.WarrantFile // of --warrant
	into     *os.File          // of --request, where it must be opened before the user changes

	db      *dbstore.Store
	journal *audit.Journal
	anchor  string
	rosters admin.History
}

func (r *recovery) run(ctx context.Context) (err error) {
	if err := r.cfg.Check(); err != nil {
		return err
	}
	if err := r.openFiles(); err != nil {
		return err
	}
	if err := r.cfg.BecomeServiceUser(config.UserPIN); err != nil {
		return err
	}
	if r.anchor, _, err = r.cfg.Anchors(); err != nil {
		return err
	}
	if r.db, err = dbstore.Open(ctx, r.cfg.Database, r.cfg.DatabaseWithout...); err != nil {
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
	if r.rosters, err = r.db.Admin().Rosters(ctx); err != nil {
		return fmt.Errorf("reading the officers: %w", err)
	}
	if r.request != "" {
		return r.writeRequest(ctx)
	}
	return r.recover(ctx)
}

// openFiles reads the warrant, or as root opens the request's file: both may be inaccessible to the service user.
func (r *recovery) openFiles() (err error) {
	if r.warrant != "" {
		r.file, err = acts.ReadWarrantFile(r.warrant)
		return err
	}
	if os.Geteuid() == 0 {
		r.into, err = os.OpenFile(r.request, os.O_WRONLY|os.O_CREATE, 0o600)
	}
	return err
}

func (r *recovery) save(w *acts.WarrantFile) error {
	if r.into == nil {
		return w.Save(r.request)
	}
	b, err := w.Text()
	if err == nil {
		err = r.into.Truncate(0)
	}
	if err == nil {
		_, err = r.into.Write(b)
	}
	return errors.Join(err, r.into.Sync(), r.into.Close())
}

// loss returns what the database lacks; at as in [audit.FindLoss].
func (r *recovery) loss(ctx context.Context, at uint64) (audit.Loss, error) {
	keys, err := r.db.Cluster().Keys(ctx)
	if err != nil {
		return audit.Loss{}, fmt.Errorf("reading keys: %w", err)
	}
	return audit.FindLoss(ctx, r.db, r.journal, r.anchor, at, hsmstore.CheckpointKeyEntries(keys))
}

// writeRequest writes the request.
func (r *recovery) writeRequest(ctx context.Context) error {
	if r.lifetime < time.Second || r.lifetime > admin.MaxLifetime {
		return exit.Errorf(exit.Usage, "--lifetime %s must be 1s to %s", r.lifetime, admin.MaxLifetime)
	}
	loss, err := r.loss(ctx, 0)
	if err != nil {
		return err
	}
	if loss.Known <= loss.Size && loss.Common == loss.Size && !loss.Begun {
		return exit.Errorf(exit.Failure,
			"nothing is lost: the database holds the %d entries known to the intent journal and anchor; start the server", loss.Size)
	}
	if err := r.officersInForce(ctx, loss); err != nil {
		return err
	}
	roster := r.rosters.Current()
	j, err := json.Marshal(admin.RecoverParameters{
		Size:    loss.Size,
		Root:    hex.EncodeToString(loss.Root[:]),
		Common:  loss.Common,
		Known:   loss.Known,
		Serials: len(loss.Serials),
		Reason:  audit.Text(r.reason, 500),
	})
	if err != nil {
		return err
	}
	parameters, err := admin.CanonicalParameters(j)
	if err != nil {
		return err
	}
	list, err := acts.Derive(admin.RecoverLedger, parameters)
	if err != nil {
		return err
	}
	t := admin.Terms{Ledger: loss.Ledger, Roster: roster, RosterDigest: roster.Digest(), PolicyDigest: roster.PolicyDigest()}
	proposal, err := t.Draft(admin.RecoverLedger, list, parameters, admin.AdminToken, time.Now(), r.lifetime).Encode()
	if err != nil {
		return err
	}
	w := acts.WarrantFile{Parameters: parameters, Warrant: admin.Warrant{Proposal: proposal, Votes: []admin.VoteRecord{}, Roster: roster}}
	if err := r.save(&w); err != nil {
		return err
	}
	_, err = fmt.Fprintf(r.out,
		"The database holds %d entries. From entry %d to %d, the intent journal and anchor record other entries, "+
			"which would be abandoned; %d of their serials would be revoked.\nRequest %s waits for %d officers. Each of them:\n\n"+
			"  %s approve sign --file %s --officer NAME --key FILE\n",
		loss.Size, loss.Common, loss.Known, len(loss.Serials), r.request, roster.Quorum, command.Program(), plaintext.ShellQuote(r.request))
	return err
}

// recover carries out the officers' decision. If interrupted, it can be called again.
func (r *recovery) recover(ctx context.Context) error {
	w := r.file
	p, err := admin.DecodeProposal(w.Warrant.Proposal)
	if err != nil {
		return exit.With(exit.Verify, err)
	}
	parameters, err := admin.CanonicalParameters(w.Parameters)
	if err != nil {
		return exit.With(exit.Verify, err)
	}
	decided, err := acts.DecodeParameters[admin.RecoverParameters](parameters)
	if err != nil {
		return exit.With(exit.Verify, err)
	}
	loss, err := r.loss(ctx, decided.Size)
	if err != nil {
		return err
	}
	act := admin.RecoverAct(decided.Size, loss.Root, decided.Common, decided.Known)
	if err := r.officersInForce(ctx, loss); err != nil {
		return err
	}
	first, _ := loss.Genesis.Hash(audit.TagRoster)
	list, _, err := w.Warrant.Check(loss.Ledger, r.rosters.Current().Digest(), time.Now())
	for i, v := range w.Warrant.Votes { // the grant is derived from their positions
		if err == nil && v.Leaf != uint64(i) {
			err = fmt.Errorf("%w: vote %d is at position %d", admin.ErrNotGranted, v.Leaf, i)
		}
	}
	if err == nil && !loss.Recovered[w.Warrant.Grant()] && (loss.Common < decided.Common || loss.Known > decided.Known) {
		err = fmt.Errorf(
			"%w: the officers signed that entries %d to %d are abandoned; here it would be %d to %d. Ask them again: --request",
			admin.ErrNotGranted, decided.Common, decided.Known, loss.Common, loss.Known)
	}
	if err == nil && (p.Action != admin.RecoverLedger || !slices.Equal(list, []string{act}) ||
		p.Parameters != admin.ParametersDigest(parameters) || loss.Size != decided.Size) {
		err = fmt.Errorf("%w: the officers signed %q; what is left here is %q", admin.ErrNotGranted, list, act)
	}
	if err != nil {
		return exit.Errorf(exit.Auth, "warrant %s: %w", r.warrant, err)
	}
	grant := w.Warrant.Grant()
	tell := func() error {
		members, err := r.members(ctx)
		if err != nil {
			return err
		}
		command.Stderr.Show("telling the HSM members to resume checkpoints")
		err = rollback.Record(ctx, members,
			rollback.Decision{Ledger: loss.Ledger, First: first, Rosters: r.rosters, Size: loss.Size, Act: act, Warrant: &w.Warrant})
		command.Stderr.End()
		if err != nil { // not fatal: the ledger will grow
			r.log.Warn(
				"a member will not sign checkpoints until the ledger has grown past what was lost; "+
					"run this again within two hours when it can be reached", "err", err)
		}
		return nil
	}
	if loss.Recovered[grant] { // once is enough: another loss needs another decision
		if err := r.isRecovery(ctx, loss.Size, grant); err != nil {
			return err
		}
		if err := tell(); err != nil {
			return err
		}
		_, err = fmt.Fprintln(r.out, "This recovery was already carried out here; the HSM members were told again.")
		return err
	}
	if err := r.journal.BeginRecovery(decided.Common, grant); err != nil {
		return err
	}
	audit.Failpoint("recovery-begun")
	size, revoked, strange, err := r.record(ctx, &w.Warrant, loss, decided, grant)
	if err != nil {
		return err
	}
	audit.Failpoint("recovery-recorded")
	if err := tell(); err != nil {
		return err
	}
	if err := r.journal.EndRecovery(size, grant); err != nil {
		return err
	}
	_, err = fmt.Fprintf(r.out,
		"The ledger continues after entry %d: that is on record, with the officers' signatures. %d serials were revoked.\n",
		loss.Size-1, revoked)
	if err == nil && strange > 0 {
		_, err = fmt.Fprintf(r.out, "%d serials belong to issuers that were lost too: they cannot be revoked here.\n", strange)
	}
	if err == nil {
		_, err = fmt.Fprintln(r.out,
			"On other nodes run it with the same warrant, then start the servers. Tell your auditors: "+
				"checkpoints that cover lost entries are no longer a prefix of the ledger.")
	}
	return err
}

// officersInForce refuses a recovery that would lose a change of the officers: the HSM members know the later ones and follow
// no others, so checkpoints and ceremonies would stop.
func (r *recovery) officersInForce(ctx context.Context, loss audit.Loss) error {
	members, err := r.members(ctx)
	if err != nil {
		return err
	}
	first, _ := loss.Genesis.Hash(audit.TagRoster)
	err = rollback.CheckRosters(members, loss.Ledger, first, r.rosters)
	if errors.Is(err, admin.ErrNotGranted) {
		return exit.Errorf(exit.Verify,
			"the officers changed in the lost entries, and the HSM members follow only the later ones: %w. Nothing was changed. "+
				"If there is none, continue with the keys in a new ledger: chancery hsm restore", err)
	}
	return err
}

// isRecovery checks that the entry at an index is the recovery under a grant.
func (r *recovery) isRecovery(ctx context.Context, index uint64, grant [32]byte) error {
	is := false
	err := r.db.Leaves(ctx, index, index+1, func(_ uint64, b []byte) error {
		leaf, err := audit.DecodeLeaf(b)
		g, _ := leaf.Hash(audit.TagGrant)
		is = leaf.Op == audit.OpRecovery && g == grant
		return err
	})
	if err == nil && is {
		return nil
	}
	return exit.Errorf(exit.Auth,
		"%w: this warrant was already used, or the ledger has diverged: entry %d is not a recovery under it. "+
			"Ask the officers again: --request", admin.ErrNotGranted, index)
}

// record writes the recovery and the CA's follow-up entries to the ledger.
func (r *recovery) record(
	ctx context.Context, w *admin.Warrant, loss audit.Loss, decided admin.RecoverParameters, grant [32]byte,
) (size, revoked, strange uint64, err error) {
	head, err := r.db.Head(ctx)
	if err != nil {
		return 0, 0, 0, fmt.Errorf("reading the head: %w", err)
	}
	begun := head.Size > loss.Size // on another node, perhaps, whose server runs again; otherwise nobody may write before the first entry
	l, err := audit.Open(ctx, r.db,
		audit.Options{Node: r.cfg.NodeID, Build: r.build, Journal: r.journal, Recover: true, Shared: begun && r.db.Shared(), Log: r.log})
	if err != nil {
		return 0, 0, 0, err
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() { done <- l.Run(running) }()
	defer func() {
		stop()
		err = errors.Join(err, <-done)
		size = l.Head().Size
	}()
	if !begun {
		var f audit.Fields
		f.List(audit.TagWarrant, w.Evidence()...)
		f.Hash(audit.TagGrant, grant)
		f.Uint64(audit.TagCommon, decided.Common)
		f.Uint64(audit.TagKnown, decided.Known)
		f.Bytes(audit.TagCheckpoint, []byte(loss.Checkpoint))
		f.Text(audit.TagReason, decided.Reason)
		if _, err := l.Append(ctx, audit.Event(audit.OpRecovery, f), audit.PutRecovery{}); err != nil {
			return 0, 0, 0, fmt.Errorf("recording the recovery: %w", err)
		}
	} else if err := r.isRecovery(ctx, loss.Size, grant); err != nil {
		return 0, 0, 0, err
	}
	revoked, strange, err = ca.Recover(ctx, l, r.db.CAStorage(), grant, loss.Serials)
	return 0, revoked, strange, err
}

// members returns those of the configuration that are enrolled.
func (r *recovery) members(ctx context.Context) (out []hsmstore.MemberConfig, err error) {
	configured, err := r.cfg.Members()
	if err != nil {
		return nil, err
	}
	rows, err := r.db.Cluster().Members(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range configured {
		for _, row := range rows {
			if row.Name == m.Name && row.Standing != hsmstore.StandingRemoved {
				m.TokenSerial, m.Replication = row.Serial, row.Replication
				out = append(out, m)
			}
		}
	}
	return out, nil
}
