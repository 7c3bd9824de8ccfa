package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/features"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/internal/egress"
	"chancery/ops/backup/sets"
	"chancery/ops/replay"
)

// storage is the first of a server's three stages: the database, the journals, the audit log and the HSM cluster. There need not be a CA in
// it yet, as genesis and a restore begin here.
type storage struct {
	*node

	network   *egress.Network
	db        *tables.Store
	journal   *audit.Journal
	decisions *audit.Decisions
	ledger    *audit.Ledger
	hsm       *hsmstore.Store
	signer    *childSigner // nil unless this process has started one

	checkpointSources []checkpointSource
	backupWriter      *sets.Keeper // gets the last update when the storage is closed; nil unless this node has served

	secret         []byte    // of the database; nil: this node has none
	adoption       *Adoption // the operator has the database taken as it is; nil: not so
	repair         *repair   // the operator has the database repaired; nil: not so
	unverifiedHost string    // see [dbstore.UnverifiedHost]; "" in development mode

	afterDisaster bool // the officers have decided to continue, even if the folder of the journals is lost

	// dependsOnKey says what in the CA still needs a key. The cluster asks that and the CA needs the cluster, so the CA sets it.
	dependsOnKey func(name string) string

	stopHSM, stopLedger context.CancelFunc
	hsmDone, ledgerDone chan error
}

// openStorage opens the database, the audit log and the HSM cluster, and closes what a crash left open. After an error nothing is open.
func (n *node) openStorage(ctx context.Context) (*storage, error) {
	if err := os.MkdirAll(filepath.Dir(n.cfg.Ledger.Journal), 0o700); err != nil {
		return nil, fmt.Errorf("ledger.journal: %w", err)
	}

	s := &storage{node: n}
	steps := []func(context.Context) error{s.openLedger, s.checkForRollback, s.admitLedger, s.startChildSigner, s.openCluster, s.reconcile}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			s.close() // the first error is the one that says what to do
			return nil, dbstore.WithRepairRemedy(err)
		}
	}
	return s, nil
}

// openLedger opens the database, the journals and the audit log, whose sequencer does not run yet.
func (s *storage) openLedger(ctx context.Context) (err error) {
	if s.network, err = s.cfg.Network(s.dev); err != nil {
		return err
	}
	if s.db, err = database.Open(ctx, s.cfg, s.network); err != nil {
		return err
	}
	if err = s.db.LockNode(ctx, s.cfg.NodeID); err != nil {
		return err
	}

	risks, err := s.db.Risks(ctx)
	if err != nil {
		return err
	}
	for _, r := range risks {
		s.log.Warn(r)
	}
	if !s.dev {
		s.unverifiedHost = dbstore.UnverifiedHost(s.cfg.Database)
	}

	if s.journal, err = audit.OpenJournal(s.cfg.Ledger.Journal); err != nil {
		return err
	}
	if s.repair != nil {
		if err := s.repairLogs(ctx); err != nil {
			return err
		}
	}
	if err := s.protectDatabase(ctx); err != nil {
		return err
	}
	if s.decisions, err = audit.OpenDecisions(s.journal, s.db, s.db); err != nil {
		return err
	}

	anchor, _, err := s.cfg.Anchors()
	if err != nil {
		return err
	}
	retain, err := s.cfg.Ledger.Retention()
	if err != nil {
		return err
	}
	keys, err := s.db.Cluster().Keys(ctx)
	if err != nil {
		return err
	}
	archived, err := s.db.History().Size(ctx)
	if err != nil {
		return err
	}

	s.ledger, err = audit.Open(ctx, s.db, audit.Options{
		CheckpointKeyEntries: hsmstore.CheckpointKeyEntries(keys),
		Archived:             archived,
		Recall:               s.db.Recall,
		Node:                 s.cfg.NodeID,
		Build:                s.build,
		Journal:              s.journal,
		Decisions:            s.decisions,
		DecisionRows:         replay.NewTable(features.All()).DecisionRows,
		Anchor:               anchor,
		Log:                  s.log,
		Shared:               s.db.Shared(),
		Retain:               retain,
		KeepRecent:           s.cfg.Signer().IsRemote(),
	})
	if err != nil {
		return err
	}

	// The journals come first, because they can say how many entries a rollback has lost.
	if err := s.db.KeepMark(ctx, s.cfg.MarkFile()); err != nil {
		return s.withProtectionRemedy(err)
	}

	return s.verifyClock(ctx, time.Now())
}

// openCluster starts the audit log's sequencer and the workers of the HSMs.
func (s *storage) openCluster(ctx context.Context) error {
	if len(s.cfg.Backup.To) > 0 {
		s.db.RecordRedo()
	}
	s.stopLedger, s.ledgerDone = background(s.ledger.Run)

	hsms, err := s.cfg.HSMs()
	if err != nil {
		return err
	}
	keys, enrolled, err := s.hsmRecords(ctx)
	if err != nil {
		return err
	}
	unfinished, err := s.hsmsMissing(ctx, enrolled)
	if err != nil {
		return err
	}
	if unfinished {
		for i := range hsms {
			for _, e := range enrolled {
				if e.Name == hsms[i].Name {
					hsms[i].TokenSerial = e.Serial // another token under that label is foreign
				}
			}
		}
		enrolled = nil // the ceremony continues with the HSMs of the configuration
	}
	var nodes *hsmstore.Nodes
	if s.db.Shared() {
		nodes = &hsmstore.Nodes{Exclusive: s.db.Exclusive, Rows: s.hsmRecords}
	}
	s.hsm, err = hsmstore.Open(ctx,
		hsmstore.Config{
			Nodes:         nodes,
			HSMs:          hsms,
			Ledger:        s.ledger,
			Keys:          keys,
			Enrolled:      enrolled,
			Log:           s.log,
			Shares:        s.db.Cluster(),
			UserLists:     s.db.Users().UserLists,
			Resolutions:   resolutionsIn(s.db),
			Request:       s.db.Users().Proposal,
			Start:         func(ctx context.Context) (protocol.Start, error) { return readStart(ctx, s.db) },
			SigningLimits: s.firstSigningLimits,
			InUse:         s.keyInUse,
			CeremonyOnly:  ceremonyKey,
			ExportCAKeys:  s.cfg.HSM.ExportCAKeys,
			MayStartDown:  s.serves,
			Backup:        s.db.Cluster(),
			BackupToken:   s.tokens().backupToken,
			Reread:        s.tokens().HSM,
			Backups:       s.backupHolders,
		})
	if err != nil {
		return err
	}

	// An HSM that is unavailable does not prevent startup: the others serve. A wrong PIN is a configuration error, and every further start
	// would try it again.
	for _, m := range s.hsm.HSMs() {
		if errors.Is(m.Err, hsmstore.ErrPIN) {
			return fmt.Errorf("HSM %s: %w; its PIN is set in hsm.members; see docs/operating/hsms.md#recover-from-a-rejected-pin",
				m.Name, m.Err)
		}
	}
	return nil
}

// reconcile closes what a crash left open, and then starts the cluster's periodic work.
func (s *storage) reconcile(ctx context.Context) error {
	pending, err := s.db.CA().PendingIssuers(ctx)
	if err != nil {
		return fmt.Errorf("reading what a crash left open: %w", err)
	}

	var keep []uint64
	for _, p := range pending {
		keep = append(keep, p.Intent)
	}

	n, err := s.hsm.Reconcile(ctx, keep...)
	if err != nil {
		return fmt.Errorf("closing what a crash left open: %w", err)
	}
	if n > 0 {
		s.log.Warn("a crash left operations open; they are closed and their serials revoked", "count", n)
	}

	s.stopHSM, s.hsmDone = background(s.hsm.Run)

	return nil
}

// hsmRecords are keys and HSMs as the database has them now.
func (s *storage) hsmRecords(ctx context.Context) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error) {
	keys, err := s.db.Cluster().Keys(ctx)
	if err != nil {
		return nil, nil, err
	}
	hsms, err := s.db.Cluster().HSMs(ctx)
	return keys, hsms, err
}

// keyInUse says what still needs a key, so that nobody destroys it. It returns "" if nothing does.
func (s *storage) keyInUse(name string) string {
	if name == s.cfg.ACME.NonceSecret {
		return "the ACME nonce key is derived from it (acme.nonce_secret)"
	}
	if s.dependsOnKey == nil {
		return ""
	}
	return s.dependsOnKey(name)
}

// ceremonyKey reports whether a key signs only in ceremonies, and so makes no regular proof.
func ceremonyKey(name string) bool { return rootKey.MatchString(name) }

// rootKey matches the names of the first root's key and of its successors'.
var rootKey = regexp.MustCompile(`^` + config.RootName + `(-[0-9]+)?$`)

// hsmsMissing reports whether genesis was interrupted before all its HSMs had joined.
func (s *storage) hsmsMissing(ctx context.Context, enrolled []hsmstore.HSMRecord) (bool, error) {
	if s.ledger.Head().Size == 0 {
		return true, nil
	}

	// Once the genesis has finished, the recorded standings of the HSMs decide, and no longer entry 0.
	finished, err := GenesisFinished(ctx, s.db)
	if err != nil {
		return false, err
	}
	if finished {
		return false, nil
	}

	leaf, err := s.ledger.Leaf(ctx, 0)
	if err != nil {
		return false, err
	}

	list, _ := leaf.Get(audit.TagActs)
	acts, err := audit.ParseList(list)
	if err != nil {
		return false, err
	}

	// Rows of HSMs stay when the HSMs leave, so their number never decreases.
	return countAddedHSMs(acts) > len(enrolled), nil
}

// countAddedHSMs counts the acts that let an HSM join. An act begins with the name of its action.
func countAddedHSMs(acts [][]byte) (n int) {
	for _, act := range acts {
		if action, _, _ := strings.Cut(string(act), " "); action == admin.AddHSM {
			n++
		}
	}
	return n
}

// setting reads a value that must survive restarts, and creates it on first use. The name of a secret must end in -key or -secret,
// which keeps it from readers of the database.
func (s *storage) setting(ctx context.Context, name string, fresh func() ([]byte, error)) ([]byte, error) {
	v, err := s.db.Setting(ctx, name)
	if !errors.Is(err, audit.ErrNotFound) {
		return v, err
	}
	if v, err = fresh(); err != nil {
		return nil, err
	}

	err = s.ledger.Write(ctx, ca.PutSetting{Name: name, Value: v})
	if errors.Is(err, audit.ErrExists) { // another node was faster
		return s.db.Setting(ctx, name)
	}

	return v, err
}

// background starts a loop and returns the means to stop it and to wait for it.
func background(run func(context.Context) error) (context.CancelFunc, chan error) {
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	return stop, done
}

// closeTimeout is how long a stopping server waits for a database that does not answer.
const closeTimeout = 8 * time.Second

// close shuts the storage down from the top. Everything that is queued is written first.
func (s *storage) close() error { return s.closeAfter(func() {}) }

// closeAfter is close with a last step, which runs when the cluster has stopped its own work but can still sign.
func (s *storage) closeAfter(last func()) error {
	var errs []error
	if s.stopHSM != nil {
		s.stopHSM()
		errs = append(errs, <-s.hsmDone)
	}
	last()
	if s.hsm != nil {
		errs = append(errs, s.hsm.Close())
	}
	if s.signer != nil {
		s.signer.stop()
	}

	if s.stopLedger != nil {
		s.stopLedger()
		select {
		case err := <-s.ledgerDone:
			errs = append(errs, err)
		case <-time.After(closeTimeout):
			return errors.Join(append(errs, errSilentDatabase)...)
		}
	}

	if s.backupWriter != nil {
		s.backupWriter.SendLastUpdate()
	}
	if s.decisions != nil {
		errs = append(errs, s.decisions.Close())
	}
	if s.journal != nil {
		errs = append(errs, s.journal.Close())
	}
	if s.db != nil {
		errs = append(errs, s.db.Close())
	}
	return errors.Join(errs...)
}
