package hsmstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/stats"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// State is the state of one member.
type State string

// The states. Only an up member gets requests.
const (
	Starting State = "starting" // its worker opens the token
	Up       State = "up"
	Suspect  State = "suspect"  // missed a deadline or failed a probe; its worker is being killed
	Down     State = "down"     // its worker ended; it stays down until a new one is up
	Fenced   State = "fenced"   // needs an operator: PIN, foreign token, wrong signatures
	Out      State = "drained"  // taken out by an operator; its worker is stopped
	Joining  State = "joining"  // up, but gets no requests before all its copies are proved
	Absent   State = "absent"   // enrolled, but the configuration of this node does not say how to reach it
	Inactive State = "inactive" // offline: it has no worker until officers activate it
)

// MemberStatus is what is known about one member.
type MemberStatus struct {
	Name        string           `json:"name"`
	State       State            `json:"state"`
	Since       time.Time        `json:"since"`
	Err         error            `json:"-"` // why it is not up, or was not lately
	Serial      string           `json:"serial"`
	Label       string           `json:"label"`
	Standing    Standing         `json:"standing"`        // what people or wrong signatures decided
	Model       string           `json:"model,omitempty"` // of the token: manufacturer, model, firmware; as its last worker saw it
	Starts      uint64           `json:"starts"`          // worker processes started so far
	Pid         int              `json:"pid"`             // of the running worker; 0: none
	Calls       uint64           `json:"calls"`           // signatures asked for, retries included
	Outstanding int64            `json:"outstanding"`
	Sessions    int64            `json:"sessions"` // that sign at the same time
	Replication Replication      `json:"replication"`
	Role        Role             `json:"role,omitempty"`
	Until       time.Time        `json:"until,omitzero"` // when the activation of an offline member ends
	Bad         map[KeyID]string `json:"-"`              // keys that cannot be used here, and why
	JournalSeq  uint64           `json:"journal_seq"`
	JournalHead [32]byte         `json:"-"`

	Cure        string         `json:"cure,omitempty"`        // of a member that is down
	Profile     device.Profile `json:"profile,omitzero"`      // as its last worker saw it
	Replacement string         `json:"replacement,omitempty"` // serial number of the device that stands in for the enrolled one
}

// whyNotUp is never nil.
func (m *MemberStatus) whyNotUp() error {
	if m.Err == nil {
		return fmt.Errorf("it is %s", m.State)
	}
	return m.Err
}

// member is one HSM and the worker process that serves it now.
type member struct {
	cfg     process.Launcher
	cluster *cluster
	log     *slog.Logger

	outstanding atomic.Int64
	late        atomic.Int64 // requests that others sign meanwhile, see [cluster.ask]
	sessions    atomic.Int64
	calls       atomic.Uint64
	lastUse     atomic.Int64 // unix nanoseconds of the last good answer
	pace        atomic.Int64 // nanoseconds that a signature takes; a moving average
	endedAt     atomic.Int64 // unix nanoseconds of the end of the last worker that was up
	live        atomic.Pointer[live]
	sealed      atomic.Bool // up, but only for its proofs
	opening     atomic.Bool // officers are activating it
	closing     sync.Mutex  // held while an activation ends
	count       counts
	stats       stats.Counter

	mu         sync.Mutex
	state      State
	since      time.Time
	err        error
	standing   Standing // as the database had it when this node last read it
	serial     string   // as enrolled, or as seen at the first start
	label      string
	standIn    string // the replacement that this node recorded last; only its supervision uses it
	starts     uint64
	accepted   [32]byte // hash of the PIN that the token accepted last; never stored
	badSigs    int
	link       *process.Link // nil unless up or suspect
	head       protocol.WorkerStatus
	bad        map[KeyID]string // keys that this token cannot use
	drift      map[KeyID]string // those of them that Verify found; see markDrift
	run        *supervision     // the current supervision; nil: none
	decisions  uint64           // about its standing, recorded by this node
	activation *activation      // of an offline member; nil: none
}

// live is what signing needs of a member that is up; it never changes.
type live struct {
	link *process.Link
	bad  map[KeyID]string
}

// supervision is one period of supervision, from a launch to its end.
type supervision struct {
	cancel  context.CancelFunc
	settled chan struct{} // closed when the first start has succeeded or failed
	settle  sync.Once
	ended   chan struct{}
}

func (r *supervision) done() { r.settle.Do(func() { close(r.settled) }) }

const (
	backoffMin = 10 * time.Millisecond
	backoffMax = 500 * time.Millisecond // a member is back soon after the cause is gone
)

// launch begins the supervision of a member that has none.
func (m *member) launch(ctx context.Context) *supervision {
	ctx, cancel := context.WithCancel(ctx)
	r := &supervision{cancel: cancel, settled: make(chan struct{}), ended: make(chan struct{})}

	m.mu.Lock()
	m.run = r
	m.mu.Unlock()

	m.cluster.wg.Go(func() {
		defer close(r.ended)
		defer cancel()
		m.supervise(ctx, r)
	})

	return r
}

// halt ends the supervision and the worker with it.
func (m *member) halt() {
	m.mu.Lock()
	r := m.run
	m.run = nil
	m.mu.Unlock()
	if r != nil {
		r.cancel()
		<-r.ended
	}
}

// supervise keeps a worker running until ctx ends or the member is fenced.
func (m *member) supervise(ctx context.Context, r *supervision) {
	defer r.done()

	wait := backoffMin
	var foreign time.Time // since when another token seems to be there
	m.setState(Starting, nil)

	for ctx.Err() == nil {
		l, err := m.start(ctx)
		if err == nil {
			began := time.Now()
			err = m.serve(ctx, l, r)
			if time.Since(began) > 10*time.Second {
				wait = backoffMin
			}
		}

		if ctx.Err() != nil {
			return
		}

		// A token whose files or network are coming back can look like an empty or a different one.
		switch {
		case !errors.Is(err, ErrForeign):
			foreign = time.Time{}
		case foreign.IsZero():
			foreign = time.Now()
			m.log.Warn("the HSM member seems to have a different token; checking again before the member is fenced",
				"for", m.cluster.settle, "err", err)
		}
		if mustFence(err) && (foreign.IsZero() || time.Since(foreign) >= m.cluster.settle) {
			m.setState(Fenced, err)
			return
		}

		if m.status().State == Fenced {
			return
		}
		if _, ok := errors.AsType[*InactiveError](err); ok { // the keeper of its PIN has exited
			m.setState(Inactive, err)
			return
		}
		if errors.Is(err, errRenewed) {
			m.setState(Starting, nil)
			continue
		}

		m.setState(Down, err)
		r.done()

		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}

		wait = min(2*wait, backoffMax)
	}
}

// mustFence reports whether an error must not be retried.
func mustFence(err error) bool {
	var f *protocol.Fault
	return errors.As(err, &f) &&
		(f.Code == protocol.ExitPIN || f.Code == protocol.ExitForeign || f.Code == protocol.ExitRandom || f.Code == protocol.ExitGrant)
}

// start starts a worker and waits until it has opened the token and found its keys.
func (m *member) start(ctx context.Context) (*process.Link, error) {
	if err := protocol.CheckModule(m.cfg.Module); err != nil {
		return nil, err
	}

	var source protocol.PINSource
	if m.cfg.PINSource != nil { // before the PIN is read, so that a correction in between is not taken for the rejected PIN
		source = m.cfg.PINSource()
	}

	secrets, err := m.cfg.Secrets()
	if err != nil {
		return nil, err
	}
	pin := sha256.Sum256([]byte(strings.Join(secrets, "")))

	m.mu.Lock()
	m.starts++
	accepted := m.accepted == pin
	serial := m.serial
	m.mu.Unlock()
	if n := journal.Unwritten(m.cfg.JournalPath); n > 0 {
		m.cluster.log.Warn("the end of a worker journal was never written, as after a power cut, and is dropped",
			"member", m.cfg.Name, "bytes", n)
	}

	p, err := process.Start(protocol.WorkerCommand, m.cfg, secrets...)
	if err != nil {
		return nil, err
	}

	l := process.NewLink(p, m.setSessions, m.workerEnded)
	load := m.cluster.loadRequest(m.cfg.Name)
	load.Module, load.Reserved, load.Label, load.Serial, load.Journal = m.cfg.Module, m.cfg.Reserved, m.cfg.TokenLabel,
		serial, m.cfg.JournalPath
	load.Sessions, load.Native = m.cfg.Sessions, m.cfg.Replication == ReplicateNative
	load.Weak, load.DeviceSettings = m.cfg.WeakUnwrap, m.cfg.Current().DeviceSettings
	load.Role = m.cfg.Role
	load.InParts = m.cfg.JournalInParts

	load.Member = m.cfg.Name
	load.PIN = source
	load.PINAccepted = accepted
	load.SeveralNodes = m.cluster.severalNodes && m.cfg.Role != RoleOffline
	load.Others = m.cluster.otherSerials(m)
	load.RetryMillis = int(m.cluster.signTimeout.Milliseconds() * 8 / 10)
	ctx, cancel := context.WithTimeout(ctx, process.StartTimeout)
	defer cancel()

	err = m.load(ctx, l, load)
	if err == nil {
		m.mu.Lock()
		m.accepted = pin
		m.mu.Unlock()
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
func (m *member) firstProbe(l *process.Link) error {
	k := m.cluster.keys.probeKey(m.cfg.Name)
	if k == nil || !k.isOn(m) || !k.usable() {
		return nil // the probe key is not generated yet
	}

	m.mu.Lock()
	why := m.bad[k.id]
	m.mu.Unlock()
	if why != "" {
		return fmt.Errorf("%w: probe key: %s", ErrToken, why)
	}

	_, err := m.cluster.try(m, l, m.probe(k), m.cluster.signTimeout)
	if err != nil {
		return fmt.Errorf("probing after the start: %w", err)
	}

	return nil
}

// recordReplacement writes to the ledger that another device stands in for the enrolled one, before it signs anything but its
// probe. That signature is the evidence: only the vendor's own tools can move the probe key.
func (m *member) recordReplacement(ctx context.Context) error {
	st := m.status()
	if st.Replacement == m.standIn {
		return nil
	}
	if k := m.cluster.keys.probeKey(st.Name); k == nil || !k.isOn(m) || !k.usable() {
		return protocol.Faultf(protocol.ExitForeign, "%w: a member without a probe key cannot have a replacement", ErrForeign)
	}

	var f audit.Fields
	f.Text(audit.TagMember, st.Name)
	f.Text(audit.TagSerialNumber, cmp.Or(st.Replacement, st.Serial))
	f.Text(audit.TagReason, "it signed with the probe key of token "+st.Serial)
	if _, err := m.cluster.ledger.Append(ctx, audit.Event(audit.OpMemberDevice, f)); err != nil {
		return fmt.Errorf("recording the member's device: %w", err)
	}

	m.standIn = st.Replacement
	return nil
}

// load sends a load request and processes its reply.
func (m *member) load(ctx context.Context, l *process.Link, req protocol.LoadRequest) error {
	var reply protocol.LoadReply
	if err := l.Control(ctx, protocol.OpLoad, req, &reply); err != nil {
		return err
	}
	unproved := m.cluster.keys.unproved()

	m.mu.Lock()
	defer m.mu.Unlock()

	if m.serial != "" && m.serial != reply.Status.Serial {
		return &protocol.Fault{
			Code: protocol.ExitForeign,
			Err:  fmt.Errorf("%w: token %s is enrolled, but %s was found", ErrForeign, m.serial, reply.Status.Serial),
		}
	}

	m.serial, m.label, m.head = reply.Status.Serial, reply.Status.Label, reply.Status
	for _, k := range req.Keys {
		id := hex.EncodeToString(k.ID[:])
		if why, bad := reply.Bad[id]; bad {
			if m.bad[k.ID] != why && !unproved[k.ID] { // a new key may become visible later
				m.log.Error("key cannot be used on this member", "key_id", id, "why", why)
			}
			m.bad[k.ID] = why
		} else {
			delete(m.bad, k.ID)
			if why, drifted := m.drift[k.ID]; drifted {
				m.bad[k.ID] = why
			}
		}
	}

	m.setSessions(reply.Status.Sessions)
	if m.link == l && m.state == Up {
		m.live.Store(&live{l, maps.Clone(m.bad)})
	}

	return nil
}

// setSessions notes how much a member can do at the same time.
func (m *member) setSessions(n int) {
	m.sessions.Store(int64(n))
	m.cluster.resizeQueue()
}

// serve routes the member's requests to a worker until the worker exits, and reports why.
func (m *member) serve(ctx context.Context, l *process.Link, r *supervision) error {
	if err := m.cluster.sendRostersAtStart(ctx, m, l); err != nil {
		m.log.Error("the roster could not be sent to the worker; it will get it at the next ceremony, or refuse that ceremony", "err", err)
	}

	m.mu.Lock()
	m.link = l
	m.setStateLocked(Up, nil)

	if m.state == Up { // it may have been fenced while its worker started
		m.live.Store(&live{l, maps.Clone(m.bad)})
	}
	m.mu.Unlock()
	m.lastUse.Store(time.Now().UnixNano())
	m.cluster.resizeQueue()
	r.done()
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
	if ctx.Err() != nil {
		l.Proc.Stop()
		return ctx.Err()
	}

	err := l.Cause(l.Err())
	if errors.Is(err, errRenewed) {
		return err
	}

	m.log.Warn("worker ended", "exit", l.Proc.Wait(), "err", err, "stderr", l.Proc.Stderr.String())
	return err
}

func (m *member) setState(s State, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setStateLocked(s, err)
}

func (m *member) setStateLocked(s State, err error) {
	if m.state == Fenced && s != Out { // only an operator can lift a fence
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
			m.log.Error("HSM member is fenced and needs an operator; if the server keeps running, fix the cause and run: "+
				"chancery hsm admit "+m.cfg.Name, attrs...)
			if m.activation != nil {
				m.cluster.background(func(ctx context.Context) { _ = m.cluster.deactivate(ctx, m, "it is fenced") })
			}
		case Down, Suspect:
			m.log.Warn("HSM member", attrs...)
		case Up, Inactive:
			m.log.Info("HSM member", attrs...)
		default:
			m.log.Debug("HSM member", attrs...)
		}

		m.state, m.since = s, time.Now()
	}

	if err != nil || s == Up || s == Inactive {
		m.err = err
	}
}

// suspect takes the member out of rotation and kills its worker: its later replies are ignored.
func (m *member) suspect(l *process.Link, why error) {
	m.mu.Lock()
	if m.link == l {
		m.setStateLocked(Suspect, why)
	}
	m.mu.Unlock()
	l.FailWith(why)
}

// wrongSignature counts a signature that did not verify; the second one fences.
func (m *member) wrongSignature(l *process.Link) {
	m.mu.Lock()
	m.badSigs++
	n := m.badSigs
	m.mu.Unlock()
	m.log.Error("HSM made a signature that does not verify", "count", n)

	if n == 2 { // concurrent bad signatures change nothing further
		m.setState(Fenced, fmt.Errorf("%w: %d times; the key or the HSM is damaged", errBadSig, n))
		l.FailWith(errBadSig)
		m.cluster.background(func(ctx context.Context) {
			_ = m.cluster.recordStanding(ctx, m, StandingFenced, "two signatures did not verify") // it logs a failure
		})
	}
}

// publicStatus is like status, but does not show a joining member as up.
func (m *member) publicStatus() MemberStatus {
	s := m.status()
	if s.State == Up && m.sealed.Load() {
		s.State = Joining
	}
	return s
}

// status returns a copy of the member's status.
func (m *member) status() MemberStatus {
	m.mu.Lock()
	defer m.mu.Unlock()

	s := MemberStatus{
		Name:        m.cfg.Name,
		State:       m.state,
		Since:       m.since,
		Err:         m.err,
		Serial:      m.serial,
		Label:       m.label,
		Standing:    m.standing,
		Model:       m.head.Model,
		Starts:      m.starts,
		Calls:       m.calls.Load(),
		Outstanding: m.outstanding.Load(),
		JournalSeq:  m.head.JournalSeq,
		Sessions:    m.sessions.Load(),
		Replication: m.cfg.Replication,
		Role:        m.cfg.Role,
		Bad:         maps.Clone(m.bad),
		Profile:     m.head.Profile,
		Replacement: m.head.Replacement,
	}

	if m.state == Down {
		s.Cure = protocol.Cure(s.Name, m.err)
	}
	if s.Replication == "" {
		s.Replication = ReplicateWrap
	}
	if m.activation != nil {
		s.Until = m.activation.until.UTC().Truncate(time.Second)
	}

	copy(s.JournalHead[:], m.head.JournalHead)
	if m.link != nil {
		s.Pid = m.link.Proc.OS().Pid
	}

	return s
}

// restarting reports whether a worker will come up automatically.
func (m *member) restarting() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state == Starting || m.state == Down || m.state == Suspect || m.state == Up
}

// linkFor returns the link of a member that is up and can use the key.
func (m *member) linkFor(id KeyID) *process.Link {
	l := m.live.Load()
	if l == nil || l.link.Ended() {
		return nil
	}
	if _, bad := l.bad[id]; bad {
		return nil
	}
	return l.link
}

// refreshStatus asks the worker for the head of its journal.
func (m *member) refreshStatus(ctx context.Context) {
	l := m.worker()
	if l == nil {
		return
	}

	var st protocol.WorkerStatus
	if err := l.Control(ctx, protocol.OpStatus, struct{}{}, &st); err != nil {
		return
	}

	m.mu.Lock()
	m.head = st
	m.mu.Unlock()
}

// native reports whether the vendor's cluster behind the module copies its keys itself.
func (m *member) native() bool { return m.cfg.Replication == ReplicateNative }

// workerEnded notes when a worker that was up went away, so that requests wait briefly for its successor.
func (m *member) workerEnded(l *process.Link) {
	if up := m.live.Load(); up != nil && up.link == l {
		m.endedAt.Store(time.Now().UnixNano())
	}
}

// worker returns the link with the running worker, or nil.
func (m *member) worker() *process.Link {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.link
}

// awaitIdle waits until nothing is in progress on the member.
func (m *member) awaitIdle(ctx context.Context) error {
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

func (m *member) mayHold(p audit.Purpose) bool { return m.cfg.Role.MayHold(p) }

// goesWithout reports whether the member is passed over for keys of an algorithm. That is so for ML-DSA only, which devices
// gain one by one; any other that a member lacks is refused.
func (m *member) goesWithout(algorithm string) bool {
	return keyalg.IsMLDSA(algorithm) && !m.status().Profile.Has(algorithm)
}

// assumeProfile gives a member without a worker the profile that an inspection found.
func (m *member) assumeProfile(p device.Profile) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.head.Profile = p
}

func (m *member) hasEdwards() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.head.Edwards
}
