package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/responder"
	"chancery/cmd/internal/config"
	"chancery/dbstore"
	"chancery/enrol/devices"
	"chancery/enrol/mounts"
	"chancery/enrol/scep"
	"chancery/internal/exit"
	"chancery/ops/algorithms"
	"chancery/ops/backup"
	"chancery/ops/cas"
	"chancery/ops/successors"
	"chancery/signing"
	"chancery/sshca"
	"chancery/web"
	"chancery/web/bodies"
	"chancery/web/console/kit"
	"chancery/web/landing"
)

// Serve runs the production CA that a configuration file describes, until ctx is done.
func Serve(ctx context.Context, file string, o Options) error {
	cfg, err := config.LoadChecked(file)
	if err != nil {
		return err
	}
	if err := cfg.CheckProduction(); err != nil {
		return err
	}
	l, err := listen(cfg, nil, nil)
	if err != nil {
		return err
	}
	defer l.close()
	s := newServer(cfg, o)
	s.settings, s.reload = []string{file}, func() (*config.Config, error) { return config.LoadChecked(file) }
	if err := s.startWithRetry(ctx, s.startServing); err != nil {
		return errors.Join(err, s.close())
	}
	page := landingPage(s.authority.Registry,
		"REQUESTS_CA_BUNDLE="+kit.Shell{}.ClientRoot()+" certbot certonly --standalone --server "+cfg.PublicURL+
			`/acme/directory -d "$(hostname -f)"`)
	err = s.serve(ctx, l, page, func() {
		s.log.Info("serving", "version", s.build, "acme", cfg.PublicURL+"/acme/directory", "root_sha256", page.RootFingerprint)
		notifyReady()
	})
	return errors.Join(err, s.close())
}

// landingPage describes the default issuer and its root.
func landingPage(registry *ca.Registry, certbot string) landing.Page {
	issuers, root := registry.MainChain()
	return landing.Page{CertbotLine: certbot, Issuers: issuers, RootFingerprint: Fingerprint(root)}
}

// journaledSize returns how many entries an intent journal knows, or 0 if it cannot be read.
func journaledSize(path string) uint64 {
	j, err := audit.InspectJournal(path)
	if err != nil {
		return 0
	}
	defer j.Close()
	return j.Base()
}

// startServing brings everything up to the point where the listeners may answer.
func (s *server) startServing(ctx context.Context) error {
	empty, err := ledgerIsEmpty(ctx, s.cfg)
	if err != nil {
		return err
	}
	if known := journaledSize(s.cfg.Ledger.Journal); empty && known > 0 {
		return exit.Errorf(exit.Config, "the database is empty, but the intent journal records %d entries: the database was lost. "+
			"Put a copy of it back, or restore from a backup token (docs/operating/recovery.md)", known)
	}
	if empty {
		return exit.Errorf(exit.Config, "the database holds no ledger yet; create the CA first: chancery init --config FILE")
	}
	if err := s.openAndReconcile(ctx); err != nil {
		return err
	}
	leaf, err := s.ledger.Leaf(ctx, 0)
	if err != nil {
		return err
	}
	if !forProduction(leaf) {
		return exit.Errorf(exit.Config, "the ledger was started by chancery dev and is permanently marked as such; use another database")
	}
	whole, err := s.genesisFinished(ctx)
	if err != nil {
		return err
	}
	if !whole {
		if err := notRestored(leaf); err != nil {
			return err
		}
		return exit.Errorf(exit.Config,
			"chancery init was interrupted, or an older version made this CA; run chancery init once more with the same configuration, "+
				"officers and quorum")
	}
	return s.buildCA(ctx)
}

// serve runs the CA until ctx is done, then finishes what is in flight.
func (s *server) serve(ctx context.Context, l listeners, page landing.Page, ready func()) error {
	shell := s.shell(page)
	page.Program = shell.Program("chancery")
	if !s.dev {
		page.TrustLine = string(shell.Bootstrap(shell.ClientRoot()))
	}
	f, err := s.newServices(ctx, l, page)
	if err != nil {
		return err
	}
	pages, err := s.newConsole(ctx, f)
	if err != nil {
		return err
	}
	edge, err := s.newEdge(ctx, f, pages.Handler())
	if err != nil {
		return err
	}

	// The edge drains first; the loops behind it end when it has, so that a request
	// in flight still finds everything it needs.
	back, stopBack := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBack()
	g, back := errgroup.WithContext(back)
	for _, loop := range []func(context.Context) error{
		s.authority.Publisher.Run,
		f.ocsp.Run,
		s.authority.Inventory.RunInventory,
		useCounter(s).Run,
		f.drills.Run,
		f.acmeServer.Run,
		f.board.Run,
		s.checkpoint.Run,
		s.ledger.RunRefusals,
		s.ledger.RunRetention,
		s.sweeper.Run,
		s.archiver.Run,
		s.outbound.jobs.Run,
		s.outbound.notices.Run,
		func(ctx context.Context) error { return s.outbound.watcher.Run(ctx, s.log) },
		f.own.run,
		s.successors.Run,
		s.clock.run,
		s.runBackups,
		s.health.Run,
	} {
		g.Go(func() error { return loop(back) })
	}
	if s.shortcuts != nil {
		g.Go(func() error { return s.shortcuts.run(back) })
	}
	if l.metrics != nil {
		g.Go(func() error {
			return serveMetrics(back, l.metrics, s.log,
				buildMetric(s.build), hsmMetrics{s.hsm.Stats}, ledgerMetrics{s.sweeper.State}, copyMetrics{s.outbound.copies.States},
				healthMetrics{s.health.Report, s.outbound.jobs.Counts, s.db.Inventory().Expiry, s.log},
				trafficMetrics{edge.Traffic, s.authority.Issued}, archiveMetrics{s.archiver.State})
		})
	}
	g.Go(func() error { // if the ledger stops, so does the server
		select {
		case err := <-s.ledgerDone:
			s.ledgerDone <- err // for close
			return err
		case <-back.Done():
			return nil
		}
	})
	front, stopFront := context.WithCancel(ctx)
	defer stopFront()
	context.AfterFunc(back, stopFront) // a loop that failed ends the server
	g.Go(func() error { return pages.Run(front) })
	g.Go(func() error {
		defer stopBack()
		return edge.Run(front, web.Listeners{HTTPS: l.https, HTTP: l.http, Admin: l.admin, Programs: l.programs, EST: l.est})
	})
	widenHeap()
	ready()
	return g.Wait()
}

// services are what only a serving CA has. The API and the console share them.
type services struct {
	landing    landing.Page
	acmeServer *acme.Server
	ocsp       *responder.Responder
	own        *ownCert
	tsa        *signing.Authority
	board      *admin.Board
	enrolments *admin.Enrolments
	machines   *admin.Machines
	logins     *logins.Service
	workloads  *workload.Service
	mounts     *mounts.Service
	devices    *devices.Service
	bodies     *bodies.Budget
	scep       *scep.Server
	ssh        *sshca.Service
	planner    cas.Planner
	drills     *cas.Drills
	algorithms *algorithms.Service
}

func (s *server) newServices(ctx context.Context, l listeners, page landing.Page) (*services, error) {
	acmeServer, err := s.newACME(ctx, l)
	if err != nil {
		return nil, err
	}
	s.office = acmeServer.Office
	if err := s.outbound.trust(s.authority.Registry.Roots(), l); err != nil {
		return nil, err
	}
	if err := s.outbound.publish.Start(ctx); err != nil {
		s.log.Warn("published files could not be queued for resending at this start", "err", err)
	}
	own, err := s.ownCertificate(ctx)
	if err != nil {
		return nil, err
	}
	tsa, stamps, err := s.stamping()
	if err != nil {
		return nil, err
	}
	spool := signing.NewSpool(s.cfg.Signing.Spool, s.cfg.Signing.MaxFileBytes())
	s.files = signing.New(signing.Config{Keys: s.hsm, CA: s.authority, Ledger: s.ledger, Storage: s.db, Policy: s.signingPolicy,
		Schedules: s.policies.InForce, Stamps: stamps, Spool: spool, API: s.cfg.PublicURL})
	board, err := s.newBoard(ctx)
	if err != nil {
		return nil, err
	}
	workloads, err := newWorkloads(ctx, s, board)
	if err != nil {
		return nil, err
	}
	s.workloads = workloads
	planner := s.planner
	s.successors = successors.New(planner, board, s.machines(board), s.log)
	if err := s.successors.Check(ctx); err != nil { // before the first client asks how things stand
		s.log.Warn("requests for successors are not prepared yet", "err", err)
	}
	s.outbound.watcher = newEndpointWatcher(s)
	enrolment, ssh := newEnrolment(s, l, s.machines(board), workloads)
	s.ssh = ssh
	scepServer := &scep.Server{Devices: enrolment, CA: s.authority, Keys: s.hsm, Setting: s.setting, Node: s.cfg.NodeID}
	s.health = newHealth(s, own, s.machines(board), workloads, ssh, scepServer)
	records := cas.Records{Head: s.ledger.Head, Search: s.db.Searched(), Leaves: s.db.Leaves, Window: s.db.ACME().ACMEWindow}
	return &services{
		ocsp:    responder.New(responder.Config{CA: s.authority, Keys: s.hsm, Ledger: s.ledger, Storage: s.db.CA(), Log: s.log}),
		landing: page, acmeServer: acmeServer, own: own, tsa: tsa,
		board: board, enrolments: s.enrolments(board), machines: s.machines(board),
		logins:    &logins.Service{Ledger: s.ledger, Storage: dbstore.Logins{Store: s.db}, Rosters: board.Rosters, Now: time.Now},
		workloads: workloads,
		mounts: mounts.New(mounts.Config{
			CA: s.authority, Policies: s.policies.InForce, Accounts: s.db.Admin().LiveMachines, Dev: s.dev, Now: time.Now,
		}),
		devices: enrolment, scep: scepServer, ssh: ssh,
		bodies:  bodies.New(bodies.DefaultLimits(s.cfg.Signing.MaxFileBytes())),
		planner: planner, drills: cas.NewDrills(planner, records, s.log),
		algorithms: &algorithms.Service{
			Certificates: dbstore.ValidCertificates(s.db), Issuers: s.authority.Registry.Issuers, Keys: keyLife(s).List, Now: time.Now,
		},
	}, nil
}

func (s *server) backups() *backup.Service {
	access := backup.Access{
		Policies: s.policies.InForce, Machines: s.db.Admin().LiveMachines, Accounts: s.db.ACME().ACMEAccounts, Pepper: s.sealer.Pepper,
		Tenants: s.db.Uses(),
	}
	return &backup.Service{HSM: s.hsm, Authority: s.authority, Ledger: s.ledger, Checkpoints: s.checkpoint, Keyless: s.keyless,
		Rows: backup.Rows{Storage: s.db.CA(), Leaves: s.db.Leaves, Rosters: s.db.Admin().Rosters, Access: access,
			SSHRevoked: s.sshRevoked.All}}
}

func (s *server) runBackups(ctx context.Context) error {
	return s.backups().RunDaily(ctx, s.cfg.HSM.BackupDir, s.outbound.copies, &s.unwrittenBackup, s.log)
}

// Fingerprint returns the SHA-256 of a certificate, in hex pairs with colons.
func Fingerprint(der []byte) string {
	if der == nil { // the default issuer did not load, or was not restored
		return "none"
	}
	sum := sha256.Sum256(der)
	parts := make([]string, len(sum))
	for i, b := range sum {
		parts[i] = fmt.Sprintf("%02X", b)
	}
	return strings.Join(parts, ":")
}

// forProduction reports whether entry 0 marks its ledger as one for production.
func forProduction(genesis audit.Leaf) bool {
	mode, _ := genesis.Uint(audit.TagMode)
	return mode == audit.ModeProduction
}
