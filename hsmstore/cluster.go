package hsmstore

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/pincheck"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/queue"
	"chancery/hsmstore/internal/shares"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/hsmstore/record"
)

// cluster is the list of HSMs. It keeps their workers running and informed about keys and officers.
type cluster struct {
	ledger    *audit.Ledger
	log       *slog.Logger
	keys      *keyring
	approvals *approvalcheck.Source
	shares    *shares.Collector
	logins    *pincheck.Checker

	configured        []HSMConfig
	reread            func(name string) (HSMConfig, error)
	signTimeout       time.Duration // see [Config] for these three
	foreignTokenGrace time.Duration
	concurrency       int

	severalNodes bool // the database can be shared

	hsms         atomic.Pointer[[]*hsm] // replaced as a whole, so signing takes no lock
	queue        queue.Queue
	resizeMu     sync.Mutex    // keeps an older count of the sessions from replacing a newer one
	retired      atomic.Bool   // the officers retired this cluster
	syncRequests chan struct{} // another node may have changed keys or HSMs

	running context.Context // of all workers; cancelled by [Store.Close]
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	upMu sync.RWMutex
	up   chan struct{} // closed and replaced when an HSM comes up
}

// enrolledHSMs creates the HSMs that the database has enrolled. On an empty database, where records is nil, it creates the configured
// HSMs for genesis. Otherwise an HSM that is only configured waits for [Membership.AddHSM].
func (cl *cluster) enrolledHSMs(records []HSMRecord) ([]*hsm, error) {
	var out []*hsm
	for _, c := range cl.configured {
		// An offline HSM joins after entry 0, when there are officers to hold its PIN.
		if records == nil && c.Role != RoleOffline {
			out = append(out, cl.newHSM(c, Starting))
		}
	}

	for _, r := range records {
		if r.Standing == StandingRemoved {
			continue
		}
		m, err := cl.hsmFromRecord(r)
		if err != nil {
			return nil, err
		}
		out = append(out, m)
	}

	// The advice to run hsm add helps only if the server can start, for which it needs an enrolled HSM that is online.
	if records != nil && slices.ContainsFunc(out, func(m *hsm) bool { return m.state != Absent && m.cfg.Role != RoleOffline }) {
		for _, c := range cl.configured {
			if findHSM(out, c.Name) == nil {
				cl.log.Warn("configured HSM is not enrolled; add it: chancery hsm add", "hsm", c.Name)
			}
		}
	}

	return out, nil
}

// hsmFromRecord creates an HSM from its database record and its configured connection.
func (cl *cluster) hsmFromRecord(r HSMRecord) (*hsm, error) {
	var c HSMConfig
	i := slices.IndexFunc(cl.configured, func(c HSMConfig) bool { return c.Name == r.Name })
	configured := i >= 0
	if configured {
		c = cl.configured[i]
	}

	// The enrolment decides which token an HSM is, and below (further below) which role it has. The configuration cannot change either.
	if c.TokenSerial != "" && c.TokenSerial != r.Serial {
		return nil, fmt.Errorf("%w: HSM %s: token %s is enrolled, the configuration names %s", ErrToken, r.Name, r.Serial, c.TokenSerial)
	}

	// The recorded standing decides the first state, so an HSM that was drained or fenced gets no worker after a restart.
	state := Starting
	switch {
	case r.Standing == StandingRetired:
		cl.retired.Store(true)
		state = Fenced
	case r.Standing == StandingDrained:
		state = Out
	case r.Standing == StandingFenced:
		state = Fenced
	case r.Role == RoleOffline:
		state = Inactive
	}
	if !configured {
		state = Absent
		c.Name = r.Name
	}

	if configured && c.Role != r.Role {
		return nil, fmt.Errorf(
			"%w: HSM %s was enrolled with %s, the configuration says %s; a role cannot be changed: correct hsm.members, "+
				"or remove the HSM and add another", ErrToken, r.Name, protocol.RoleText(r.Role), protocol.RoleText(c.Role))
	}

	// The signer goes by its configuration file alone, so the enrolment cannot make up for it.
	sameReplication := (c.Replication == ReplicateNative) == (r.Replication == ReplicateNative)
	if configured && !sameReplication {
		return nil, fmt.Errorf("%w: HSM %s was enrolled with replication %s; write that in hsm.members", ErrToken, r.Name, r.Replication)
	}

	// The enrolled serial number is required of the token even if the configuration gives only a label.
	c.TokenSerial = r.Serial
	c.Replication = r.Replication
	c.Role = r.Role

	m := cl.newHSM(c, state)
	m.label = r.Label
	m.standing = r.Standing
	if state == Absent {
		m.err = fmt.Errorf("%w: the configuration of this node has no HSM %s; add module and PIN to hsm.members and restart it",
			ErrModule, r.Name)
		m.log.Error("enrolled HSM is not configured on this node")
	}

	return m, nil
}

// newHSM creates an HSM without a worker, and tells its launcher where to get the PINs that the configuration lacks.
func (cl *cluster) newHSM(cfg HSMConfig, state State) *hsm {
	c := process.Launcher{HSM: cfg, Reread: cl.reread}
	if cl.shares.HasStore() {
		c.CollectShares = func(ctx context.Context, c HSMConfig, p *process.Ceremony) error {
			return cl.shares.Collect(ctx, c, p, nil)
		}
	}

	c.AtDevice = cl.shares.WaitAtDevice
	m := &hsm{
		cfg:      c,
		cluster:  cl,
		log:      cl.log.With("hsm", c.Name),
		card:     device.IsCard(c.Module),
		serial:   c.TokenSerial,
		state:    state,
		since:    time.Now(),
		unusable: map[KeyID]string{},
	}
	if c.Role == RoleOffline {
		m.cfg.WithKeeper = m.withKeeper
	}

	return m
}

// list returns the current HSMs. The slice is copy-on-write, so it can be read without a lock and must not be changed.
func (cl *cluster) list() []*hsm {
	if l := cl.hsms.Load(); l != nil {
		return *l
	}
	return nil
}

// setList replaces the HSMs.
func (cl *cluster) setList(hsms []*hsm) {
	cl.hsms.Store(&hsms)
	cl.resizeQueue()
}

// drop takes an HSM out of the list and stops its worker.
func (cl *cluster) drop(m *hsm) {
	cl.setList(slices.DeleteFunc(slices.Clone(cl.list()), func(x *hsm) bool { return x == m }))
	m.halt()
}

func findHSM(hsms []*hsm, name string) *hsm {
	for _, m := range hsms {
		if m.cfg.Name == name {
			return m
		}
	}
	return nil
}

func (cl *cluster) hsm(name string) *hsm { return findHSM(cl.list(), name) }

func (cl *cluster) names() (out []string) {
	for _, m := range cl.list() {
		out = append(out, m.cfg.Name)
	}
	return out
}

// hsmInState returns an HSM if it is in one of the states. Errors wrap ErrNoHSM or ErrStanding.
func (cl *cluster) hsmInState(name string, states ...State) (*hsm, error) {
	m := cl.hsm(name)
	if m == nil {
		return nil, fmt.Errorf("%w: %q", ErrNoHSM, name)
	}
	if st := m.status().State; !slices.Contains(states, st) {
		return nil, fmt.Errorf("%w: HSM %s is %s; for this it must be one of %v", ErrStanding, name, st, states)
	}
	return m, nil
}

// otherSerials returns the enrolled serial numbers of all HSMs but one.
func (cl *cluster) otherSerials(but *hsm) (out []string) {
	for _, m := range cl.list() {
		if m != but {
			out = append(out, m.status().Serial)
		}
	}
	return out
}

// wrappingSource returns an HSM that is up, holds the key, and can export it wrapped.
func (cl *cluster) wrappingSource(k *Key) *hsm {
	for _, m := range cl.list() {
		if m.canSign(k) && m.canWrap() {
			return m
		}
	}
	return nil
}

// bringUp launches an HSM and waits for the outcome of its first start. An operator has requested the start, so a PIN that was rejected
// gets another try. A signer grants that only to an operator on its machine.
func (cl *cluster) bringUp(ctx context.Context, m *hsm) error {
	if !m.cfg.Signer.IsRemote() {
		if err := m.cfg.Signer.AsItsUser(func() error { return pintries.Forget(m.cfg.JournalPath) }); err != nil {
			return err
		}
	}

	m.mu.Lock()
	m.resetForStartLocked()
	m.mu.Unlock()

	r := m.launch(cl.running)
	select {
	case <-r.settled:
	case <-ctx.Done():
		m.halt()
		return ctx.Err()
	}

	if st := m.status(); st.State != Up {
		m.halt()
		return fmt.Errorf("HSM %s failed to start: %w", m.cfg.Name, st.whyNotUp())
	}

	return nil
}

// awaitToken waits for HSMs that seem to have a different token, as long as no HSM is up. A token that is still coming back can look like
// that, so each HSM gets the time to come up or be fenced.
func (cl *cluster) awaitToken(ctx context.Context) {
	for {
		woken := cl.upSignal()
		doubtful := slices.ContainsFunc(cl.list(), func(m *hsm) bool {
			st := m.status()
			return st.State != Fenced && errors.Is(st.Err, ErrForeign)
		})
		if !doubtful || cl.anyUp() {
			return
		}

		select {
		case <-woken:
		case <-time.After(backoffMax):
		case <-ctx.Done():
			return
		}
	}
}

// background runs work in a goroutine that [Store.Close] cancels and waits for.
func (cl *cluster) background(do func(context.Context)) {
	cl.wg.Go(func() { do(cl.running) })
}

// resizeQueue fits the number of signatures in progress to what the HSMs can do: twice their sessions, so that the next request is ready
// when a signature completes.
func (cl *cluster) resizeQueue() {
	cl.resizeMu.Lock()
	defer cl.resizeMu.Unlock()

	var places, least int
	for _, m := range cl.list() {
		if m.live.Load() == nil {
			continue
		}
		places += int(cl.slots(m))
		least += max(cl.concurrency, 2*protocol.FirstSessions)
	}
	cl.queue.Resize(places, least)
}

// bulkSlots returns how many bulk signatures may be in progress beside more urgent signatures. Only slow HSMs count, because they are
// assumed to be remote, where bulk work does not use the server's CPU. The queue always allows one bulk signature.
func (cl *cluster) bulkSlots() (n int) {
	for _, m := range cl.list() {
		if m.live.Load() != nil && time.Duration(m.latency.Load()) >= protocol.SlowSignature {
			n += max(1, int(m.sessions.Load())/4)
		}
	}
	return n
}

// slots returns how many signatures an HSM can have in progress.
func (cl *cluster) slots(m *hsm) int64 {
	if cl.concurrency > 0 {
		return int64(cl.concurrency)
	}
	return 2 * m.sessions.Load()
}

func (cl *cluster) anyUp() bool {
	return slices.ContainsFunc(cl.list(), func(m *hsm) bool { return m.status().State == Up })
}

// canSign reports whether some HSM can sign with the key now.
func (cl *cluster) canSign(k *Key) bool {
	return slices.ContainsFunc(cl.list(), func(m *hsm) bool { return m.canSign(k) })
}

// anotherCanSign reports whether an HSM other than except can sign with the key now.
func (cl *cluster) anotherCanSign(k *Key, except *hsm) bool {
	return slices.ContainsFunc(cl.list(), func(m *hsm) bool { return m != except && m.canSign(k) })
}

// signalUp wakes the callers that are waiting for an HSM.
func (cl *cluster) signalUp() {
	cl.upMu.Lock()
	defer cl.upMu.Unlock()
	close(cl.up)
	cl.up = make(chan struct{})
}

// upSignal returns a channel that is closed when the next HSM comes up.
func (cl *cluster) upSignal() <-chan struct{} {
	cl.upMu.RLock()
	defer cl.upMu.RUnlock()
	return cl.up
}

// loadRequest builds the message that tells an HSM's worker which audit log it serves and which keys it holds.
func (cl *cluster) loadRequest(hsm string) protocol.LoadRequest {
	var req protocol.LoadRequest
	if id := cl.ledger.ID(); id != (audit.LedgerID{}) {
		req.Ledger = hex.EncodeToString(id[:])
		req.Origin = cl.ledger.Origin()
	}

	// The worker takes a token without the probe key for a different token, even if its serial number is right.
	if p := cl.keys.usableProbeKey(hsm); p != nil {
		req.Probe = p.id
	}

	for _, k := range cl.keys.all() {
		held := slices.Contains(*k.hsms.Load(), hsm) && k.State() != KeyDestroyed
		if !held {
			continue
		}
		if k.adopted != nil && cl.signerWouldRefuse(k.adoptionAct()) {
			continue
		}
		req.Keys = append(req.Keys, k.pinnedKey())
	}

	return req
}

// reloadKeys makes new keys, and the audit log after its genesis, known to all running workers. A worker that starts later gets them
// anyway.
func (cl *cluster) reloadKeys(ctx context.Context) error {
	cl.tellSigner(ctx)

	ctx, cancel := context.WithTimeout(ctx, process.StartTimeout)
	defer cancel()

	for _, m := range cl.list() {
		l := m.worker()
		if l == nil {
			continue
		}
		if err := m.sendLoad(ctx, l, cl.loadRequest(m.cfg.Name)); err != nil {
			return fmt.Errorf("registering keys with HSM %s: %w", m.cfg.Name, err)
		}
	}

	return nil
}

// recordHSM records that an HSM is enrolled, with its role and its first standing.
func (cl *cluster) recordHSM(ctx context.Context, grant *admin.Grant, st HSMStatus, as Standing) error {
	var f audit.Fields
	f.Text(audit.TagMember, st.Name)
	f.Text(audit.TagSerialNumber, st.Serial)
	f.Hash(audit.TagGrant, grant.Hash())
	if as != StandingActive {
		f.Text(audit.TagState, string(as))
	}
	if st.Role != RoleAll {
		f.Text(audit.TagRole, string(st.Role))
	}

	row := record.PutHSM{
		Name:        st.Name,
		Serial:      st.Serial,
		Label:       st.Label,
		Replication: st.Replication,
		Role:        st.Role,
		Standing:    as,
	}

	if _, err := cl.ledger.Append(ctx, audit.Event(audit.OpHSMAdd, f), row); err != nil {
		return fmt.Errorf("enrolling HSM %s: %w", st.Name, err)
	}

	return nil
}

// recordStanding records what was decided about an HSM. It completes even if ctx is done, and logs a failure.
func (cl *cluster) recordStanding(ctx context.Context, m *hsm, to Standing, reason string) error {
	var f audit.Fields
	f.Text(audit.TagReason, audit.Text(reason, 500))
	f.Text(audit.TagMember, m.cfg.Name)
	f.Text(audit.TagSerialNumber, m.status().Serial)
	f.Text(audit.TagState, string(to))

	_, err := cl.ledger.Append(context.WithoutCancel(ctx), audit.Event(audit.OpHSMState, f),
		record.SetStanding{HSM: m.cfg.Name, To: to})
	if err != nil {
		m.log.Error("state of an HSM could not be recorded", "standing", to, "err", err)
		return fmt.Errorf("recording that HSM %s is %s: %w", m.cfg.Name, to, err)
	}

	m.noteOwnDecision(to)
	cl.requestSync() // another node may have recorded a later decision
	return nil
}
