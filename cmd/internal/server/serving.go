package server

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/workload"
	"chancery/ca/endpoint"
	"chancery/ca/responder"
	"chancery/enrol/devices"
	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/ops/admintoken"
	"chancery/ops/algorithms"
	"chancery/ops/audittask"
	"chancery/ops/cas"
	"chancery/ops/setup"
	"chancery/ops/successors"
	"chancery/signing"
	"chancery/sshca"
	"chancery/web"
	"chancery/web/bodies"
	"chancery/web/landing"
)

// servingCA is the third stage: the open CA with the approvals service, the features, health, and what answers on the listeners.
type servingCA struct {
	*openCA
	listeners listeners
	landing   landing.Page
	shortcuts *devShortcuts // nil in production

	own    *ownCert
	bodies *bodies.Budget

	// Who may do what.
	adminToken      *admintoken.Token
	approvals       *admin.Approvals
	enrolments      *admin.Enrolments
	serviceAccounts *admin.ServiceAccounts
	logins          *logins.Service
	workloads       *workload.Service

	// The features, and their services that other parts use.
	features []servedFeature
	acme     *acme.Server
	files    *signing.Signer
	releases *signing.Releases
	devices  *devices.Service
	ssh      *sshca.Service
	mounts   *mounts.Service
	edge     *web.Server // the protocols of other products ask it who a caller is

	connections *setup.Service
	ocsp        *responder.Responder
	drills      *cas.Drills
	algorithms  *algorithms.Service
	auditTasks  *audittask.Queue
	successors  *successors.Service
	endpoints   *endpoint.Watcher
	health      healthViews

	unwrittenBackup atomic.Pointer[error] // from the daily backup, for health
}

// crlPatience is how long a start waits for new CRLs. If no HSM answers, the old CRLs are better than none.
const crlPatience = 5 * time.Second

// serve runs the CA until ctx is done, then finishes what is in flight. It calls ready when the listeners answer.
func (s *openCA) serve(ctx context.Context, l listeners, page landing.Page, shortcuts *devShortcuts, ready func()) error {
	if err := s.adoptOldDatabase(ctx); err != nil {
		return err
	}

	shell := s.shell(page)
	page.Program = shell.Program("chancery")
	if !s.dev {
		page.TrustLine = string(shell.Bootstrap(shell.ClientRoot()))
	}

	serving, err := s.newServing(ctx, l, page, shortcuts)
	if err != nil {
		return err
	}

	shared := serving.consoleServices()
	featureAPI, featurePages := serving.featureHandlers(shared)
	pages, err := serving.newConsole(ctx, shared, featurePages)
	if err != nil {
		return err
	}
	if err := serving.buildEdge(ctx, pages.Handler(), featureAPI); err != nil {
		return err
	}

	return serving.run(ctx, pages.Run, ready)
}

// newServing builds the services that the API and the console share.
func (s *openCA) newServing(ctx context.Context, l listeners, page landing.Page, shortcuts *devShortcuts) (*servingCA, error) {
	if err := s.network.SetListeners(ownAddresses(l)); err != nil {
		return nil, err
	}
	if err := s.network.Trust(s.authority.Registry.Roots()); err != nil {
		return nil, err
	}
	if err := s.outbound.publish.Start(ctx); err != nil {
		s.log.Warn("published files could not be queued for resending at this start", "err", err)
	}
	if err := s.outbound.notifications.Start(ctx); err != nil {
		s.log.Warn("queued notifications keep their times at this start", "err", err)
	}

	own, err := s.ownCertificate(ctx)
	if err != nil {
		return nil, err
	}

	serving := &servingCA{openCA: s, listeners: l, landing: page, shortcuts: shortcuts, own: own}
	serving.bodies = bodies.New(bodies.DefaultLimits(s.cfg.Signing.MaxFileBytes()))

	// The features need to know who calls, and the approvals service needs to know what the features let officers decide.
	for _, step := range []func(context.Context) error{serving.buildAccounts, serving.buildFeatures, serving.buildApprovals} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}

	serving.buildWatchers(ctx)
	return serving, nil
}

// buildWatchers builds what looks at the CA and reports on it.
func (s *servingCA) buildWatchers(ctx context.Context) {
	s.ocsp = responder.New(responder.Config{CA: s.authority, Keys: s.hsm, Ledger: s.ledger, Storage: s.db.CA(), Log: s.log})

	records := cas.Records{Ledger: s.ledger, Search: s.db.Searched(), Entries: s.db, Windows: s.db.ACME()}
	s.drills = cas.NewDrills(s.planner, s.drill, records, s.log)
	s.auditTasks = s.newAuditTasks()
	s.algorithms = &algorithms.Service{
		Certificates: s.db.CA().Valid(), Issuers: s.authority.Registry.Issuers, Keys: s.keyService().List, Now: time.Now,
	}
	s.endpoints = &endpoint.Watcher{
		Results: s.db.Inventory().Endpoints, Certificate: s.authority.Inventory.CertificateByDER, Roots: s.authority.Registry.Roots,
		Write: s.ledger.Write, Dial: s.outbound.endpoints.DialContext,
	}

	s.successors = successors.New(s.planner, s.approvals, s.serviceAccounts, s.fixes(), s.log)
	if err := s.successors.Check(ctx); err != nil { // before the first client asks how things stand
		s.log.Warn("requests for successors are not prepared yet", "err", err)
	}

	s.health = s.newHealth()
	s.outbound.troubles = s.health.troubles
}

// loops returns the background work. Each runs until its context is done, and an error stops the server.
func (s *servingCA) loops() []feature.Loop {
	loops := []feature.Loop{
		s.crls.Run,
		s.ocsp.Run,
		s.authority.Inventory.RunInventory,
		s.useCounter().Run,
		s.drills.Run,
		s.auditTasks.Run,
		s.approvals.Run,
		s.checkpoint.Run,
		s.witnesses.Run,
		s.ledger.RunRefusals,
		s.ledger.RunRetention,
		s.sweeper.Run,
		s.tables.runProtected,
		s.tables.runTagged,
		s.watchPages,
		s.archiver.Run,
		s.followRoots,
		s.followHSMModels,
		s.outbound.jobs.Run,
		s.outbound.notifications.Run,
		func(ctx context.Context) error { return s.endpoints.Run(ctx, s.log) },
		s.own.run,
		s.successors.Run,
		s.offerSigningLimits,
		s.clock.run,
		s.runBackups,
		s.sets.Run,
		s.watchForRollback,
		s.runHealth,
		s.awaitLedger,
	}
	for _, f := range s.featuresOn() {
		loops = append(loops, f.Loops...)
	}

	if s.shortcuts != nil {
		loops = append(loops, s.shortcuts.run)
	}
	if s.listeners.metrics != nil {
		loops = append(loops, func(ctx context.Context) error {
			return serveMetrics(ctx, s.listeners.metrics, s.log,
				buildMetric(s.build), hsmMetrics{s.hsm.Stats}, ledgerMetrics{s.sweeper.State}, copyMetrics{s.outbound.copies.States},
				healthMetrics{s.health.Report, s.outbound.jobs.Counts, s.db.Inventory().Expiry, s.log},
				trafficMetrics{s.edge.Traffic, s.authority.Issued}, archiveMetrics{s.archiver.State}, setMetrics{s.sets.States})
		})
	}
	return loops
}

// awaitLedger returns the error with which the audit log has stopped, so that the server stops too.
func (s *storage) awaitLedger(ctx context.Context) error {
	select {
	case err := <-s.ledgerDone:
		s.ledgerDone <- err // for close
		return err
	case <-ctx.Done():
		return nil
	}
}

// run starts the background work and the listeners. On shutdown the HTTP server drains first, and the loops behind it stop afterwards, so
// that a request in flight still finds everything that it needs.
func (s *servingCA) run(ctx context.Context, console feature.Loop, ready func()) error {
	s.hsm.UseWitnesses(s.witnessWaiter())
	s.backupWriter = s.sets

	back, stopBack := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBack()
	g, back := errgroup.WithContext(back)
	for _, loop := range s.loops() {
		g.Go(func() error { return loop(back) })
	}

	// Clients wait in the listeners' queues meanwhile.
	forCRLs, stopWaiting := context.WithTimeout(ctx, crlPatience)
	s.crls.AwaitFirstRound(forCRLs)
	stopWaiting()

	front, stopFront := context.WithCancel(ctx)
	defer stopFront()
	context.AfterFunc(back, stopFront) // a loop that failed stops the server
	g.Go(func() error { return console(front) })
	g.Go(func() error {
		defer stopBack()
		l := s.listeners
		return s.edge.Run(front, web.Listeners{HTTPS: l.https, HTTP: l.http, Admin: l.admin, Programs: l.programs, EST: l.est})
	})

	ready()
	return g.Wait()
}
