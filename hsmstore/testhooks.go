package hsmstore

import (
	"context"
	"crypto"
	"fmt"
	"log/slog"
	"os"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
)

// This file gives the package's external tests access to its internals. It is not an export_test.go, because Go would then compile
// every package between this one and dbstore again for the test binary. Only tests may use it (TestHooksAreForTestsOnly).

// StoreHooks are the internals of a [Store]. Some of them call a worker without the checks of [Key.Begin].
type StoreHooks struct{ *Store }

// ForTest returns the internals of a store.
func ForTest(s *Store) StoreHooks { return StoreHooks{s} }

// SignRaw sends a message to the workers under a made-up intent.
func (s StoreHooks) SignRaw(ctx context.Context, k *Key, intent uint64, message []byte) ([]byte, error) {
	return s.signingPath.sign(ctx, &signJob{key: k, intent: intent, message: message, digest: k.alg.Digest(message), maxAttempts: 3})
}

// SignExempt sends a checkpoint or probe.
func (s StoreHooks) SignExempt(ctx context.Context, k *Key, message []byte) ([]byte, error) {
	exempt := keyuse.KindProbe
	if k.purpose == audit.PurposeCheckpoint {
		exempt = keyuse.KindCheckpoint
	}
	return s.signingPath.sign(ctx,
		&signJob{key: k, intent: audit.NoIndex, message: message, digest: k.alg.Digest(message), maxAttempts: 3, exempt: exempt})
}

// SignOn is SignRaw on one HSM.
func (s StoreHooks) SignOn(ctx context.Context, k *Key, hsmName string, intent uint64, message []byte) ([]byte, error) {
	return s.signingPath.sign(ctx,
		&signJob{key: k, intent: intent, message: message, digest: k.alg.Digest(message), maxAttempts: 1, onlyOn: s.cluster.hsm(hsmName)})
}

// AskWorker sends a message to a worker and returns its answer as it is. Benchmarks measure the path to the HSM with it.
func (s StoreHooks) AskWorker(ctx context.Context, k *Key, intent uint64, message []byte) ([]byte, error) {
	r := &signJob{key: k, intent: intent, message: message}
	m, l, err := s.signingPath.chooseOrWait(ctx, r, nil)
	if err != nil {
		return nil, err
	}

	f, err := s.cluster.roundTrip(m, l, r.frame, s.cluster.signTimeout)
	if err != nil {
		return nil, err
	}
	if f.Op != protocol.StatusOK {
		return nil, fmt.Errorf("status %d: %s", f.Op, f.Payload)
	}

	return f.Payload, nil
}

// AnyKey returns a key even if it is a probe key or not usable.
func (s StoreHooks) AnyKey(name string) *Key {
	return s.keys.lookup(name)
}

// ProbeNow probes idle HSMs at once.
func (s StoreHooks) ProbeNow(ctx context.Context) {
	for _, m := range s.cluster.list() {
		m.lastUse.Store(0)
	}
	s.probeIdle(ctx)
	s.probing.Wait()
}

// ProbeSpec returns the probe key that an HSM gets when it joins; its name is new if an HSM of that name has left before.
func (s StoreHooks) ProbeSpec(hsmName string) KeySpec { return s.keys.probeSpec(hsmName) }

// CheckPINHourly is the periodic check of the PIN of an HSM that logged in long ago.
func (s StoreHooks) CheckPINHourly(ctx context.Context, hsmName string) error {
	m := s.cluster.hsm(hsmName)
	m.mu.Lock()
	m.since = m.since.Add(-driftInterval)
	m.mu.Unlock()
	return s.Drift.checkPIN(ctx, m, true)
}

// WorkerProcess returns the process of an HSM's worker.
func (s StoreHooks) WorkerProcess(hsmName string) *os.Process {
	m := s.cluster.hsm(hsmName)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.link == nil {
		return nil
	}
	p, _ := os.FindProcess(m.link.Proc.Pid()) // it does not fail on Unix
	return p
}

// SupervisionEnded returns a channel that is closed when nothing starts workers for an HSM any more.
func (s StoreHooks) SupervisionEnded(hsmName string) <-chan struct{} {
	m := s.cluster.hsm(hsmName)
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.run.ended
}

// Sweep closes open intents without waiting for its turn or for their age.
func (s StoreHooks) Sweep(ctx context.Context) { s.signingPath.sweep(ctx, 0) }

// Waiting reports how many operations are begun and how many signatures run.
func (s StoreHooks) Waiting() (begun int64, running int) {
	_, running = s.cluster.queue.Depth()
	return s.signingPath.begun.Load(), running
}

// OwnIntents returns how many intents this process means to close itself.
func (s StoreHooks) OwnIntents() (n int) {
	for range s.signingPath.ownIntents.Range {
		n++
	}
	return n
}

// Supervised reports whether workers are being started for an HSM.
func (s StoreHooks) Supervised(hsmName string) bool {
	m := s.cluster.hsm(hsmName)
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.run == nil {
		return false
	}
	select {
	case <-m.run.ended:
		return false
	default:
		return true
	}
}

// Sync applies what the other nodes have decided.
func (s StoreHooks) Sync(ctx context.Context) error { return s.coordinator.sync(ctx) }

// TakeSyncRequest reports whether the store has asked for a [StoreHooks.Sync] since the last call.
func (s StoreHooks) TakeSyncRequest() bool {
	select {
	case <-s.cluster.syncRequests:
		return true
	default:
		return false
	}
}

// CheckPeriodically is the hourly drift check.
func (s StoreHooks) CheckPeriodically(ctx context.Context) { s.Drift.verifyAndLog(ctx) }

// CheckWarnings is the drift check that follows a change of a module's warnings.
func (s StoreHooks) CheckWarnings(ctx context.Context) { s.Drift.verifyIfWarningsChanged(ctx) }

// DriftIsOutdated reports whether the next drift check is brought forward.
func (s StoreHooks) DriftIsOutdated() bool { return s.Drift.outdated() }

// HSMHooks are the estimates by which an HSM is chosen and probed.
type HSMHooks struct{ hsm *hsm }

// HSM returns those of one HSM.
func (s StoreHooks) HSM(name string) HSMHooks { return HSMHooks{s.cluster.hsm(name)} }

// Latency returns how long a signature is expected to take.
func (h HSMHooks) Latency() time.Duration { return time.Duration(h.hsm.latency.Load()) }

// SetLatency changes that.
func (h HSMHooks) SetLatency(d time.Duration) { h.hsm.latency.Store(int64(d)) }

// LastUse returns when the HSM last gave a good answer.
func (h HSMHooks) LastUse() time.Time { return time.Unix(0, h.hsm.lastUse.Load()) }

// BulkSlots returns how many bulk signatures may be in progress beside others.
func (s StoreHooks) BulkSlots() int { return s.cluster.bulkSlots() }

// StatsForTest returns the counters of an HSM whose signatures took these times.
func StatsForTest(times ...time.Duration) HSMStats {
	var counter signatureCounter
	for _, took := range times {
		counter.Signed(Use{}, took)
	}
	return counter.Snapshot()
}

// GenesisOfOld is a genesis as it was before HSMs generated checkpoint keys of their own: one key for all of them.
func (s StoreHooks) GenesisOfOld(ctx context.Context, grant *admin.Grant, g audit.Genesis, checkpoint KeySpec, more ...KeySpec) error {
	return s.Bootstrap.genesis(ctx, grant, g, append([]KeySpec{checkpoint}, more...))
}

// SetRole changes the role of an HSM in the store, and not on its token.
func (s StoreHooks) SetRole(hsmName string, r Role) { s.cluster.hsm(hsmName).cfg.Role = r }

// MarkDrift takes a key out of use on an HSM, as the drift check does when its proof fails.
func (s StoreHooks) MarkDrift(hsmName, key, why string) {
	s.cluster.hsm(hsmName).markDrift(s.keys.lookup(key), why)
}

// SetPinnedForTest makes the store expect the signatures of another key.
func SetPinnedForTest(k *Key, pub crypto.PublicKey) { k.pub = pub }

// SetStateForTest changes a key's state in memory, as a sync does.
func SetStateForTest(k *Key, to KeyState) { k.setState(to) }

// SignJobForTest returns a pointer to a request for one signature, and the function that verifies the answer to it.
func SignJobForTest(alg *keyalg.Algorithm, pub crypto.PublicKey, digest []byte) (job any, verify func([]byte) bool) {
	j := &signJob{key: &Key{alg: alg, pub: pub}, digest: digest}
	return j, j.verifyAnswer
}

// NodeHooks are a store with the key "k" and the HSM "beta", but no worker, for tests of how a node follows the other nodes.
type NodeHooks struct {
	StoreHooks
	key *Key
	hsm *hsm
}

// NodeForTest returns such a store, on an audit log that is empty.
func NodeForTest(ctx context.Context, ledger *audit.Ledger, nodes *Nodes, standing Standing, state State) NodeHooks {
	beta := HSMConfig{Name: "beta", Signer: &hsmconfig.Signer{}}
	s := newStore(ctx, Config{HSMs: []HSMConfig{beta}, Ledger: ledger, Log: slog.New(slog.DiscardHandler)})
	s.coordinator.nodes = nodes

	k := &Key{signingPath: s.signingPath, name: "k"}
	k.setHSMs([]string{"beta"})
	k.setState(KeyUsable)
	s.keys.put(k)

	m := s.cluster.newHSM(beta, state)
	m.log = slog.New(slog.DiscardHandler)
	m.standing = standing
	s.cluster.hsms.Store(&[]*hsm{m})

	return NodeHooks{ForTest(s), k, m}
}

// AwaitSyncRequest waits until the store asks for a [StoreHooks.Sync].
func (n NodeHooks) AwaitSyncRequest() { <-n.cluster.syncRequests }

// Lock takes the lock for operations on keys and HSMs.
func (n NodeHooks) Lock(ctx context.Context) (unlock func(), err error) {
	return n.coordinator.lock(ctx, shortLockTimeout)
}

// SetKeyState changes the state of the key as this node's decision.
func (n NodeHooks) SetKeyState(to KeyState) { n.key.setState(to) }

// HearKeyState changes the state of the key as another node's decision.
func (n NodeHooks) HearKeyState(to KeyState) { n.key.applyRecordedState(to) }

// Fence fences the HSM as this node's decision.
func (n NodeHooks) Fence(cause error) {
	n.hsm.setState(Fenced, cause)
	n.hsm.noteOwnDecision(StandingFenced)
}

// KeepsRestarting waits for the first attempt to start the HSM's worker, and reports whether more attempts follow.
func (n NodeHooks) KeepsRestarting() bool {
	n.hsm.mu.Lock()
	run := n.hsm.run
	n.hsm.mu.Unlock()

	select {
	case <-run.ended:
		return false
	case <-run.settled:
		return n.hsm.restarting()
	}
}

// KindOfOpForTest returns the kind of message that the intent of an operation is for.
func KindOfOpForTest(op audit.Op) keyuse.Kind { return opKinds[op] }
