package hsmstore

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// State is the state of one HSM.
type State string

// The states. Only an up HSM gets requests.
const (
	Starting State = "starting" // its worker opens the token
	Up       State = "up"
	Suspect  State = "suspect"  // missed a deadline or failed a probe; its worker is being killed
	Down     State = "down"     // its worker exited; the HSM stays down until a new worker is up
	Fenced   State = "fenced"   // needs an operator: PIN, foreign token, wrong signatures
	Out      State = "drained"  // taken out by an operator; its worker is stopped
	Joining  State = "joining"  // up, but gets no requests before all its copies are proved
	Absent   State = "absent"   // enrolled, but the configuration of this node does not say how to reach it
	Inactive State = "inactive" // offline: it has no worker until officers activate it
)

// HSMStatus is what is known about one HSM.
type HSMStatus struct {
	Name        string           `json:"name"`
	State       State            `json:"state"`
	Since       time.Time        `json:"since"`
	Err         error            `json:"-"` // why the HSM is not up, or recently was not
	Serial      string           `json:"serial"`
	Label       string           `json:"label"`
	Standing    Standing         `json:"standing"`        // what operators or wrong signatures decided
	Model       string           `json:"model,omitempty"` // of the token: manufacturer, model, firmware; as its last worker saw it
	Starts      uint64           `json:"starts"`          // worker processes started so far
	Pid         int              `json:"pid"`             // of the running worker; 0: none
	Calls       uint64           `json:"calls"`           // signatures asked for, retries included
	Outstanding int64            `json:"outstanding"`
	Sessions    int64            `json:"sessions"` // the sessions that sign at the same time
	Replication Replication      `json:"replication"`
	Role        Role             `json:"role,omitempty"`
	Until       time.Time        `json:"until,omitzero"` // when the activation of an offline HSM expires
	Bad         map[KeyID]string `json:"-"`              // keys that cannot be used here, and why
	JournalSeq  uint64           `json:"journal_seq"`
	JournalHead [32]byte         `json:"-"`

	Remedy      phrase.Phrase  `json:"cure,omitzero"`         // the remedy for an HSM that is down
	Profile     device.Profile `json:"profile,omitzero"`      // as its last worker saw it
	Replacement string         `json:"replacement,omitempty"` // serial number of the device that stands in for the enrolled one
	Paused      bool           `json:"-"`                     // it is up, but signs nothing while it generates a key
}

// whyNotUp is never nil.
func (m *HSMStatus) whyNotUp() error {
	if m.Err == nil {
		return fmt.Errorf("it is %s", m.State)
	}
	return m.Err
}

// hsm is one HSM and the worker process that serves it now.
type hsm struct {
	wrapTrials sync.Map // algorithm -> wrapTrial

	cfg     process.Launcher
	cluster *cluster
	log     *slog.Logger
	card    bool // see [device.IsCard]

	outstanding  atomic.Int64
	overdueCalls atomic.Int64 // unanswered requests that were given to other HSMs; see [cluster.roundTrip]
	sessions     atomic.Int64
	calls        atomic.Uint64
	lastUse      atomic.Int64 // unix nanoseconds of the last good answer
	keyFaulted   atomic.Bool  // a key has refused to sign recently; see [cluster.awaitsWarnings]
	latency      atomic.Int64 // nanoseconds that a signature takes; a moving average
	endedAt      atomic.Int64 // unix nanoseconds of the end of the last worker that was up
	live         atomic.Pointer[live]
	proofsOnly   atomic.Bool // the HSM is joining or being admitted, and gets no requests from callers yet
	paused       atomic.Bool // a smart card is generating keys, and gets no requests; see pauseSigning
	activating   atomic.Bool // officers are activating it
	deactivateMu sync.Mutex  // held while an activation ends
	exemptCounts counts
	stats        signatureCounter

	mu                  sync.Mutex
	state               State
	since               time.Time
	err                 error
	standing            Standing // as the database had it when this node last read it
	serial              string   // as enrolled, or as seen at the first start
	label               string
	recordedReplacement string // serial number of the replacement device that this node recorded last; only the supervisor uses it
	starts              uint64
	badSigs             int           // signatures that did not verify
	link                *process.Link // nil unless up or suspect
	workerStatus        protocol.WorkerStatus
	unusable            map[KeyID]string // keys that this token cannot use
	drift               map[KeyID]string // the unusable keys that the server has marked, and not the worker; see markDrift
	run                 *supervision     // the current supervision; nil: none
	decisions           uint64           // how often this node has recorded its standing; see [syncSnapshot]
	activation          *activation      // of an offline HSM; nil: none
}

// live is an immutable snapshot of what signing needs of an HSM that is up. It lets signing work without the HSM's lock.
type live struct {
	link     *process.Link
	unusable map[KeyID]string
}

// supervision is one run of the goroutine that keeps an HSM's worker alive, from launch to halt.
type supervision struct {
	cancel  context.CancelFunc
	settled chan struct{} // closed when the first start has succeeded or failed
	settle  sync.Once
	ended   chan struct{}
}

func (run *supervision) markSettled() { run.settle.Do(func() { close(run.settled) }) }

const (
	backoffMin = 10 * time.Millisecond
	backoffMax = 500 * time.Millisecond // an HSM is back soon after the cause is gone
	// meteredBackoffMax replaces it for a service that charges for each call, because every start reads all keys.
	meteredBackoffMax = 15 * time.Second
)

// launch starts the supervisor of an HSM that has no supervisor.
func (m *hsm) launch(ctx context.Context) *supervision {
	ctx, cancel := context.WithCancel(ctx)
	run := &supervision{cancel: cancel, settled: make(chan struct{}), ended: make(chan struct{})}

	m.mu.Lock()
	m.run = run
	m.mu.Unlock()

	m.cluster.wg.Go(func() {
		defer close(run.ended)
		defer cancel()
		m.supervise(ctx, run)
	})

	return run
}

// halt stops the supervisor and its worker, and waits for both.
func (m *hsm) halt() {
	m.mu.Lock()
	r := m.run
	m.run = nil
	m.mu.Unlock()
	if r != nil {
		r.cancel()
		<-r.ended
	}
}

// supervise keeps a worker running, with exponential backoff, until ctx is done or the HSM is fenced or inactive.
func (m *hsm) supervise(ctx context.Context, run *supervision) {
	defer run.markSettled()

	wait := backoffMin
	var foreignSince time.Time // when a different token first seemed to be there
	m.setState(Starting, nil)

	for ctx.Err() == nil {
		l, err := m.start(ctx)
		if err == nil {
			began := time.Now()
			err = m.serve(ctx, l, run)

			// Only a worker that has lasted resets the backoff, so a worker that dies right after each start is not restarted at full
			// speed.
			if time.Since(began) > 10*time.Second {
				wait = backoffMin
			}
		}

		if ctx.Err() != nil {
			return
		}

		// A token whose files or network are coming back can look like an empty or a different token. So that fault fences the HSM only
		// once it has lasted for Config.Settle.
		switch {
		case !errors.Is(err, ErrForeign):
			foreignSince = time.Time{}
		case foreignSince.IsZero():
			foreignSince = time.Now()
			m.log.Warn("the HSM seems to have a different token; checking again before the HSM is fenced",
				"for", m.cluster.foreignTokenGrace, "err", err)
		}
		mayComeBack := !foreignSince.IsZero() && time.Since(foreignSince) < m.cluster.foreignTokenGrace
		if mustFence(err) && !mayComeBack {
			m.setState(Fenced, err)
			return
		}

		// Wrong signatures or an operator may have fenced the HSM while its worker ran.
		if m.status().State == Fenced {
			return
		}
		if _, ok := errors.AsType[*InactiveError](err); ok { // the keeper of its PIN has exited
			m.setState(Inactive, err)
			return
		}
		if errors.Is(err, errRestartWanted) {
			m.setState(Starting, nil)
			continue
		}

		// A failed start also settles the supervision, so Open does not wait for an HSM that is down.
		m.setState(Down, err)
		run.markSettled()

		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}

		limit := backoffMax
		if m.vendor().Metered {
			limit = meteredBackoffMax
		}
		wait = min(2*wait, limit)
	}
}

// mustFence reports whether a worker has exited for a reason that a restart cannot fix. With a wrong PIN, restarts would even lock the
// token.
func mustFence(err error) bool {
	var f *protocol.Fault
	if !errors.As(err, &f) {
		return false
	}

	switch f.Code {
	case protocol.ExitPIN, protocol.ExitForeign, protocol.ExitRandom, protocol.ExitGrant:
		return true
	}
	return false
}

// start starts a worker, and waits until it has opened the token, found its keys and signed a probe.
func (m *hsm) start(ctx context.Context) (*process.Link, error) {
	if err := m.cfg.CheckModule(); err != nil {
		return nil, err
	}

	m.mu.Lock()
	m.starts++
	serial := m.serial
	m.mu.Unlock()
	if n := journal.Unwritten(m.cfg.JournalPath); n > 0 {
		m.cluster.log.Warn("the end of a worker journal was never written, as after a power cut, and is dropped",
			"member", m.cfg.Name, "bytes", n)
	}

	m.cluster.tellSigner(ctx)
	p, err := process.Start(protocol.WorkerCommand, m.cfg.Current(), protocol.PINs{User: true})
	if err != nil {
		return nil, err
	}

	l := process.NewLink(p, m.setSessions, m.workerEnded)
	load := m.cluster.loadRequest(m.cfg.Name)
	load.Serial = serial
	load.SeveralNodes = m.cluster.severalNodes && m.cfg.Role != RoleOffline
	load.Others = m.cluster.otherSerials(m)

	// The worker must stop retrying a throttled HSM before the server's deadline, at which it would be killed.
	load.RetryMillis = int(m.cluster.signTimeout.Milliseconds() * 8 / 10)

	ctx, cancel := context.WithTimeout(ctx, process.StartTimeout)
	defer cancel()

	err = m.sendLoad(ctx, l, load)
	if err == nil {
		err = m.firstProbe(l)
	}
	if err == nil {
		err = m.recordReplacement(ctx)
	}
	if err != nil {
		l.Kill()
		return nil, l.Cause(err)
	}

	return l, nil
}

// firstProbe has a new worker sign its probe text before anyone waits for it: a token that opens and does not sign is not up.
func (m *hsm) firstProbe(l *process.Link) error {
	k := m.cluster.keys.usableProbeKey(m.cfg.Name)
	if k == nil {
		return nil // the probe key is not generated yet
	}

	m.mu.Lock()
	why := m.unusable[k.id]
	m.mu.Unlock()
	if why != "" {
		return fmt.Errorf("%w: probe key: %s", ErrToken, why)
	}

	_, err := m.cluster.attempt(m, l, m.probeJob(k), m.cluster.signTimeout)
	if err != nil {
		return phrase.Errorf("probing after the start: %w", err)
	}

	return nil
}

// recordReplacement writes to the audit log that another device stands in for the enrolled device, before it signs anything but its probe.
// That signature is the evidence: only the vendor's own tools can move the probe key.
func (m *hsm) recordReplacement(ctx context.Context) error {
	st := m.status()
	if st.Replacement == m.recordedReplacement {
		return nil
	}
	if m.cluster.keys.usableProbeKey(st.Name) == nil {
		return protocol.Faultf(protocol.ExitForeign, "%w: an HSM without a probe key cannot have a replacement", ErrForeign)
	}

	var f audit.Fields
	f.Text(audit.TagMember, st.Name)
	f.Text(audit.TagSerialNumber, cmp.Or(st.Replacement, st.Serial))
	f.Text(audit.TagReason, "it signed with the probe key of token "+st.Serial)
	if _, err := m.cluster.ledger.Append(ctx, audit.Event(audit.OpHSMDevice, f)); err != nil {
		return fmt.Errorf("recording the HSM's device: %w", err)
	}

	m.recordedReplacement = st.Replacement
	m.log.Warn("another device is now in use for this HSM", "serial", cmp.Or(st.Replacement, st.Serial), "enrolled", st.Serial)
	return nil
}

// sendLoad tells the worker which keys it must have, and notes which of them it cannot use.
func (m *hsm) sendLoad(ctx context.Context, l *process.Link, req protocol.LoadRequest) error {
	var reply protocol.LoadReply
	if err := l.Control(ctx, protocol.OpLoad, req, &reply); err != nil {
		return err
	}
	unproved := m.cluster.keys.unproved()

	m.mu.Lock()
	defer m.mu.Unlock()

	// The serial number is pinned by the enrolment or, before genesis, by the first worker that opens the token.
	if m.serial != "" && m.serial != reply.Status.Serial {
		return &protocol.Fault{
			Code: protocol.ExitForeign,
			Err:  phrase.Errorf("%w: token %s is enrolled, but %s was found", ErrForeign, m.serial, reply.Status.Serial),
		}
	}

	m.serial = reply.Status.Serial
	m.label = reply.Status.Label
	m.workerStatus = reply.Status
	for _, k := range req.Keys {
		id := hex.EncodeToString(k.ID[:])
		if why, bad := reply.Bad[id]; bad {
			// A missing key that is still unproved is not an error, because it may become visible later.
			if m.unusable[k.ID] != why && !unproved[k.ID] {
				m.log.Error("key cannot be used on this HSM", "key_id", id, "why", why)
			}
			m.unusable[k.ID] = why
		} else {
			// A key that the worker finds intact stays out of use while the server has marked it.
			delete(m.unusable, k.ID)
			if why, drifted := m.drift[k.ID]; drifted {
				m.unusable[k.ID] = why
			}
		}
	}

	m.setSessions(reply.Status.Sessions)
	if m.link == l && m.state == Up {
		m.live.Store(&live{l, maps.Clone(m.unusable)})
	}

	return nil
}

// setSessions notes how many signatures an HSM can make at the same time.
func (m *hsm) setSessions(n int) {
	m.sessions.Store(int64(n))
	m.cluster.resizeQueue()
}

// serve marks the HSM as up, so that requests reach its worker. It returns when the worker has exited, with the reason.
func (m *hsm) serve(ctx context.Context, l *process.Link, run *supervision) error {
	m.mu.Lock()
	m.link = l
	m.setStateLocked(Up, nil)

	if m.state == Up { // the HSM may have been fenced while its worker started
		m.live.Store(&live{l, maps.Clone(m.unusable)})
	}
	m.mu.Unlock()
	m.lastUse.Store(time.Now().UnixNano())
	m.cluster.resizeQueue()
	run.markSettled()
	m.cluster.signalUp()

	select {
	case <-l.Done():
	case <-ctx.Done():
	}

	m.mu.Lock()
	m.link = nil
	m.live.Store(nil)
	m.mu.Unlock()
	m.cluster.resizeQueue()

	// If the HSM is being halted, the worker is still alive and gets the chance to exit cleanly.
	if ctx.Err() != nil {
		l.Proc.Stop()
		return ctx.Err()
	}

	err := l.Cause(l.Err())
	if errors.Is(err, errRestartWanted) {
		return err
	}

	m.log.Warn("worker ended", "exit", l.Proc.Wait().Code, "err", err, "stderr", l.Proc.Stderr.String())
	return err
}

func (m *hsm) setState(s State, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setStateLocked(s, err)
}

// setStateLocked changes the state and logs the change. The caller holds m.mu.
func (m *hsm) setStateLocked(s State, err error) {
	// Only an operator can lift a fence, so the supervisor's changes of state are ignored here.
	if m.state == Fenced && s != Out {
		return
	}
	if s != Up {
		m.live.Store(nil)
	}

	if s != m.state {
		attrs := []any{"from", m.state, "to", s}
		if err != nil {
			attrs = append(attrs, "err", err)
		}

		switch s {
		case Fenced:
			m.log.Error("HSM is fenced and needs an operator; if the server keeps running, fix the cause and run: "+
				"chancery hsm admit "+m.cfg.Name, attrs...)
			if m.activation != nil {
				m.cluster.background(func(ctx context.Context) { _ = m.cluster.deactivate(ctx, m, "it is fenced") })
			}
		case Down, Suspect:
			m.log.Warn("HSM changed its state", attrs...)
		case Up, Inactive:
			m.log.Info("HSM changed its state", attrs...)
		default:
			m.log.Debug("HSM changed its state", attrs...)
		}

		m.state, m.since = s, time.Now()
	}

	// The last error is kept while the worker restarts, so that the status still says why the HSM went down.
	recovered := s == Up || s == Inactive
	if recovered || err != nil {
		m.err = err
	}
}

// resetForStartLocked forgets the HSM's faults, and with them a fence, because an operator has admitted it. The caller holds m.mu.
func (m *hsm) resetForStartLocked() {
	m.state = Starting
	m.err = nil
	m.badSigs = 0
}

// markSuspect takes the HSM out of rotation and kills its worker, whose later replies are ignored. The supervisor then starts a new worker.
func (m *hsm) markSuspect(l *process.Link, why error) {
	m.mu.Lock()
	if m.link == l {
		m.setStateLocked(Suspect, why)
	}
	m.mu.Unlock()
	l.FailWith(why)
}

// noteWrongSignature counts a signature that did not verify. The second wrong signature fences the HSM, and that is recorded.
func (m *hsm) noteWrongSignature(l *process.Link) {
	m.mu.Lock()
	m.badSigs++
	n := m.badSigs
	m.mu.Unlock()
	m.log.Error("HSM made a signature that does not verify", "count", n)

	// Only the caller that counts the second wrong signature acts, so concurrent wrong signatures do not record the fence again.
	if n == 2 {
		m.setState(Fenced, m.withHintOnMLDSA(phrase.Errorf("%w: %d times; the key or the HSM is damaged", errBadSig, n)))
		l.FailWith(errBadSig)
		m.cluster.background(func(ctx context.Context) {
			_ = m.cluster.recordStanding(ctx, m, StandingFenced, "two signatures did not verify") // it logs a failure
		})
	}
}

// withHintOnMLDSA adds a likely cause to a failure to sign, if the HSM's configuration has a vendor's numbers for ML-DSA.
func (m *hsm) withHintOnMLDSA(err error) error {
	if m.cfg.MLDSA == nil {
		return err
	}
	return fmt.Errorf("%w; for an ML-DSA key, the setting mldsa may be wrong: chancery hsm qualify tries it", err)
}

// publicStatus is like status, but does not show a joining HSM as up.
func (m *hsm) publicStatus() HSMStatus {
	s := m.status()
	if s.State == Up && m.proofsOnly.Load() {
		s.State = Joining
	}
	return s
}

// status returns a copy of the HSM's status.
func (m *hsm) status() HSMStatus {
	m.mu.Lock()
	defer m.mu.Unlock()

	s := HSMStatus{
		Name:        m.cfg.Name,
		State:       m.state,
		Since:       m.since,
		Err:         m.err,
		Serial:      m.serial,
		Label:       m.label,
		Standing:    m.standing,
		Model:       m.workerStatus.Model,
		Starts:      m.starts,
		Calls:       m.calls.Load(),
		Outstanding: m.outstanding.Load(),
		JournalSeq:  m.workerStatus.JournalSeq,
		Sessions:    m.sessions.Load(),
		Replication: m.cfg.Replication,
		Role:        m.cfg.Role,
		Bad:         maps.Clone(m.unusable),
		Profile:     m.workerStatus.Profile,
		Replacement: m.workerStatus.Replacement,
		Paused:      m.paused.Load(),
	}

	if m.state == Down {
		s.Remedy = protocol.Remedy(s.Name, m.err)
	}
	if s.Replication == "" {
		s.Replication = ReplicateWrap
	}
	if m.activation != nil {
		s.Until = m.activation.until.UTC().Truncate(time.Second)
	}

	copy(s.JournalHead[:], m.workerStatus.JournalHead)
	if m.link != nil {
		s.Pid = m.link.Proc.Pid()
	}

	return s
}

// restarting reports whether a worker will come up automatically.
func (m *hsm) restarting() bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	// Up counts too, because the supervisor may not have noticed yet that the worker has exited.
	switch m.state {
	case Starting, Down, Suspect, Up:
		return true
	}
	return false
}

// canSign reports whether the HSM holds the key, is up, and can use its copy.
func (m *hsm) canSign(k *Key) bool { return k.isOn(m) && m.linkFor(k.id) != nil }

// linkForCallers returns the link of an HSM that may be given callers' requests for the key, and otherwise nil. Unlike canSign it excludes
// an HSM that is up only for its proofs.
func (m *hsm) linkForCallers(k *Key) *process.Link {
	if m.proofsOnly.Load() || !k.isOn(m) {
		return nil
	}
	return m.linkFor(k.id)
}

// linkFor returns the link of an HSM that is up and can use the key.
func (m *hsm) linkFor(id KeyID) *process.Link {
	l := m.live.Load()
	if l == nil || l.link.Ended() || m.paused.Load() {
		return nil
	}
	if _, bad := l.unusable[id]; bad {
		return nil
	}
	return l.link
}

// refreshStatus asks the worker for the head of its journal.
func (m *hsm) refreshStatus(ctx context.Context) {
	l := m.worker()
	if l == nil {
		return
	}

	var st protocol.WorkerStatus
	if err := l.Control(ctx, protocol.OpStatus, struct{}{}, &st); err != nil {
		return
	}

	m.mu.Lock()
	m.workerStatus = st
	m.mu.Unlock()
}

// native reports whether the vendor's cluster behind the module copies its keys itself.
func (m *hsm) native() bool { return m.cfg.Replication == ReplicateNative }

// vendor returns what is documented about the device. Before the first worker has started, the module's file name decides.
func (m *hsm) vendor() device.Vendor {
	m.mu.Lock()
	defer m.mu.Unlock()
	return device.VendorOf(m.cfg.Module, m.workerStatus.Profile.Manufacturer, m.workerStatus.Profile.Model)
}

// canWrap reports whether the HSM can be the source of a copy, a backup or an export. An offline HSM has no setting for
// that, so what is known of its device decides.
func (m *hsm) canWrap() bool {
	if m.cfg.Role != RoleOffline {
		return !m.native() && !m.cfg.WeakUnwrap
	}

	vendor := m.vendor()
	qualified := m.cfg.Current().Profile
	noCopies := qualified != nil && qualified.NoCopies != "" || vendor.Hints.NoCopies != ""
	return !noCopies && !vendor.Card && vendor.Hints.SO != "none"
}

// workerEnded notes when a worker that was up exited, so that requests wait briefly for its successor.
func (m *hsm) workerEnded(l *process.Link) {
	if up := m.live.Load(); up != nil && up.link == l {
		m.endedAt.Store(time.Now().UnixNano())
	}
}

// worker returns the link with the running worker, or nil.
func (m *hsm) worker() *process.Link {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.link
}

// awaitIdle waits until nothing is in progress on the HSM.
func (m *hsm) awaitIdle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, m.cluster.signTimeout)
	defer cancel()
	for m.outstanding.Load() > 0 {
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (m *hsm) mayHold(p audit.Purpose) bool { return m.cfg.Role.MayHold(p) }

// skippedFor reports whether the HSM is skipped for keys of an algorithm that it lacks. That applies to ML-DSA only, which devices gain one
// by one. If an HSM lacks any other algorithm, the key is refused.
func (m *hsm) skippedFor(algorithm string) bool {
	return keyalg.IsMLDSA(algorithm) && !m.status().Profile.Has(algorithm)
}

// assumeProfile gives an HSM without a worker the profile that an inspection found.
func (m *hsm) assumeProfile(p device.Profile) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.workerStatus.Profile = p
}

func (m *hsm) hasEdwards() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.workerStatus.Edwards
}
