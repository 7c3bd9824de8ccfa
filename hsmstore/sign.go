package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/record"
)

// signature is one request to the cluster: the same bytes under the same intent,
// whichever members it takes.
type signature struct {
	key      *Key
	intent   uint64 // audit.NoIndex for checkpoints and probes
	message  []byte
	digest   []byte   // of message, by the key's hash
	several  [][]byte // instead of message and digest: a part of a batch, sent as one request
	pinned   *member  // nil: any member that holds the key
	attempts uint8
	exempt   keyuse.Kind // keyuse.KindCheckpoint, keyuse.KindProbe, or 0

	tries []audit.Attempt // what was tried so far, by member
	sent  bool            // an HSM may have signed

	results [][]byte // verified, one for each message
	nonces  []record.SeenNonce
	fastest time.Duration // of several, in the module
}

// count notes one try of a member.
func (r *signature) count(member string) {
	n := uint32(len(r.messages()))
	if r.several != nil && r.key.alg.Symmetric() {
		n++ // the check value, so that the ledger agrees with the HSM's own count
	}
	r.add(audit.Attempt{Member: member, Count: n})
}

func (r *signature) messages() [][]byte {
	if r.several != nil {
		return r.several
	}
	return [][]byte{r.message}
}

func (r *signature) frame(id uint64) []byte {
	if r.several != nil {
		return protocol.SignSeveralFrame(id, r.key.id, r.intent, r.several)
	}
	return protocol.SignFrame(id, r.key.id, r.intent, r.message)
}

// accept takes the results from a worker's answer and reports whether each verifies with the pinned key.
func (r *signature) accept(answer []byte) bool {
	if r.several == nil {
		r.results = [][]byte{answer}
		return r.key.alg.Verify(r.key.pub, r.digest, answer)
	}

	r.fastest, r.results = protocol.ParseSeveralAnswer(answer)
	return slices.EqualFunc(r.several, r.results, func(m, result []byte) bool {
		if e, ok := keyuse.EnvelopeIn(r.key.purpose, m); ok { // only the worker has the block, and has verified it
			return len(result) == e.KeySize
		}
		return r.key.alg.Verify(r.key.pub, r.key.digest(m), result)
	})
}

func (r *signature) add(a audit.Attempt) {
	for i := range r.tries {
		if r.tries[i].Member == a.Member {
			r.tries[i].Count += a.Count
			return
		}
	}
	r.tries = append(r.tries, a)
}

// retryPause comes before the second attempt, twice that before the third: when many workers die at once the others answer
// meanwhile, and the deaths are noticed.
const retryPause = 2 * time.Millisecond

// sign gets one verified signature from the cluster. A member that fails is replaced by another for the same bytes. One that
// is merely slow keeps its request, but its late answer is discarded, so that at most one signature comes back. An error
// wraps ErrRefused if the worker would not sign this, else ErrUnavailable.
func (dr *door) sign(ctx context.Context, r *signature) ([]byte, error) {
	var last *member
	var err error
	for i := range r.attempts {
		if i > 0 {
			time.Sleep(time.Duration(i) * retryPause)
		}
		if r.key.State() == KeyQuarantined { // since this operation began
			return nil, nonceError(r.key, r.intent)
		}

		m, l, perr := dr.pick(ctx, r, last)
		if perr != nil {
			return nil, dr.withDiskFull(errors.Join(perr, err))
		}
		last = m
		var sig []byte
		timeout := dr.attemptTimeout(r, m)
		if i == r.attempts-1 { // no other member is asked after this one, so a late answer is better than none
			timeout = dr.cluster.signTimeout
		}

		if sig, err = dr.cluster.try(m, l, r, timeout); err == nil {
			return sig, nil
		}
		if errors.Is(err, ErrRefused) {
			return nil, err
		}

		dr.failovers.Add(1)
		r.key.paces.Delete(m) // the part may have been too large
		m.log.Warn("signature attempt failed", "key", r.key.name, "intent", r.intent, "err", err)
	}

	return nil, dr.withDiskFull(fmt.Errorf("%w: %d attempts with key %s: %w", ErrUnavailable, r.attempts, r.key.name, err))
}

// withDiskFull adds the cause to ErrUnavailable if workers have ended for lack of room for their journals: the HSMs are sound then.
func (dr *door) withDiskFull(err error) error {
	if !errors.Is(err, ErrUnavailable) {
		return err
	}
	for _, m := range dr.cluster.list() {
		if st := m.status(); st.State != Up && errors.Is(st.Err, audit.ErrDiskFull) {
			return fmt.Errorf("%w: %w", err, audit.ErrDiskFull)
		}
	}
	return err
}

// overdue is how long a member may keep a request while another could sign. A machine
// under load pauses for shorter times, and a client does not notice it.
const overdue = 600 * time.Millisecond

// attemptTimeout returns how long m gets for a signature: a SignTimeout, or, when another member could sign instead, well
// above its usual latency.
func (dr *door) attemptTimeout(r *signature, m *member) time.Duration {
	if r.pinned != nil {
		return dr.cluster.signTimeout
	}
	for _, other := range dr.cluster.list() {
		if other != m && other.late.Load() == 0 && !other.sealed.Load() && r.key.isOn(other) && other.linkFor(r.key.id) != nil {
			return min(dr.cluster.signTimeout, max(overdue, 4*time.Duration(m.pace.Load())))
		}
	}
	return dr.cluster.signTimeout
}

// ask has a member answer one request within the timeout. A member that does not, but has
// a SignTimeout, keeps the rest of it: others come before it until it answers, and if it
// never does its worker is killed.
func (cl *cluster) ask(m *member, l *process.Link, request func(id uint64) []byte, timeout time.Duration) (protocol.Frame, error) {
	m.outstanding.Add(1)
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()

	ch, err := l.Send(request, deadline.C)
	var f protocol.Frame
	if err == nil {
		f, err = l.Await(ch, deadline.C)
	}
	if !errors.Is(err, process.ErrDeadline) || timeout >= cl.signTimeout {
		m.outstanding.Add(-1)
		if errors.Is(err, process.ErrDeadline) {
			m.suspect(l, err)
		}
		return f, err
	}

	m.late.Add(1)
	cl.background(func(ctx context.Context) {
		defer m.outstanding.Add(-1)
		defer m.late.Add(-1)
		rest := time.NewTimer(cl.signTimeout - timeout)
		defer rest.Stop()
		// A request that was not even sent (ch is nil) waits for the same deadline.
		if _, err := l.Await(ch, rest.C); errors.Is(err, process.ErrDeadline) && ctx.Err() == nil {
			m.suspect(l, err)
		}
	})

	return protocol.Frame{}, fmt.Errorf("%w within %v", errLate, timeout)
}

// try asks one member once.
func (cl *cluster) try(m *member, l *process.Link, r *signature, timeout time.Duration) ([]byte, error) {
	m.calls.Add(1)
	m.count.add(r.exempt)
	r.count(m.cfg.Name)

	began := time.Now()
	f, err := cl.ask(m, l, r.frame, timeout)
	n := len(r.messages())
	if err != nil {
		r.sent = true
		m.stats.Failed(err)
		return nil, fmt.Errorf("member %s: %w", m.cfg.Name, err)
	}

	switch f.Op {
	case protocol.StatusRefused:
		return nil, fmt.Errorf("%w: member %s: %s", ErrRefused, m.cfg.Name, f.Payload)
	case protocol.StatusKeyFault:
		return nil, fmt.Errorf("member %s: %w: %s", m.cfg.Name, errKeyFault, f.Payload)
	case protocol.StatusBusy:
		r.sent = true
		return nil, fmt.Errorf("member %s: %w: %s", m.cfg.Name, errBusy, f.Payload)
	case protocol.StatusOK:
	default:
		l.FailWith(protocol.ErrDied)
		return nil, fmt.Errorf("member %s: unknown status %d", m.cfg.Name, f.Op)
	}

	r.sent = true
	if !r.accept(f.Payload) {
		if r.key.State() != KeyUnproved { // a key being proved for the first time may not be the key it was claimed to be
			m.wrongSignature(l)
		}
		return nil, fmt.Errorf("member %s: %w", m.cfg.Name, errBadSig)
	}

	now := time.Now()
	for range n {
		m.stats.Signed(Use{Purpose: r.key.purpose, Mechanism: r.key.alg.MechanismName()}, now.Sub(began))
	}
	if r.several != nil {
		r.key.notePace(m, r.fastest)
	}

	m.lastUse.Store(now.UnixNano())
	r.key.uses.Add(uint64(n))
	r.key.lastUse.Store(now.UnixNano())
	pace := m.pace.Load()
	m.pace.Store(pace + (int64(now.Sub(began))-pace)/16)
	return f.Payload, nil
}

// pick chooses the member with the fewest outstanding calls, at random among equals, and not the one that failed just now if
// there is another. If none is up it waits for one, for at most one SignTimeout.
func (dr *door) pick(ctx context.Context, r *signature, not *member) (*member, *process.Link, error) {
	if m, l := dr.choose(r, not); m != nil {
		return m, l, nil
	}

	deadline := time.NewTimer(dr.cluster.signTimeout)
	defer deadline.Stop()

	for {
		woken := dr.cluster.upSignal()
		if m, l := dr.choose(r, not); m != nil {
			return m, l, nil
		}
		if m, l := dr.choose(r, nil); m != nil {
			return m, l, nil
		}

		select {
		case <-woken:
		case <-deadline.C:
			return nil, nil, fmt.Errorf("%w: key %s: no member that holds it came up within %v",
				ErrUnavailable, r.key.name, dr.cluster.signTimeout)
		case <-ctx.Done():
			return nil, nil, fmt.Errorf("%w: key %s: %w", ErrUnavailable, r.key.name, ctx.Err())
		case <-dr.cluster.running.Done():
			return nil, nil, fmt.Errorf("%w: %w", ErrUnavailable, ErrClosed)
		}
	}
}

// restartGrace is how long a Begin waits for a member that went away just now: a vendor's cluster that moves to another node,
// or a worker that is started again, causes no errors.
const restartGrace = 2 * time.Second

// awaitMember makes sure, before an intent is written, that a member can sign with the
// key. It waits only for one that was there a moment ago.
func (dr *door) awaitMember(ctx context.Context, r *signature) error {
	for {
		woken := dr.cluster.upSignal()
		if m, _ := dr.choose(r, nil); m != nil {
			return nil
		}

		left := time.Duration(0)
		for _, m := range dr.cluster.list() {
			if (r.pinned == nil || r.pinned == m) && r.key.isOn(m) && m.restarting() {
				grace := min(restartGrace, dr.cluster.signTimeout)
				if m.cfg.Replication == ReplicateNative { // its worker has to log in over a network
					grace = dr.cluster.signTimeout
				}
				left = max(left, grace-time.Since(time.Unix(0, m.endedAt.Load())))
			}
		}

		if left <= 0 {
			if m := dr.cluster.offlineHolder(r.key); m != nil && m.errIfInactive() != nil {
				return fmt.Errorf("key %s: %w", r.key.name, m.errIfInactive())
			}
			return fmt.Errorf("%w: no member that holds key %s is up; nothing was started, try again later", ErrUnavailable, r.key.name)
		}

		deadline := time.NewTimer(left)
		select {
		case <-woken:
		case <-deadline.C:
		case <-ctx.Done():
			left = 0
		case <-dr.cluster.running.Done():
			left = 0
		}

		deadline.Stop()
		if left == 0 {
			return fmt.Errorf("%w: waiting for a member that holds key %s; nothing was started", ErrUnavailable, r.key.name)
		}
	}
}

// choose picks the member with the fewest outstanding calls, at random among equals: the faster one has fewer and so gets
// more. One that has as many as it can use comes after all others. After a failure it is instead the member that has answered
// last: whatever took the first one down may have hit others that have not noticed yet.
func (dr *door) choose(r *signature, not *member) (best *member, link *process.Link) {
	if r.pinned != nil {
		if r.pinned == not {
			return nil, nil
		}
		if l := r.pinned.linkFor(r.key.id); l != nil {
			return r.pinned, l
		}
		return nil, nil
	}

	var least int64
	equals := 0
	for _, m := range dr.cluster.list() {
		if m == not || m.sealed.Load() || !r.key.isOn(m) {
			continue
		}

		l := m.linkFor(r.key.id)
		if l == nil {
			continue
		}

		var load int64
		if not != nil {
			load = -m.lastUse.Load()
		} else if load = m.outstanding.Load(); load >= dr.cluster.slots(m) {
			load += 1 << 32
		}

		if m.late.Load() > 0 { // it may hang
			load += 1 << 62
		}

		switch {
		case best == nil || load < least:
			equals = 1
		case load == least:
			if equals++; rand.IntN(equals) != 0 {
				continue
			}
		default:
			continue
		}

		best, link, least = m, l, load
	}

	return best, link
}
