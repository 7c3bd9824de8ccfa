package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/selfcheck"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/replace"
	"chancery/internal/exit"
	"chancery/ops/requests"
)

// ReplaceOptions are the options of [PlanReplacement] and [ApplyReplacement].
type ReplaceOptions struct {
	HSM        string // the backup HSM's name in hsm.members
	Ledger     string // the audit log's ID from the operator's own records, in hex
	ConfigName string // for messages
}

// ErrAlreadyReplaced means that there is nothing left to apply.
var ErrAlreadyReplaced = errors.New("the database already records the replacement in this signed approval")

// PlanReplacement verifies the database and the keys on the backup HSM, generates a checkpoint key there, and returns the request.
func PlanReplacement(ctx context.Context, env Env, cfg *config.Config, options ReplaceOptions, lifetime time.Duration) (*Plan, error) {
	r := &replacer{env: env, cfg: cfg, hsm: options.HSM, ledger: options.Ledger}
	db, err := r.verifyDatabase(ctx, options.ConfigName)
	if err != nil {
		return nil, err
	}
	if err := r.planAndClose(ctx, db); err != nil {
		return nil, err
	}

	request, parameters, err := r.request(ctx, lifetime)
	if err != nil {
		return nil, err
	}
	return &Plan{Request: request, Replacement: &parameters}, nil
}

// ApplyReplacement makes the backup HSM the CA's only HSM. If it is interrupted, it can be called again.
func ApplyReplacement(
	ctx context.Context, env Env, cfg *config.Config, options ReplaceOptions, approval Approval,
) (*admin.ReplaceParameters, error) {
	r := &replacer{env: env, cfg: cfg, hsm: options.HSM, ledger: options.Ledger}
	db, err := r.verifyDatabase(ctx, options.ConfigName)
	if err != nil {
		return nil, err
	}
	if err := r.checkNotReplaced(ctx, db, approval); err != nil {
		db.Close()
		return nil, err
	}
	if err := r.planAndClose(ctx, db); err != nil {
		return nil, err
	}

	unwrapped, parameters, err := r.unwrap(ctx, approval)
	if err != nil {
		return nil, err
	}
	if err := server.Replace(ctx, cfg, env.serverOptions(), unwrapped); err != nil {
		return nil, err
	}
	return &parameters, nil
}

// replacer replaces the lost HSMs with a backup HSM; see package replace.
type replacer struct {
	env         Env
	cfg         *config.Config
	hsm, ledger string

	withRecovery bool // see [admin.ReplaceParameters]

	// From the verified database.
	size       uint64
	root       string // hex
	unread     []string
	id         audit.LedgerID
	userList   quorum.UserList
	officers   protocol.UserListChain
	checkpoint string           // the newest by a key of leaf 0
	decisions  server.Decisions // for a signer
	plan       *replace.Plan
}

// checkNotReplaced returns ErrAlreadyReplaced if the approval's checkpoint key is in use.
func (r *replacer) checkNotReplaced(ctx context.Context, db *tables.Store, approval Approval) error {
	asked, err := admin.DecodeParameters[admin.ReplaceParameters](approval.Parameters)
	if err != nil {
		return approval.refuse(exit.Auth, err)
	}

	keys, err := db.Cluster().Keys(ctx)
	if err != nil {
		return err
	}

	for _, k := range keys {
		if bytes.Equal(k.SPKI, asked.Checkpoint.SPKI) && slices.Contains(k.Members, r.hsm) {
			return ErrAlreadyReplaced
		}
	}

	return nil
}

// verifyDatabase returns a verified snapshot of the database, which the caller must close.
func (r *replacer) verifyDatabase(ctx context.Context, configName string) (*tables.Store, error) {
	if err := os.MkdirAll(filepath.Dir(r.cfg.Ledger.Journal), 0o700); err != nil { // the folder may have been lost with the HSMs
		return nil, fmt.Errorf("ledger.journal: %w", err)
	}

	r.env.Progress.Show("verifying the database and the keys of the backup HSM")
	db, verified, unread, err := verifiedSnapshot(ctx, r.cfg, configName, selfcheck.CheckAllTables)
	if _, violated := errors.AsType[*audit.Violation](err); violated {
		return nil, fmt.Errorf("%w. If the database is a copy, it needs a recovery too; chancery recover does both with one vote", err)
	}
	if err != nil {
		return nil, err
	}

	r.size = verified.Size
	r.root = verified.Root
	r.unread = unread

	locked, err := db.HasLockedArchive(ctx)
	if err != nil {
		db.Close()
		return nil, err
	}
	if locked {
		r.unread = append(r.unread, "the personal data in the archive, because this node lacks the database secret: put it back if you can")
	}

	if !strings.EqualFold(r.ledger, verified.Ledger) {
		db.Close()
		return nil, exit.Errorf(exit.Verify, "the database does not hold the audit log %s; check both against your records", r.ledger)
	}
	return db, nil
}

// planAndClose makes the plan from a snapshot that no running node shares, and closes the snapshot.
func (r *replacer) planAndClose(ctx context.Context, db *tables.Store) error {
	defer db.Close()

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

	history, err := db.Users().UserLists(ctx)
	if err != nil {
		return err
	}

	first, _ := genesis.Hash(audit.TagRoster)
	changes, err := history.CheckChain(first)
	if err != nil {
		return err
	}
	r.id, r.userList, r.officers = genesis.Ledger, history.Current(), protocol.NewUserListChain(genesis.Ledger, first, changes)
	if r.checkpoint, err = newestSignedBy(ctx, db, origin, firstKeys); err != nil {
		return err
	}
	if r.decisions, err = server.ReadDecisions(ctx, db); err != nil {
		return err
	}

	hsms, err := r.cfg.HSMs()
	if err != nil {
		return err
	}
	if r.plan, err = replace.NewPlan(ctx, r.id, db.Cluster(), hsms, r.hsm); err != nil {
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
	if err != nil && !archive.IsLost(err) {
		return "", err
	}
	if newest.Note == "" {
		return "", exit.Errorf(exit.Verify, "the database has no checkpoint signed by an original key; restore a manifest instead")
	}
	return newest.Note, nil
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

// request generates the token's own keys, and returns the request.
func (r *replacer) request(
	ctx context.Context, lifetime time.Duration,
) (w *requests.SignedApprovalFile, p admin.ReplaceParameters, err error) {
	if err := r.decisions.Deliver(ctx, r.cfg); err != nil {
		return nil, p, err
	}

	checkpoint, probe, err := r.plan.Generate(ctx, r.officers)
	if err != nil {
		return nil, p, err
	}

	w = &requests.SignedApprovalFile{}
	if p, w.Parameters, err = r.parameters(checkpoint, probe); err != nil {
		return nil, p, err
	}
	return w, p, propose(w, admin.ReplaceHSMs, r.id, r.userList, lifetime)
}

// unwrap checks a signed request, and stores the keys on the token.
func (r *replacer) unwrap(ctx context.Context, approval Approval) (*replace.Unwrapped, admin.ReplaceParameters, error) {
	p, err := r.checkApproval(approval)
	if err != nil {
		return nil, p, approval.refuse(exit.Auth, err)
	}

	// For a signer on a new machine, the operator has named the audit log, and the officers have shown with their signatures who they are.
	if err := r.decisions.Found(ctx, r.cfg, strings.ToLower(r.ledger), r.userList.Digest()); err != nil {
		return nil, p, err
	}

	r.env.Progress.Show("unwrapping the keys")
	unwrapped, err := r.plan.Unwrap(ctx, replace.Decision{
		Parameters: p, SignedApproval: &approval.SignedApproval, Officers: r.officers, Checkpoint: r.checkpoint,
		Journal: r.cfg.BackupJournal(r.plan.Recipient()),
	})
	return unwrapped, p, err
}

// checkApproval checks that the officers signed exactly what would be done now.
func (r *replacer) checkApproval(approval Approval) (p admin.ReplaceParameters, err error) {
	proposal, signed, err := approval.checkVotes(r.id, r.userList)
	if err != nil {
		return p, err
	}

	asked, err := admin.DecodeParameters[admin.ReplaceParameters](approval.Parameters)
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
