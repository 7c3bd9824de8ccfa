package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/internal/pause"
)

// coordinator lets one operation on keys or HSMs run at a time across all nodes, and applies other nodes' changes between operations.
type coordinator struct {
	log         *slog.Logger
	keys        *keyring
	cluster     *cluster
	signingPath *signingPath

	nodes *Nodes     // nil: this is the only node
	actMu sync.Mutex // held during an operation and during a sync
}

// shortLockTimeout is how long an operation waits for the ceremony before it.
const shortLockTimeout = 10 * time.Second

// approvedLockTimeout is how long an operation that officers have approved waits: it must not be lost because the keys are being checked,
// or another operation waits for shares.
const approvedLockTimeout = 45 * time.Minute

// lockTimeout returns how long an operation under this grant waits for the previous operation. The grant may be nil.
func lockTimeout(grant *admin.Grant) time.Duration {
	if _, approved := grant.SignedApproval(); approved {
		return approvedLockTimeout
	}
	return shortLockTimeout
}

// lock takes the lock on operations, so that one operation on keys or HSMs runs at a time across all nodes. The previous operation may be
// waiting for officers' shares, so the wait is bounded and ends with ErrBusy.
func (co *coordinator) lock(ctx context.Context, timeout time.Duration) (unlock func(), err error) {
	end := time.Now().Add(timeout)
	release := func() {}

	// The lock across nodes comes first. Syncs need the local lock, and must continue while this node waits for another.
	if co.nodes != nil {
		waits, cancel := context.WithDeadline(ctx, end)
		release, err = co.nodes.Exclusive(waits, actLockName)
		cancel()

		if errors.Is(err, audit.ErrBusy) {
			return nil, fmt.Errorf(
				"%w: another operation on keys or HSMs is in progress, here or on another node (it may be waiting for officers' shares: "+
					"chancery hsm share); try again later: %w", ErrBusy, err)
		}
		if err != nil {
			return nil, fmt.Errorf("locking keys and HSMs against changes by other nodes: %w", err)
		}
	}

	for !co.actMu.TryLock() {
		if time.Now().After(end) {
			release()
			return nil, fmt.Errorf(
				"%w: another operation on keys or HSMs is in progress (it may be waiting for officers' shares: "+
					"chancery hsm share); try again later", ErrBusy)
		}
		if err := pause.For(ctx, lockPollInterval); err != nil {
			release()
			return nil, err
		}
	}

	// The previous operation may have run on another node, and this operation must start from its result.
	if co.nodes != nil {
		if err := co.syncLocked(ctx); err != nil {
			co.log.Error("changes to keys and HSMs made by other nodes could not be loaded yet", "err", err)
		}
	}

	return func() { co.actMu.Unlock(); release() }, nil
}

// lockPollInterval is how often an operation checks whether the previous operation has finished.
const lockPollInterval = 20 * time.Millisecond

// Other nodes use the same keys and HSMs through workers of their own. What they decide is recorded in the audit log; this node learns of
// it before it writes anything after it, so that no intent of its own follows the entry that forbids it.

// Nodes is what a store needs where other nodes run on the same database.
type Nodes struct {
	// Rows reads keys and HSMs again.
	Rows func(context.Context) ([]KeyRecord, []HSMRecord, error)
	// Exclusive takes a named lock across all nodes until release is called, waiting as long as ctx allows.
	Exclusive func(ctx context.Context, work string) (release func(), err error)
}

// actLockName is the name of the lock on operations among all nodes.
const actLockName = "acts on keys or members"

// keyOps are the operations that change keys, HSMs or the user list.
var keyOps = []audit.Op{
	audit.OpKeyGenerate, audit.OpKeyReplicate, audit.OpKeyDestroy, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpKeyProof, audit.OpKeyState,
	audit.OpHSMAdd, audit.OpHSMState, audit.OpUserList,
}

// onForeignEntry is called by the audit log's sequencer for each entry of another node. Anything that forbids an intent takes effect at
// once, so that the precondition of the next intent sees it. All else is left to a sync.
func (co *coordinator) onForeignEntry(_ uint64, l audit.Leaf) {
	if l.Kind == audit.KindIntent || !slices.Contains(keyOps, l.Op) {
		return
	}

	state, _ := l.Get(audit.TagState)
	switch l.Op {
	case audit.OpKeyState, audit.OpKeyDestroy:
		if hash, ok := l.Hash(audit.TagKey); ok {
			if k := co.keys.withSPKIHash(hash); k != nil {
				k.applyRecordedState(KeyState(state))
			}
		}
	case audit.OpHSMState:
		if Standing(state) == StandingRetired {
			co.cluster.retired.Store(true)
		}
	}

	co.cluster.requestSync()
}

// requestSync schedules a reload of keys and HSMs from the database. It never blocks, and pending requests are merged.
func (cl *cluster) requestSync() {
	select {
	case cl.syncRequests <- struct{}{}:
	default:
	}
}

// applyRecordedState applies a state that the audit log has just recorded, by a compare-and-swap that never overwrites a quarantine. A key
// that becomes usable is left to the sync, which also reads its HSMs.
func (k *Key) applyRecordedState(to KeyState) {
	for to != KeyUsable {
		if old := k.state.Load(); *old == KeyQuarantined || k.state.CompareAndSwap(old, &to) {
			return
		}
	}
}

// followNodes applies what other nodes changed, until ctx ends.
func (co *coordinator) followNodes(ctx context.Context) {
	for {
		select {
		case <-co.cluster.syncRequests:
		case <-ctx.Done():
			return
		}

		if err := co.sync(ctx); err != nil && ctx.Err() == nil {
			co.log.Error("changes to keys and HSMs made by other nodes could not be loaded yet", "err", err)
			co.cluster.requestSync()
			if pause.For(ctx, backoffMax) != nil {
				return
			}
			continue
		}

		if err := co.cluster.deliverUserLists(ctx); err != nil && ctx.Err() == nil {
			co.log.Error("the list of users could not be sent to the signer", "err", err)
		}
	}
}

// sync reloads keys and HSMs from the database. It waits for an operation that is in progress on this node, during which no other node can
// run an operation.
func (co *coordinator) sync(ctx context.Context) error {
	for !co.actMu.TryLock() {
		if err := pause.For(ctx, lockPollInterval); err != nil {
			return err
		}
	}
	defer co.actMu.Unlock()
	return co.syncLocked(ctx)
}

// syncLocked is sync, with the coordinator's lock held.
func (co *coordinator) syncLocked(ctx context.Context) error {
	was := co.snapshot()
	keys, hsms, err := co.nodes.Rows(ctx)
	if err != nil {
		return fmt.Errorf("reading keys and HSMs: %w", err)
	}

	// As at startup, a key that cannot be loaded does not hold up the other keys and the HSMs.
	loaded := make(chan struct{})
	defer close(loaded)
	for _, r := range keys {
		if k := co.keys.lookup(r.Name); k != nil {
			co.syncKey(k, r, was.keys[r.Name])
		} else if err := co.addKey(r, loaded); err != nil {
			co.log.Error(unloadableKey, "key", r.Name, "err", err)
		}
	}

	var errs []error
	for _, r := range hsms {
		errs = append(errs, co.syncHSM(ctx, r, was.hsms[r.Name]))
	}

	co.cluster.resizeQueue()
	errs = append(errs, co.cluster.reloadKeys(ctx))

	// Some modules show another node's new key only to a new worker.
	for _, r := range keys {
		isNew := was.keys[r.Name] == nil && co.keys.lookup(r.Name) != nil
		if !isNew {
			continue
		}
		if m := co.cluster.hsm(r.Origin); m != nil && m.native() {
			errs = append(errs, co.cluster.awaitKeysOn(ctx, m, []KeyID{r.ID}))
		}
	}

	return errors.Join(errs...)
}

// syncSnapshot is what this node knew before it read the rows. Whatever has changed in memory since then is newer than the rows,
// and must not be overwritten by them.
type syncSnapshot struct {
	keys map[string]*KeyState
	hsms map[string]uint64 // member.decisions
}

func (co *coordinator) snapshot() syncSnapshot {
	was := syncSnapshot{map[string]*KeyState{}, map[string]uint64{}}
	for _, k := range co.keys.all() {
		was.keys[k.name] = k.state.Load()
	}
	for _, m := range co.cluster.list() {
		m.mu.Lock()
		was.hsms[m.cfg.Name] = m.decisions
		m.mu.Unlock()
	}
	return was
}

const unloadableKey = "ALARM: a key of the database cannot be loaded and signs nothing"

// addKey adds a key that another node has created. loaded is closed once the workers have been told of it.
func (co *coordinator) addKey(r KeyRecord, loaded <-chan struct{}) error {
	k, err := newKey(co.signingPath, r)
	if err != nil {
		return err
	}

	// The sync may itself wait for a signature of the HSMs' own keys.
	if !isHSMsOwn(k.purpose) {
		k.loaded = loaded
	}
	co.keys.put(k)
	co.log.Info("loaded a key created by another node", "key", r.Name, "state", r.State)
	return nil
}

// syncKey applies the row of one key. was is the key's state in the snapshot, or nil if the key was unknown then.
func (co *coordinator) syncKey(k *Key, r KeyRecord, was *KeyState) {
	if !slices.Equal(k.HSMs(), r.Members) {
		k.setHSMs(r.Members)
	}

	k.description.Store(&r.Description)

	// No row lifts a quarantine. The compare-and-swap fails if the state has changed here since the snapshot.
	if was == nil || *was == KeyQuarantined {
		return
	}
	changed := *was != r.State && k.state.CompareAndSwap(was, &r.State)

	// Every new key becomes usable, and the sync may be the first to see that this node has proved it.
	if proved := *was == KeyUnproved && r.State == KeyUsable; changed && !proved {
		co.log.Warn("state of a key changed by another node", "key", r.Name, "from", *was, "to", r.State)
	}
}

// syncHSM follows a decision about an HSM that another node has recorded. It acts only if the standing has changed, so an old row does
// not undo what this node has found out itself, such as that the HSM must be fenced.
func (co *coordinator) syncHSM(ctx context.Context, r HSMRecord, decisions uint64) error {
	m := co.cluster.hsm(r.Name)
	if m == nil {
		return co.syncNewHSM(r)
	}

	was, applied := m.applyStanding(r.Standing, decisions)
	if was == r.Standing || !applied {
		return nil
	}
	if enrolled := was == "" && r.Standing == StandingActive; !enrolled {
		m.log.Warn("state of an HSM changed by another node", "from", was, "to", r.Standing)
	}

	if r.Standing == StandingDrained || r.Standing == StandingRemoved {
		if err := co.cluster.deactivate(ctx, m, "another node took the HSM out of service"); err != nil {
			m.log.Error("the end of an activation is not recorded", "err", err)
		}
	}

	switch st := m.status().State; r.Standing {
	case StandingRemoved:
		co.cluster.drop(m)
	case StandingRetired:
		// The row can arrive before onForeignEntry has seen the entry.
		co.cluster.retired.Store(true)
		co.cluster.retireHSM(ctx, m)
	case StandingFenced:
		m.setState(Fenced, errors.New("fenced by another node"))
		m.halt()
	case StandingDrained:
		if st != Fenced && st != Absent {
			m.setState(Out, nil)
			m.halt()
		}
	case StandingActive:
		if st != Out && st != Fenced {
			return nil
		}

		// setState lifts a fence only by way of Out.
		if m.cfg.Role == RoleOffline {
			m.setState(Out, nil)
			m.goInactive()
			return nil
		}

		// The sync does not wait for the worker, which its supervisor keeps trying to start.
		m.halt()
		m.mu.Lock()
		m.resetForStartLocked()
		m.mu.Unlock()
		m.launch(co.cluster.running)
	}

	return nil
}

// syncNewHSM adds an HSM that has joined on another node.
func (co *coordinator) syncNewHSM(r HSMRecord) error {
	if r.Standing == StandingRemoved {
		return nil
	}

	m, err := co.cluster.hsmFromRecord(r)
	if err != nil {
		return err
	}
	co.cluster.setList(append(slices.Clone(co.cluster.list()), m))
	if m.status().State == Starting {
		m.launch(co.cluster.running)
	}

	return nil
}

// noteOwnDecision notes a standing that this node has recorded.
func (m *hsm) noteOwnDecision(now Standing) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.standing = now
	m.decisions++
}

// applyStanding takes over the standing from the database, and returns the previous one. decisions is m.decisions as of the
// snapshot. If this node has recorded another decision since then, the row is stale and is not applied.
func (m *hsm) applyStanding(now Standing, decisions uint64) (was Standing, applied bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.decisions != decisions {
		return m.standing, false
	}
	was, m.standing = m.standing, now
	return was, true
}
