package local

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/selfcheck"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/replace"
	"chancery/internal/exit"
	"chancery/ops/requests"
)

func hsmReplaceCommand() *cobra.Command {
	var at snapshotFlags
	r := replacer{requestFiles: &requestFiles{}}
	c := &cobra.Command{
		Use:   "replace --hsm NAME --ledger ID [--dir DIR | --config FILE] (--request FILE | --warrant FILE)",
		Short: "Replace lost HSMs with the backup HSM, and keep the database",
		Example: "  chancery hsm replace --hsm far --ledger 4f2a… --request replace.json\n" +
			"  chancery hsm replace --hsm far --ledger 4f2a… --warrant replace.json",
		Long: "For a CA that has lost every HSM, but not its database. Stop all nodes. In the configuration file, delete the lost HSMs\n" +
			"and move the backup HSM from hsm.backups to hsm.members. --request FILE verifies the database, verifies the keys on\n" +
			"the token, generates a checkpoint key there, and writes the request. A quorum of officers signs it with\n" +
			"chancery approve sign --file FILE --officer NAME --officer-key FILE. Then --warrant FILE unwraps the keys, " +
			"makes the token an\n" +
			"HSM of the cluster and removes the lost ones. Keys that the token lacks stay lost. If interrupted, run it again.\n" +
			"chancery recover does all this too, also if the database is lost or behind its journals.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			r.name = at.name(c)
			if r.member == "" || r.ledger == "" || (r.request == "") == (r.warrant == "") {
				return exit.Errorf(exit.Usage, "give --hsm NAME, --ledger ID, and either --request FILE or --warrant FILE")
			}
			if err := checkLedgerID(r.ledger); err != nil {
				return err
			}

			err := r.onDatabase(c, at, r.run)
			if errors.Is(err, quorum.ErrNotGranted) {
				return exit.With(exit.Auth, err)
			}

			return err
		},
	}

	at.flags(c)
	c.Flags().StringVar(&r.member, "hsm", "", "the backup HSM's name in hsm.members")
	cmdline.Alias(c.Flags(), "member", "hsm")
	c.Flags().StringVar(&r.ledger, "ledger", "", ledgerUsage)
	r.flags(c)
	return command.NeedsNone(c, "works on a database that no server uses, with the officers' warrant")
}

func checkLedgerID(id string) error {
	if len(id) != 64 || strings.Trim(strings.ToLower(id), "0123456789abcdef") != "" {
		return exit.Errorf(exit.Usage, "--ledger is the %s", ledgerUsage)
	}
	return nil
}

// replacer runs hsm replace; see package replace.
type replacer struct {
	member, ledger string

	cfg  *config.Config
	name string // of cfg, for messages
	*requestFiles

	withRecovery bool // see [admin.ReplaceParameters]

	// From the verified database.
	size       uint64
	root       string // hex
	unread     []string
	id         audit.LedgerID
	roster     quorum.Roster
	officers   protocol.RosterChain
	checkpoint string           // the newest by a key of leaf 0
	decisions  server.Decisions // for a signer
	plan       *replace.Plan
}

func (r *replacer) run(ctx context.Context, cfg *config.Config) error {
	r.cfg = cfg
	if err := os.MkdirAll(filepath.Dir(r.cfg.Ledger.Journal), 0o700); err != nil { // it may have been lost with the HSMs
		return fmt.Errorf("ledger.journal: %w", err)
	}

	command.Stderr.Show("verifying the database and the keys of the backup HSM")
	switch err := r.read(ctx); {
	case errors.Is(err, errReplaced):
		command.Stderr.End()
		_, err = fmt.Fprintln(r.out, "This replacement was already carried out; start the server.")
		return err
	case err != nil:
		return err
	case r.request != "":
		return r.writeRequest(ctx)
	}

	return r.replace(ctx)
}

var errReplaced = errors.New("the database already records the replacement in this signed approval")

// checkNotReplaced returns errReplaced if the warrant's checkpoint key is in use.
func (r *replacer) checkNotReplaced(ctx context.Context, db *tables.Store) error {
	if r.file == nil {
		return nil
	}

	asked, err := admin.DecodeParameters[admin.ReplaceParameters](r.file.Parameters)
	if err != nil {
		return exit.Errorf(exit.Auth, "signed approval %s: %w", r.warrant, err)
	}

	keys, err := db.Cluster().Keys(ctx)
	if err != nil {
		return err
	}

	for _, k := range keys {
		if bytes.Equal(k.SPKI, asked.Checkpoint.SPKI) && slices.Contains(k.Members, r.member) {
			return errReplaced
		}
	}

	return nil
}

// read verifies the database and makes the plan.
func (r *replacer) read(ctx context.Context) error {
	db, verified, unread, err := verifiedRemains(ctx, r.cfg, r.name, selfcheck.CheckAllTables)
	if _, violated := errors.AsType[*audit.Violation](err); violated {
		return fmt.Errorf("%w. If the database is a copy, it needs a recovery too; chancery recover does both with one vote", err)
	}
	if err != nil {
		return err
	}
	defer db.Close()

	r.size = verified.Size
	r.root = verified.Root
	r.unread = unread

	locked, err := db.HasLockedArchive(ctx)
	if err != nil {
		return err
	}
	if locked {
		r.unread = append(r.unread, "the personal data in the archive, because this node lacks the database secret: put it back if you can")
	}

	if !strings.EqualFold(r.ledger, verified.Ledger) {
		return exit.Errorf(exit.Verify, "the database holds another audit log than %s; check both against your records", r.ledger)
	}
	if err := r.checkNotReplaced(ctx, db); err != nil {
		return err
	}

	running, err := db.RunningNodes(ctx)
	if err != nil {
		return err
	}
	if running > 0 {
		return exit.Errorf(exit.Failure, "%d nodes are still running on this database, and would lose their HSMs; stop every node", running)
	}

	return r.makePlan(ctx, db)
}

// makePlan reads the officers and the cluster from a database that was verified, and proves the keys on the token.
func (r *replacer) makePlan(ctx context.Context, db *tables.Store) error {
	var genesis audit.Leaf
	var origin string
	var firstKeys [][]byte
	err := db.Leaves(ctx, 0, 1, func(_ uint64, b []byte) (err error) {
		genesis, origin, firstKeys, err = audit.OpenGenesis(slices.Clone(b))
		return err
	})
	if err != nil {
		return err
	}

	history, err := db.People().Rosters(ctx)
	if err != nil {
		return err
	}

	first, _ := genesis.Hash(audit.TagRoster)
	changes, err := history.CheckChain(first)
	if err != nil {
		return err
	}
	r.id, r.roster, r.officers = genesis.Ledger, history.Current(), protocol.NewRosterChain(genesis.Ledger, first, changes)
	if r.checkpoint, err = newestSignedBy(ctx, db, origin, firstKeys); err != nil {
		return err
	}
	if r.cfg.Signer() != nil {
		if r.decisions, err = server.ReadDecisions(ctx, db); err != nil {
			return err
		}
	}

	members, err := r.cfg.Members()
	if err != nil {
		return err
	}
	if r.plan, err = replace.NewPlan(ctx, r.id, db.Cluster(), members, r.member); err != nil {
		return err
	}
	if mode, _ := genesis.Uint(audit.TagMode); mode != audit.ModeDev && strings.Contains(r.plan.Label(), config.DevTokenLabel) {
		return exit.Errorf(exit.Config,
			"the token was made by chancery dev, which stores the PINs next to it; a production CA cannot use it")
	}

	return nil
}

// newestSignedBy returns the newest checkpoint that one of the keys signed.
func newestSignedBy(ctx context.Context, db *tables.Store, origin string, keys [][]byte) (string, error) {
	var newest audit.Checkpoint
	err := db.Checkpoints(ctx, func(_ uint64, _, note string) error {
		if c, err := audit.OpenCheckpoint(note, origin, keys); err == nil && c.Size > newest.Size {
			newest = c
		}
		return nil
	})
	if err == nil && newest.Note == "" {
		err = exit.Errorf(exit.Verify, "the database has no checkpoint by a key of entry 0; restore a manifest instead")
	}

	return newest.Note, err
}

// parameters returns what the officers decide on, also as canonical JSON.
func (r *replacer) parameters(checkpoint, probe admin.OwnKey) (p admin.ReplaceParameters, text []byte, err error) {
	if p, err = r.plan.Parameters(r.size, r.root, checkpoint, probe); err != nil {
		return p, nil, err
	}
	p.NotBack = shortened(p.NotBack)
	p.Unread = shortened(r.unread)
	p.WithRecovery = r.withRecovery
	if text, err = json.Marshal(p); err != nil {
		return p, nil, err
	}
	text, err = quorum.CanonicalParameters(text)
	return p, text, err
}

func (r *replacer) writeRequest(ctx context.Context) error {
	w, p, err := r.draft(ctx)
	if err != nil {
		return err
	}
	if err := r.save(w); err != nil {
		return err
	}
	return r.report(p, "would become", "request "+r.howToSign(r.roster))
}

// draft generates the token's own keys, and returns the request.
func (r *replacer) draft(ctx context.Context) (w *requests.WarrantFile, p admin.ReplaceParameters, err error) {
	if err := r.decisions.Deliver(ctx, r.cfg); err != nil {
		return nil, p, err
	}

	checkpoint, probe, err := r.plan.Generate(ctx, r.officers)
	if err != nil {
		return nil, p, err
	}

	w = &requests.WarrantFile{}
	if p, w.Parameters, err = r.parameters(checkpoint, probe); err != nil {
		return nil, p, err
	}
	return w, p, r.propose(w, admin.ReplaceHSMs, r.id, r.roster)
}

func (r *replacer) replace(ctx context.Context) error {
	unwrapped, p, err := r.unwrap(ctx, r.file)
	if err != nil {
		return err
	}
	if err := server.Replace(ctx, r.cfg, server.Options{Build: r.build, Log: r.log}, unwrapped); err != nil {
		return err
	}
	return r.report(p, "is now", afterReplacement)
}

const afterReplacement = "Keep the checkpoint key with the audit log ID: audits and manifests now need it as --replacement-key. " +
	"Start the\n" +
	"server, add HSMs, designate a new backup HSM, and back up the database: until then this token has the only copy\n" +
	"of the keys."

// unwrap checks a signed request, and stores the keys on the token.
func (r *replacer) unwrap(ctx context.Context, file *requests.WarrantFile) (*replace.Unwrapped, admin.ReplaceParameters, error) {
	p, err := r.approved(file)
	if err != nil {
		return nil, p, exit.Errorf(exit.Auth, "signed approval %s: %w", r.warrant, err)
	}

	// For a signer on a new machine, the operator has named the ledger, and the officers have shown with their signatures who they are.
	if err := r.decisions.Found(ctx, r.cfg, strings.ToLower(r.ledger), r.roster.Digest()); err != nil {
		return nil, p, err
	}

	command.Stderr.Show("unwrapping the keys")
	unwrapped, err := r.plan.Unwrap(ctx, replace.Decision{
		Parameters: p, Warrant: &file.Warrant, Officers: r.officers, Checkpoint: r.checkpoint,
		Journal: r.cfg.BackupJournal(r.plan.Recipient()),
	})
	return unwrapped, p, err
}

// approved checks that the officers signed exactly what would be done now.
func (r *replacer) approved(file *requests.WarrantFile) (p admin.ReplaceParameters, err error) {
	w := &file.Warrant
	signed, _, err := w.Check(r.id, r.roster.Digest(), time.Now())
	if err != nil {
		return p, err
	}

	for i, v := range w.Votes { // the grant is derived from their positions
		if v.Leaf != uint64(i) {
			return p, fmt.Errorf("vote %d is at position %d", v.Leaf, i)
		}
	}

	proposal, err := quorum.DecodeProposal(w.Proposal)
	if err != nil {
		return p, err
	}

	asked, err := admin.DecodeParameters[admin.ReplaceParameters](file.Parameters)
	if err != nil {
		return p, err
	}
	if len(r.unread) == 0 { // an archive that has come back meanwhile spoils nothing
		r.unread = asked.Unread
	}
	p, text, err := r.parameters(asked.Checkpoint, asked.Probe)
	if err != nil {
		return p, err
	}

	want, err := p.Acts()
	if err != nil {
		return p, err
	}
	if proposal.Action != admin.ReplaceHSMs || proposal.Parameters != quorum.ParametersDigest(text) || !slices.Equal(signed, want) {
		return p, errors.New("the officers signed another replacement: the file, the database or the token has changed. Make a new request")
	}

	return p, nil
}

// report prints a replacement, and what to do next.
func (r *replacer) report(p admin.ReplaceParameters, becomes, next string) error {
	command.Stderr.End()
	_, err := fmt.Fprintf(r.out, "%s\n%s\n", replacementInWords(p, becomes), next)
	return err
}

func replacementInWords(p admin.ReplaceParameters, becomes string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "The backup token %s HSM %s with its keys (%d).\n", becomes, p.Member, p.Keys)
	var lost []string
	for _, m := range p.Lost {
		lost = append(lost, fmt.Sprintf("%s (token %s)", m.Name, m.Serial))
	}

	writeList(&b, "Lost HSMs", lost)
	writeList(&b, "Lost keys, which can never be used again", p.NotBack)
	writeList(&b, "Lost history", p.Unread)
	fmt.Fprintf(&b, "\nCheckpoint key %x\n", sha256.Sum256(p.Checkpoint.SPKI))
	return b.String()
}
