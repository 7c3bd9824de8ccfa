package server

import (
	"context"
	"crypto"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/audit/verify"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/credential"
	"chancery/ca/keyless"
	"chancery/cmd/internal/config"
	"chancery/dbstore"
	"chancery/hsmstore"
	"chancery/kms"
	"chancery/ops/archiver"
	"chancery/ops/cas"
	"chancery/ops/recovery"
	"chancery/ops/requests"
	"chancery/ops/setup"
	"chancery/ops/successors"
	"chancery/signing"
	"chancery/sshca"
)

// Options are what every way of starting the CA needs besides its configuration.
type Options struct {
	Build        string // names the program in the ledger
	Log          *slog.Logger
	ClockIsRight bool       // start although the clock disagrees with the newest entry of the ledger
	Algorithms   Algorithms // for [Init]
}

// newServer returns a server that has opened nothing yet.
func newServer(cfg *config.Config, o Options) *server {
	return &server{
		cfg:        cfg,
		reload:     func() (*config.Config, error) { return cfg, nil },
		build:      o.Build,
		clockRight: o.ClockIsRight,
		algorithms: o.Algorithms,
		log:        o.Log,
	}
}

// server is the running CA: every component, built in order.
type server struct {
	cfg    *config.Config
	reload func() (*config.Config, error) // reads the configuration again

	settings   []string // files that the configuration was read from, with later ones overriding earlier ones
	build      string
	started    time.Time
	clockRight bool // as asserted by the operator
	dev        bool
	rootsFile  string // is kept up to date with what clients of dev must trust; "": none
	algorithms Algorithms
	log        *slog.Logger

	db          *dbstore.Store
	journal     *audit.Journal
	decisions   *audit.Decisions
	ledger      *audit.Ledger
	hsm         *hsmstore.Store
	policies    *policy.Book
	sshRevoked  *sshca.Revocations
	files       *signing.Signer
	sealer      *kms.Service
	authority   *ca.Authority
	credentials *credential.Checker
	adoptions   *adopt.Service
	keyless     keyless.Issuers
	checkpoint  *audit.Checkpointer
	sweeper     *verify.Sweeper
	archiver    *archiver.Archiver
	outbound    *outbound
	successors  *successors.Service
	clock       *clockWatch
	planner     cas.Planner
	health      healthViews // of a serving CA

	office      *acme.Office
	workloads   *workload.Service
	ssh         *sshca.Service
	connections *setup.Service
	shortcuts   *devShortcuts // of a serving development CA, else nil

	unwrittenBackup atomic.Pointer[error] // from the daily backup, for health

	stopHSM, stopLedger context.CancelFunc
	hsmDone, ledgerDone chan error
}

// openLedger opens the database, the journals and the ledger, whose sequencer does not run yet.
func (s *server) openLedger(ctx context.Context) (err error) {
	if s.db, err = s.cfg.OpenDatabase(ctx, s.dev); err != nil {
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
	if s.journal, err = audit.OpenJournal(s.cfg.Ledger.Journal); err != nil {
		return err
	}
	if s.decisions, err = audit.OpenDecisions(s.journal, s.db, s.db.Admin()); err != nil {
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
	archived, err := dbstore.History(s.db).Size(ctx)
	if err != nil {
		return err
	}
	s.ledger, err = audit.Open(ctx, s.db, audit.Options{
		CheckpointKeyEntries: hsmstore.CheckpointKeyEntries(keys),
		Archived:             archived,
		Recall:               dbstore.Recaller(s.db),
		Node:                 s.cfg.NodeID,
		Build:                s.build,
		Journal:              s.journal,
		Decisions:            s.decisions,
		Lasting:              recovery.Lasting,
		Anchor:               anchor,
		Log:                  s.log,
		Shared:               s.db.Shared(),
		Retain:               retain,
	})
	if err != nil {
		return err
	}
	s.sshRevoked = sshca.NewRevocations(s.ledger, s.db.Events)
	return s.verifyClock(ctx, time.Now())
}

// open opens the lower layers: database, ledger, HSM cluster. On an error whatever was opened is closed again.
func (s *server) open(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	if err = s.openLedger(ctx); err != nil {
		return err
	}
	s.stopLedger, s.ledgerDone = background(s.ledger.Run)

	members, err := s.cfg.Members()
	if err != nil {
		return err
	}
	keys, enrolled, err := s.hsmRecords(ctx)
	if err != nil {
		return err
	}
	unfinished, err := s.membersMissing(ctx, enrolled)
	if err != nil {
		return err
	}
	if unfinished {
		for i := range members {
			for _, e := range enrolled {
				if e.Name == members[i].Name {
					members[i].TokenSerial = e.Serial // another token under that label is foreign
				}
			}
		}
		enrolled = nil // the ceremony continues with the members of the configuration
	}
	var nodes *hsmstore.Nodes
	if s.db.Shared() {
		nodes = &hsmstore.Nodes{Exclusive: s.db.Exclusive, Rows: s.hsmRecords}
	}
	s.hsm, err = hsmstore.Open(ctx,
		hsmstore.Config{
			Nodes:        nodes,
			Members:      members,
			Ledger:       s.ledger,
			Keys:         keys,
			Enrolled:     enrolled,
			Log:          s.log,
			Shares:       s.db.Cluster(),
			Rosters:      s.db.Admin().Rosters,
			InUse:        s.keyInUse,
			CeremonyOnly: ceremonyKey,
			ExportCAKeys: s.cfg.HSM.ExportCAKeys,
			Backup:       s.db.Cluster(),
			BackupToken:  s.tokens().backupToken,
			Reread:       s.tokens().Member,
			Backups:      s.backupHolders,
		})
	if err != nil {
		return err
	}
	s.stopHSM, s.hsmDone = background(s.hsm.Run)
	// A member that is unavailable does not prevent startup: the others serve. A wrong PIN is a configuration error, and
	// every further start would try it again.
	for _, m := range s.hsm.Members() {
		if errors.Is(m.Err, hsmstore.ErrPIN) {
			return fmt.Errorf("HSM member %s: %w; hsm.members names its PIN, and docs/operating/rejected-pin.md the steps", m.Name, m.Err)
		}
	}
	return nil
}

// hsmRecords are keys and members as the database has them now.
func (s *server) hsmRecords(ctx context.Context) ([]hsmstore.KeyRecord, []hsmstore.MemberRecord, error) {
	keys, err := s.db.Cluster().Keys(ctx)
	if err != nil {
		return nil, nil, err
	}
	members, err := s.db.Cluster().Members(ctx)
	return keys, members, err
}

// keyInUse says what still needs a key, so that nobody destroys it.
func (s *server) keyInUse(name string) string {
	if name == s.cfg.ACME.NonceSecret {
		return "the ACME nonce key is derived from it (acme.nonce_secret)"
	}
	if s.authority != nil && s.authority.Registry.UsesKey(name) {
		return "an issuer signs with it; its CRLs would expire"
	}
	return s.protectsData(name)
}

// ceremonyKey reports whether a key signs only in ceremonies, and so makes no regular proof.
func ceremonyKey(name string) bool { return rootKey.MatchString(name) }

// rootKey matches the names of the first root's key and of its successors'.
var rootKey = regexp.MustCompile(`^` + config.RootName + `(-[0-9]+)?$`)

// membersMissing reports whether genesis was interrupted before all its members had joined.
func (s *server) membersMissing(ctx context.Context, enrolled []hsmstore.MemberRecord) (bool, error) {
	if s.ledger.Head().Size == 0 {
		return true, nil
	}
	if whole, err := s.genesisFinished(ctx); whole || err != nil {
		return false, err // standings count from now on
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
	// Rows of members stay when the members leave, so their number never decreases.
	return countAddedMembers(acts) > len(enrolled), nil
}

// countAddedMembers counts the acts that let a member join. An act begins with the name of its action.
func countAddedMembers(acts [][]byte) (n int) {
	for _, act := range acts {
		if action, _, _ := strings.Cut(string(act), " "); action == admin.AddMember {
			n++
		}
	}
	return n
}

// openAndReconcile opens the lower layers and closes what a crash left open.
func (s *server) openAndReconcile(ctx context.Context) error {
	if err := os.MkdirAll(filepath.Dir(s.cfg.Ledger.Journal), 0o700); err != nil {
		return fmt.Errorf("ledger.journal: %w", err)
	}
	if err := s.open(ctx); err != nil {
		return err
	}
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
	return nil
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

// close shuts down the lower layers from the top down; everything queued is written first.
func (s *server) close() error {
	var errs []error
	if s.stopHSM != nil {
		s.stopHSM()
		errs = append(errs, <-s.hsmDone)
	}
	if s.checkpoint != nil { // the last entries are covered by a signed checkpoint
		last, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		if err := s.checkpoint.Sign(last); err != nil {
			s.log.Warn("last checkpoint not signed", "err", err)
		}
		cancel()
	}
	if s.hsm != nil {
		errs = append(errs, s.hsm.Close())
	}
	if s.stopLedger != nil {
		s.stopLedger()
		select {
		case err := <-s.ledgerDone:
			errs = append(errs, err)
		case <-time.After(closeTimeout):
			return errors.Join(append(errs,
				errors.New("the database does not answer; operations in flight will be closed at the next start"))...)
		}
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
	*s = server{cfg: s.cfg, settings: s.settings, reload: s.reload, build: s.build, dev: s.dev, clockRight: s.clockRight, log: s.log}
	return errors.Join(errs...)
}

// buildCA builds the upper layers on an open cluster: checkpoints and the authority.
func (s *server) buildCA(ctx context.Context) error {
	s.started = time.Now()
	if err := s.hsm.Bootstrap.SealGenesis(ctx); err != nil {
		return err
	}
	anchor, logs, err := s.cfg.Anchors()
	if err != nil {
		return err
	}
	s.checkpoint = audit.NewCheckpointer(s.ledger, s.db, s.hsm.CheckpointSigner(), anchor, logs...)
	leaf0, err := s.ledger.Leaf(ctx, 0)
	if err != nil {
		return err
	}
	previous, _ := leaf0.Get(audit.TagPrevious)
	origin, _, _ := strings.Cut(string(previous), "\n")
	if err := s.buildOutbound(); err != nil {
		return err
	}
	kinds := maps.Clone(requests.PolicyKinds)
	kinds[ca.IssuerPolicy] = ca.CheckSettingsWith(s.hsm)
	if s.policies, err = policy.NewBook(ctx, s.ledger, s.db.Admin(), kinds); err != nil {
		return err
	}
	s.sealer = s.newSealing()
	if s.keyless, err = loadKeyless(ctx, s.db, s.log); err != nil {
		return err
	}
	caConfig := ca.Config{
		CommitWith:  s.jobsForRow,
		Policies:    s.policies,
		Keys:        s.hsm,
		Ledger:      s.ledger,
		Storage:     s.db.CAStorage(),
		URL:         s.cfg.PublicHTTPURL,
		API:         s.cfg.PublicURL,
		Issuer:      config.IssuingName,
		Predecessor: origin,
		Keyless:     s.keyless,
		Log:         s.log,
		HasAccount: func(ctx context.Context, key crypto.PublicKey) (bool, error) {
			return acme.HasAccount(ctx, s.db.ACME(), key)
		},
		RevokedForSSH: s.sshRevoked.BlockedKey,
		RevokeSSH: func(ctx context.Context, keys map[[32]byte]bool, requester, reason string) (int, error) {
			if s.ssh == nil { // only a serving CA revokes on request
				return 0, nil
			}
			return s.ssh.RevokeWithKeys(ctx, keys, requester, reason)
		},
	}
	s.authority, err = ca.New(ctx, caConfig)
	if err != nil {
		return err
	}
	if _, err := s.authority.Registry.Refresh(ctx); err != nil {
		return err
	}
	s.credentials = &credential.Checker{Inventory: s.authority.Inventory, Withdrawals: dbstore.Withdrawals(s.db).OfKey, Now: time.Now}
	s.clock = newClockWatch(s.db, s.log)
	s.planner = cas.Planner{Authority: s.authority, HSM: s.hsm, Policies: s.policies}
	s.adoptions = adopt.New(s.authority.Registry, caConfig)
	pending, err := s.db.CA().PendingIssuers(ctx)
	if err != nil {
		return err
	}
	s.authority.FinishIssuers(ctx, pending)
	s.sweeper = verify.NewSweeper(s.ledger, s.db,
		verify.SweepOptions{Every: s.cfg.SweepInterval(), CRLs: s.authority.Publisher, Counts: s.countsReader(), Log: s.log})
	s.archiver, err = newArchiver(s)
	return err
}

// setting reads a value that must survive restarts, and creates it on first use.
func (s *server) setting(ctx context.Context, name string, fresh func() ([]byte, error)) ([]byte, error) {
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

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

func ledgerIsEmpty(ctx context.Context, cfg *config.Config) (bool, error) {
	db, err := dbstore.Open(ctx, cfg.Database, cfg.DatabaseWithout...)
	if err != nil {
		return false, err
	}
	defer db.Close()
	head, err := db.Head(ctx)
	return head.Size == 0, err
}
