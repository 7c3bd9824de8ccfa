package hsmstore

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/audit/cosign"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/pincheck"
	"chancery/hsmstore/internal/shares"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// Store is the cluster of HSMs with the keys that they hold. It hands out keys and reports status; administration is in the exported
// fields, which [Open] sets. All of it is safe for concurrent use.
type Store struct {
	Membership *Membership
	Custody    *Custody
	Lifecycle  *Lifecycle
	Imports    *Imports
	Backups    *Backups
	Drift      *DriftChecker
	Bootstrap  *Bootstrap

	ledger      *audit.Ledger
	log         *slog.Logger
	keys        *keyring
	cluster     *cluster
	signingPath *signingPath
	coordinator *coordinator

	reconciled atomic.Bool
	closed     atomic.Bool
	probing    sync.WaitGroup // the work that Run has started in the background
}

// newStore wires the parts together, each from those before it. It starts nothing.
func newStore(ctx context.Context, cfg Config) *Store {
	s := &Store{ledger: cfg.Ledger, log: cfg.Log}
	s.keys = &keyring{byName: map[string]*Key{}}
	approvals := &approvalcheck.Source{
		Ledger: s.ledger, History: cfg.UserLists, Resolutions: cfg.Resolutions, Request: cfg.Request, Start: cfg.Start,
		Signer: cfg.HSMs[0].Signer, // all HSMs of a node have the same signer
	}
	collector := shares.NewCollector(s.ledger, s.log, approvals, cfg.Shares)
	s.cluster = &cluster{
		ledger: s.ledger, log: s.log, keys: s.keys, approvals: approvals, shares: collector,
		configured: cfg.HSMs, signTimeout: cfg.SignTimeout, foreignTokenGrace: cfg.Settle, concurrency: cfg.Concurrency,
		up: make(chan struct{}), syncRequests: make(chan struct{}, 1), reread: cfg.Reread, severalNodes: cfg.Nodes != nil,
	}

	s.cluster.queue.BulkLimit = s.cluster.bulkSlots

	// The context of Open bounds only the startup. The workers run until Close.
	s.cluster.running, s.cluster.cancel = context.WithCancel(context.WithoutCancel(ctx))
	s.signingPath = &signingPath{
		ledgerGates: newLedgerGates(),
		ledger:      s.ledger, log: s.log, keys: s.keys, cluster: s.cluster,
		maxBegun: cfg.Queue, ceremonyOnly: cfg.CeremonyOnly, signingLimits: newSigningLimits(s.cluster, cfg.SigningLimits),
	}
	s.coordinator = &coordinator{log: s.log, keys: s.keys, cluster: s.cluster, signingPath: s.signingPath, nodes: cfg.Nodes}
	s.cluster.logins = pincheck.New(func(ctx context.Context) (func(), error) { return s.coordinator.lock(ctx, shortLockTimeout) })
	s.Custody = &Custody{cluster: s.cluster, approvals: approvals, coordinator: s.coordinator, shares: collector}
	s.Drift = &DriftChecker{
		ledger: s.ledger, log: s.log, keys: s.keys, cluster: s.cluster, signingPath: s.signingPath, coordinator: s.coordinator,
	}

	service, hooks := keybackup.New(keybackup.Config{
		Ledger: s.ledger, Log: s.log, Cluster: backupView{s}, Approvals: approvals, Logins: s.cluster.logins,
		Shares: cfg.Shares, Stored: cfg.Backup, Token: cfg.BackupToken, AtDevice: collector.WaitAtDevice,
	})
	s.Backups = &Backups{Service: service, cluster: s.cluster, hooks: hooks}

	s.Lifecycle = &Lifecycle{
		ledger: s.ledger, log: s.log, keys: s.keys, cluster: s.cluster, approvals: approvals, signingPath: s.signingPath,
		coordinator: s.coordinator, backups: s.Backups,
		inUse: cfg.InUse, recipientsOf: cfg.Backups, copier: transfer.NewCopier(cfg.Log), exportCAKeys: cfg.ExportCAKeys,
	}

	s.Imports = &Imports{
		ledger: s.ledger, log: s.log, keys: s.keys, cluster: s.cluster, approvals: approvals, signingPath: s.signingPath,
		coordinator: s.coordinator, backups: s.Backups, lifecycle: s.Lifecycle,
	}
	s.Membership = &Membership{
		ledger: s.ledger, keys: s.keys, cluster: s.cluster, approvals: approvals, signingPath: s.signingPath, coordinator: s.coordinator,
		custody: s.Custody, backups: s.Backups, lifecycle: s.Lifecycle,
	}
	s.Bootstrap = &Bootstrap{
		ledger: s.ledger, log: s.log, keys: s.keys, cluster: s.cluster, coordinator: s.coordinator, lifecycle: s.Lifecycle,
		membership: s.Membership,
	}
	return s
}

// Open starts one worker per HSM and waits until each is up or has failed. It fails if no HSM comes up, unless Config.MayStartDown is set;
// the error then wraps ErrUnavailable and each HSM's error. An HSM that fails while another works is logged and shows in [Store.HSMs]. HSMs
// are supervised until [Store.Close].
//
// The caller must then call [Store.Reconcile] before it uses any key, and after that keep [Store.Run] running.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	s := newStore(ctx, cfg)

	// A key that cannot be loaded is left out, because no stored object may keep the server from starting (promise P13).
	for _, r := range cfg.Keys {
		k, err := newKey(s.signingPath, r)
		if err != nil {
			s.coordinator.log.Error(unloadableKey, "key", r.Name, "err", err)
			continue
		}
		s.keys.put(k)
	}

	hsms, err := s.cluster.enrolledHSMs(cfg.Enrolled)
	if err != nil {
		return nil, err
	}

	// A retired cluster starts no worker, because another cluster is using its keys.
	if s.cluster.retired.Load() {
		s.cluster.cancel()
		return nil, fmt.Errorf("opening the HSM store: %w", protocol.ErrRetired)
	}

	s.cluster.hsms.Store(&hsms)

	// From here on, this node hears of the entries of others. One sync is requested at once, for what they have changed since the
	// caller read the rows.
	if cfg.Nodes != nil {
		s.ledger.OnForeign(s.coordinator.onForeignEntry)
		s.ledger.OnForeign(s.signingPath.signingLimits.onForeignEntry)
		s.cluster.syncRequests <- struct{}{}
	}

	// After a long absence this takes longer than a worker may wait. Any other failure shows when the workers start, or at a signature.
	followErr := s.cluster.approvals.Follow(ctx, nil)
	if errors.Is(followErr, audit.ErrOtherHistory) {
		s.cluster.cancel()
		return nil, followErr
	}
	if followErr != nil {
		s.log.Warn("the signer cannot follow the audit log", "err", followErr)
	}

	var runs []*supervision
	for _, m := range hsms {
		if m.state == Starting {
			runs = append(runs, m.launch(s.cluster.running))
		} else if m.state == Out && !s.Membership.hasAllKeys(m) {
			m.setState(Out, errors.New("it lacks keys, as after an hsm add that failed; run chancery hsm add again"))
		}
	}

	for _, r := range runs {
		select {
		case <-r.settled:
		case <-ctx.Done():
			s.Close()
			return nil, ctx.Err()
		}
	}

	// One HSM is enough to start with. The supervisors of the other HSMs keep trying.
	s.cluster.awaitToken(ctx)
	if !s.cluster.anyUp() {
		err := s.whyNoneIsUp(cfg.Enrolled != nil)

		// Only an outage ends by itself.
		isOutage := cfg.Enrolled != nil && !NeedsPerson(err)
		historyCompared := followErr == nil || s.cluster.approvals.IsOutage(followErr)
		if !isOutage || !historyCompared || !cfg.MayStartDown {
			s.Close()
			return nil, fmt.Errorf("opening the HSM store: %w", err)
		}
		s.log.Error("starting without an HSM: the last CRLs are served, and nothing is signed until an HSM answers", "err", err)
	}

	if cfg.Nodes != nil {
		s.cluster.background(s.coordinator.followNodes)
	}
	return s, nil
}

// whyNoneIsUp returns an error that wraps ErrUnavailable and the error of each HSM.
func (s *Store) whyNoneIsUp(enrolled bool) error {
	err := fmt.Errorf("%w: no HSM came up", ErrUnavailable)
	for _, st := range s.HSMs() {
		err = fmt.Errorf("%w; HSM %s: %w", err, st.Name, st.whyNotUp())
	}

	switch {
	case errors.Is(err, protocol.ErrSigner):
		return fmt.Errorf("%w. Start the service chancery-hsm, and read its log", err)
	case enrolled && !errors.Is(err, ErrPIN):
		return fmt.Errorf("%w. If every HSM is permanently lost, see chancery recover --help", err)
	}
	return err
}

// Close stops the workers. Signatures that are in progress fail; stop the callers first.
func (s *Store) Close() error {
	s.closed.Store(true)
	s.cluster.cancel()
	s.cluster.wg.Wait()
	for _, m := range s.cluster.list() {
		m.endKeeper()
	}
	return nil
}

// HSMs returns the state of every HSM, in the order of the configuration.
func (s *Store) HSMs() []HSMStatus {
	out := make([]HSMStatus, 0, len(s.cluster.list()))
	for _, m := range s.cluster.list() {
		out = append(out, m.publicStatus())
	}
	return out
}

// Ready reports whether certificates can be signed: with each issuer's key, and with one of the checkpoint keys, on at least one HSM. Keys
// of offline HSMs do not count. Nor do ML-DSA keys while another issuer's key can sign: few HSMs may have them, and their loss must not
// take a node away from all other clients. Other keys are in [Store.Idle].
func (s *Store) Ready() bool {
	if s.cluster.retired.Load() || !s.cluster.anyUp() {
		return false
	}

	var someCheckpointKey, someIssuer, missesMLDSA bool
	for _, k := range s.keys.all() {
		switch {
		case !k.usable():
		case k.purpose == audit.PurposeCheckpoint:
			someCheckpointKey = someCheckpointKey || s.cluster.canSign(k)
		case k.purpose != audit.PurposeIssuer:
		case s.cluster.canSign(k):
			someIssuer = true
		case s.cluster.offlineHolder(k) != nil, k.AwaitsOfflineHSM():
			// It is normal that an offline issuer cannot sign.
		case keyalg.IsMLDSA(k.alg.Name):
			missesMLDSA = true
		default:
			return false
		}
	}

	if s.closed.Load() || !someCheckpointKey {
		return false
	}
	return someIssuer || !missesMLDSA
}

// Idle returns the names of the usable keys with which no HSM can sign at the moment. It leaves out the keys that [Store.Ready] evaluates,
// probe keys, and the keys of offline HSMs.
func (s *Store) Idle() (out []string) {
	for _, k := range s.keys.all() {
		switch k.purpose {
		case audit.PurposeIssuer, audit.PurposeCheckpoint, audit.PurposeProbe:
		default:
			unreachable := k.usable() && !s.cluster.canSign(k)
			if unreachable && s.cluster.offlineHolder(k) == nil {
				out = append(out, k.name)
			}
		}
	}
	return out
}

// Key returns a key that is proved and so may be used; else the error wraps ErrNoKey.
func (s *Store) Key(name string) (*Key, error) {
	k := s.keys.lookup(name)
	switch {
	case k == nil:
		return nil, fmt.Errorf("%w: %q", ErrNoKey, name)
	case k.ShownState() != KeyUsable:
		return nil, stateError{name, k.ShownState()}
	}
	return k, nil
}

// KeyInAnyState is [Store.Key], also for a key that is disabled or otherwise refuses to sign.
func (s *Store) KeyInAnyState(name string) (*Key, error) {
	if k := s.keys.lookup(name); k != nil {
		return k, nil
	}
	return nil, fmt.Errorf("%w: %q", ErrNoKey, name)
}

// Keys lists all keys by name, including keys that are not usable yet.
func (s *Store) Keys() []KeyInfo {
	limits, _ := s.signingPath.signingLimits.enforced() // the check of a message reports the error

	out := []KeyInfo{}
	for _, k := range s.keys.all() {
		info := KeyInfo{KeyRecord: k.record(), Uses: k.uses.Load()}
		if at := k.lastUse.Load(); at > 0 {
			info.LastUse = time.Unix(0, at).UTC()
		}

		for _, m := range s.cluster.list() {
			if m.canSign(k) {
				info.Ready = append(info.Ready, m.cfg.Name)
			}
		}

		info.Witnesses = limits.Witnesses(k.name)
		info.Unwitnessed = s.signingPath.whyUnwitnessed(info.Witnesses)
		out = append(out, info)
	}

	return out
}

// PurposeOf returns what a key, named by the SHA-256 of its SPKI, is or was for; 0: it is not in the cluster.
func (s *Store) PurposeOf(spki [32]byte) audit.Purpose {
	if k := s.keys.withSPKIHash(spki); k != nil {
		return k.purpose
	}
	return 0
}

// KeyInfo is a key's current state.
type KeyInfo struct {
	KeyRecord
	Ready []string // HSMs where the key can sign at this moment

	Witnesses   *cosign.Quorum // the witnesses that must have seen what the key signs; nil: none
	Unwitnessed error          // why the witnesses would not cosign now

	Uses    uint64    // signatures by this node since its start, probes included
	LastUse time.Time // of these; zero: there was none
}

// Run does the store's periodic work until ctx is done. It probes idle HSMs, closes intents that were left open, checks the tokens for
// drift, and records how many signatures were made without an intent.
//
// When ctx is done, it deactivates offline HSMs and records the last counts. The audit log must still be running then, or those counts are
// only logged.
func (s *Store) Run(ctx context.Context) error {
	if !s.reconciled.Load() {
		return errors.New("the HSM store cannot run before it is reconciled")
	}

	if s.cluster.approvals.Signer.IsRemote() {
		s.probing.Go(func() { s.keepSignerFollowing(ctx) })
	}

	s.Custody.recordCrashedActivations(ctx)
	probes := time.NewTicker(probeInterval)
	defer probes.Stop()

	hour := time.NewTicker(countsInterval)
	defer hour.Stop()

	sweep := time.NewTicker(sweepInterval)
	defer sweep.Stop()

	warnings := time.NewTicker(meteredInterval)
	defer warnings.Stop()

	check := time.NewTimer(firstDriftDelay)
	defer check.Stop()

	for skipped := false; ; {
		select {
		case <-probes.C:
			s.probeIdle(ctx)

			// A finding about an unknown key should not last until the next hourly check once the key has become known.
			if s.Drift.outdated() {
				check.Reset(0)
			}
			if s.cluster.awaitsWarnings() {
				s.probing.Go(func() { s.Drift.verifyIfWarningsChanged(ctx) })
			}
		case <-warnings.C:
			s.probing.Go(func() { s.Drift.verifyIfWarningsChanged(ctx) })
		case <-sweep.C:
			s.signingPath.sweep(ctx, sweepAge)
		case <-hour.C:
			// An idle node skips every second entry of counts. The audit log's sweeper allows 135 minutes between two such entries.
			skipped = !s.signingPath.usedSinceCounts.Swap(false) && !skipped
			if !skipped {
				s.HourlyCounts(ctx)
			}
		case <-check.C:
			s.probing.Go(func() { s.Drift.verifyAndLog(ctx) })
			check.Reset(driftInterval)
		case <-ctx.Done():
			s.Custody.deactivateAll(context.WithoutCancel(ctx), "the server stops")
			s.probing.Wait()
			s.HourlyCounts(context.WithoutCancel(ctx))
			return nil
		}
	}
}

// Find lists the keys that a text may refer to: a name, a prefix of the hex SHA-256 of the SPKI (four digits or more), or a
// CKA_ID in hex. No match is not an error.
func (s *Store) Find(query string) (out []KeyInfo) {
	q := strings.ToLower(strings.TrimSpace(query))
	for _, info := range s.Keys() {
		k, err := s.keys.require(info.Name)
		if err != nil {
			continue
		}
		ckaID := hex.EncodeToString(k.objectsRequest().CKAID)
		byHash := len(q) >= 4 && strings.HasPrefix(hex.EncodeToString(k.spkiHash[:]), q)
		byCKAID := q != "" && q == ckaID
		if q == k.name || byHash || byCKAID {
			out = append(out, info)
		}
	}

	return out
}
