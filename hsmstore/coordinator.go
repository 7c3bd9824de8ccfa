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
)

// coordinator lets one act on keys or members run at a time across all nodes, and applies other nodes' changes between acts.
type coordinator struct {
	log     *slog.Logger
	keys    *keyring
	cluster *cluster
	door    *door

	nodes  *Nodes     // nil: this is the only node
	acting sync.Mutex // held during an act and during a sync
}

// shortLockTimeout is how long an act waits for the ceremony before it.
const shortLockTimeout = 10 * time.Second

// approvedLockTimeout is how long an act that officers have approved waits: it must not be lost because the keys are being
// checked, or another act waits for shares.
const approvedLockTimeout = 45 * time.Minute

// lockTimeout returns how long an act under this grant waits for the act before it. The grant may be nil.
func lockTimeout(grant *admin.Grant) time.Duration {
	if _, approved := grant.Warrant(); approved {
		return approvedLockTimeout
	}
	return shortLockTimeout
}

// lock waits for its turn: one act on keys or members at a time. One before it may
// wait for officers' shares, so the wait is bounded: ErrBusy.
func (co *coordinator) lock(ctx context.Context, timeout time.Duration) (unlock func(), err error) {
	end := time.Now().Add(timeout)
	release := func() {}
	if co.nodes != nil { // first: other nodes' changes in the meantime are applied under co.acting
		waits, cancel := context.WithDeadline(ctx, end)
		release, err = co.nodes.Exclusive(waits, ceremonies)
		cancel()
		if err != nil {
			return nil, fmt.Errorf(
				"%w: another act on keys or members is in progress, here or on another node (it may be waiting for officers' shares: "+
					"chancery hsm share); try again later: %w", ErrBusy, err)
		}
	}

	for !co.acting.TryLock() {
		if time.Now().After(end) {
			release()
			return nil, fmt.Errorf(
				"%w: another act on keys or members is in progress (it may be waiting for officers' shares: "+
					"chancery hsm share); try again later", ErrBusy)
		}
		if err := sleep(ctx, lockPollInterval); err != nil {
			release()
			return nil, err
		}
	}

	if co.nodes != nil { // the previous act may have run on another node
		if err := co.syncLocked(ctx); err != nil {
			co.log.Error("changes to keys and members made by other nodes could not be loaded yet", "err", err)
		}
	}

	return func() { co.acting.Unlock(); release() }, nil
}

// lockPollInterval is how often an act checks whether the one before it has ended.
const lockPollInterval = 20 * time.Millisecond

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Other nodes use the same keys and members through workers of their own. What they decide is recorded in the ledger; this
// node learns of it before it writes anything after it, so that no intent of its own follows the entry that forbids it.

// Nodes is what a store needs where other nodes run on the same database.
type Nodes struct {
	// Rows reads keys and members again.
	Rows func(context.Context) ([]KeyRecord, []MemberRecord, error)
	// Exclusive takes a named lock across all nodes until release is called, waiting as long as ctx allows.
	Exclusive func(ctx context.Context, work string) (release func(), err error)
}

// ceremonies names the lock for work that only one node may do at a time.
const ceremonies = "acts on keys or members"

// keyOps are the operations that change keys, members or the roster.
var keyOps = []audit.Op{
	audit.OpKeyGenerate, audit.OpKeyReplicate, audit.OpKeyDestroy, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpKeyProof, audit.OpKeyState,
	audit.OpMemberAdd, audit.OpMemberState, audit.OpRoster,
}

// onForeignEntry is called for each entry of another node, by the sequencer. Anything that forbids an intent takes effect at
// once; the rest is read from the database.
func (co *coordinator) onForeignEntry(_ uint64, l audit.Leaf) {
	if l.Kind == audit.KindIntent || !slices.Contains(keyOps, l.Op) {
		return
	}

	state, _ := l.Get(audit.TagState)
	switch l.Op {
	case audit.OpKeyState, audit.OpKeyDestroy:
		if hash, ok := l.Hash(audit.TagKey); ok {
			if k := co.keys.withSPKIHash(hash); k != nil {
				k.applyForeignState(KeyState(state))
			}
		}
	case audit.OpMemberState:
		if Standing(state) == StandingRetired {
			co.cluster.retired.Store(true)
		}
	}

	co.cluster.requestSync()
}

// requestSync schedules a reload of keys and members from the database.
func (cl *cluster) requestSync() {
	select {
	case cl.changed <- struct{}{}:
	default:
	}
}

// applyForeignState applies a state that another node has recorded. A quarantine stays, and a key that becomes usable is read
// from the database, with its members.
func (k *Key) applyForeignState(to KeyState) {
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
		case <-co.cluster.changed:
		case <-ctx.Done():
			return
		}

		if err := co.sync(ctx); err != nil && ctx.Err() == nil {
			co.log.Error("changes to keys and members made by other nodes could not be loaded yet", "err", err)
			co.cluster.requestSync()
			if sleep(ctx, backoffMax) != nil {
				return
			}
			continue
		}

		if err := co.cluster.broadcastCurrentRosters(ctx); err != nil && ctx.Err() == nil {
			co.log.Error("the roster could not be sent to every HSM member", "err", err)
		}
	}
}

// sync reloads keys and members from the database. An act of this node that is in progress goes first: no other node has one
// then.
func (co *coordinator) sync(ctx context.Context) error {
	for !co.acting.TryLock() {
		if err := sleep(ctx, lockPollInterval); err != nil {
			return err
		}
	}
	defer co.acting.Unlock()
	return co.syncLocked(ctx)
}

// syncLocked is sync, with the coordinator's lock held.
func (co *coordinator) syncLocked(ctx context.Context) error {
	was := co.snapshot()
	keys, members, err := co.nodes.Rows(ctx)
	if err != nil {
		return err
	}

	for _, r := range keys {
		if err := co.syncKey(r, was.keys[r.Name]); err != nil { // as at a start, the other keys and the members go on
			co.log.Error(unloadableKey, "key", r.Name, "err", err)
		}
	}

	var errs []error
	for _, r := range members {
		errs = append(errs, co.syncMember(ctx, r, was.members[r.Name]))
	}

	co.cluster.resizeQueue()
	errs = append(errs, co.cluster.reloadKeys(ctx))
	for _, r := range keys { // some modules show another node's new key only to a new worker
		isNew := was.keys[r.Name] == nil && co.keys.lookup(r.Name) != nil
		if m := co.cluster.member(r.Origin); isNew && m != nil && m.native() {
			errs = append(errs, co.cluster.awaitKeysOn(ctx, m, []KeyID{r.ID}))
		}
	}

	return errors.Join(errs...)
}

// syncSnapshot is what this node knew before it read the rows: what it decided or learned while they were read is newer than
// they are, and stays.
type syncSnapshot struct {
	keys    map[string]*KeyState
	members map[string]uint64 // decisions
}

func (co *coordinator) snapshot() syncSnapshot {
	was := syncSnapshot{map[string]*KeyState{}, map[string]uint64{}}
	for _, k := range co.keys.all() {
		was.keys[k.name] = k.state.Load()
	}
	for _, m := range co.cluster.list() {
		m.mu.Lock()
		was.members[m.cfg.Name] = m.decisions
		m.mu.Unlock()
	}
	return was
}

const unloadableKey = "ALARM: a key of the database cannot be loaded and signs nothing"

func (co *coordinator) syncKey(r KeyRecord, was *KeyState) error {
	k := co.keys.lookup(r.Name)
	if k == nil {
		k, err := newKey(co.door, r)
		if err != nil {
			return err
		}
		co.keys.put(k)
		co.log.Info("loaded a key created by another node", "key", r.Name, "state", r.State)
		return nil
	}

	if !slices.Equal(k.Members(), r.Members) {
		k.setMembers(r.Members)
	}

	k.description.Store(&r.Description)
	if was != nil && *was != r.State && *was != KeyQuarantined && k.state.CompareAndSwap(was, &r.State) {
		co.log.Warn("state of a key changed by another node", "key", r.Name, "from", *was, "to", r.State)
	}

	return nil
}

// syncMember follows a decision about a member that another node recorded. What this
// node knows of the member itself, that it is fenced or down, is not undone by what was
// decided before.
func (co *coordinator) syncMember(ctx context.Context, r MemberRecord, decisions uint64) error {
	m := co.cluster.member(r.Name)
	if m == nil {
		return co.syncNewMember(r)
	}

	was, newer := m.applyStanding(r.Standing, decisions)
	if was == r.Standing || !newer {
		return nil
	}
	m.log.Warn("state of an HSM member changed by another node", "from", was, "to", r.Standing)

	if r.Standing == StandingDrained || r.Standing == StandingRemoved {
		if err := co.cluster.deactivate(ctx, m, "another node took the member out"); err != nil {
			m.log.Error("the end of an activation is not recorded", "err", err)
		}
	}

	switch st := m.status().State; r.Standing {
	case StandingRemoved:
		co.cluster.drop(m)
	case StandingRetired:
		co.cluster.retired.Store(true) // perhaps before this node heard of anything
		co.cluster.retireMember(ctx, m)
	case StandingFenced:
		m.setState(Fenced, errors.New("fenced by another node"))
		m.halt()
	case StandingDrained:
		if st != Fenced && st != Absent {
			m.setState(Out, nil)
			m.halt()
		}
	case StandingActive:
		if (st == Out || st == Fenced) && m.cfg.Role == RoleOffline {
			m.setState(Out, nil)
			m.goInactive()
			return nil
		}
		if st == Out || st == Fenced {
			m.halt()
			m.mu.Lock()
			m.state, m.err, m.badSigs = Starting, nil, 0
			m.mu.Unlock()
			m.launch(co.cluster.running) // it comes up when it can
		}
	}

	return nil
}

// syncNewMember is for a member that joined on another node.
func (co *coordinator) syncNewMember(r MemberRecord) error {
	if r.Standing == StandingRemoved {
		return nil
	}

	m, err := co.cluster.memberFromRecord(r)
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
func (m *member) noteOwnDecision(now Standing) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.standing = now
	m.decisions++
}

// applyStanding notes the standing that the database had, unless this node has recorded another one since it counted its
// decisions; it returns the previous one.
func (m *member) applyStanding(now Standing, decisions uint64) (was Standing, newer bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.decisions != decisions {
		return m.standing, false
	}
	was, m.standing = m.standing, now
	return was, true
}
