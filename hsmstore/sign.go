package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/record"
)

// signJob is one request to the cluster: the same bytes under the same intent, however many HSMs have to be tried.
type signJob struct {
	key            *Key
	intent         uint64 // audit.NoIndex for checkpoints and probes
	message        []byte
	digest         []byte    // of message, by the key's hash
	batchPart      [][]byte  // instead of message and digest: a part of a batch, sent as one request
	contents       [][]byte  // the contents that travel with the messages, in their order; see [keyuse.Enclose]
	signedApproval []byte    // the signed approval that travels with message; nil: none
	evidence       []byte    // evidence that the key's witnesses have seen the intent; nil: the key has no witnesses
	checked        time.Time // when the job passed the server's check of the signing limits; zero in an operator's command
	onlyOn         *hsm      // the HSM that must sign; nil: any HSM that holds the key
	maxAttempts    uint8
	exempt         keyuse.Kind // keyuse.KindCheckpoint or keyuse.KindProbe, which need no intent; otherwise 0

	checkpoints *lastCheckpoints       // set for a checkpoint, each attempt at which gets its own proof
	proof       *protocol.Continuation // of the present attempt

	tries       []audit.Attempt // what was tried so far, by HSM
	maybeSigned bool            // an HSM may have signed, so an unfinished intent is an orphan and not a failure

	results [][]byte // the verified signatures, one for each message
	nonces  []record.SeenNonce
	fastest time.Duration // of the signatures of a batch part, as the worker measured it
}

// countAttempt notes that an HSM is being asked to sign the job's messages.
func (job *signJob) countAttempt(hsmName string) {
	n := uint32(len(job.messages()))
	if job.batchPart != nil && job.key.alg.Symmetric() {
		n++ // the check value, so that the audit log agrees with the HSM's own count
	}
	job.addAttempt(audit.Attempt{HSM: hsmName, Count: n})
}

func (job *signJob) messages() [][]byte {
	if job.batchPart != nil {
		return job.batchPart
	}
	return [][]byte{job.message}
}

func (job *signJob) frame(id uint64) []byte {
	if job.evidence != nil {
		return protocol.SignWitnessedFrame(id, job.evidence, job.requestFrame(id))
	}
	return job.requestFrame(id)
}

func (job *signJob) requestFrame(id uint64) []byte {
	enclosed := keyuse.Enclose(job.messages(), job.contents)
	if job.batchPart != nil {
		return protocol.SignSeveralFrame(id, job.key.id, job.intent, enclosed)
	}

	frame := protocol.SignFrame(id, job.key.id, job.intent, enclosed[0])
	if job.proof != nil {
		return protocol.SignCheckpointFrame(id, *job.proof, frame)
	}
	if job.signedApproval != nil {
		return protocol.SignApprovedFrame(id, job.signedApproval, frame)
	}
	return frame
}

// verifyAnswer takes the results from a worker's answer, and reports whether each verifies with the pinned key.
func (job *signJob) verifyAnswer(answer []byte) bool {
	if job.batchPart == nil {
		job.results = [][]byte{answer}
		return job.key.alg.Verify(job.key.pub, job.digest, answer)
	}

	job.fastest, job.results = protocol.ParseSeveralAnswer(answer)
	return slices.EqualFunc(job.batchPart, job.results, func(m, result []byte) bool {
		// The result of an envelope is the key inside it. Only the worker sees the whole decrypted block and has verified it, so
		// the server can check no more than the length.
		if e, ok := keyuse.EnvelopeIn(job.key.purpose, m); ok {
			return len(result) == e.KeySize
		}
		return job.key.alg.Verify(job.key.pub, job.key.digest(m), result)
	})
}

func (job *signJob) addAttempt(a audit.Attempt) {
	for i := range job.tries {
		if job.tries[i].HSM == a.HSM {
			job.tries[i].Count += a.Count
			return
		}
	}
	job.tries = append(job.tries, a)
}

// retryPause is the wait before the second attempt; the third waits twice as long. When several workers die at once, it gives the
// server time to notice that, and the survivors time to answer.
const retryPause = 2 * time.Millisecond

// sign gets one verified signature from the cluster. If an HSM fails, another HSM is given the same bytes. An HSM that is merely slow keeps
// its request, but its late answer is discarded, so at most one signature comes back. The error wraps ErrRefused if the worker would not
// sign the message, and otherwise ErrUnavailable.
func (dr *signingPath) sign(ctx context.Context, job *signJob) ([]byte, error) {
	if err := dr.awaitLoaded(ctx, job.key); err != nil {
		return nil, err
	}

	var last *hsm
	var err error
	for i := range job.maxAttempts {
		if i > 0 {
			time.Sleep(time.Duration(i) * retryPause)
		}

		// The key may have been quarantined since the operation began.
		if job.key.State() == KeyQuarantined {
			return nil, nonceError(job.key, job.intent)
		}

		m, l, noHSM := dr.chooseOrWait(ctx, job, last)
		if noHSM != nil {
			return nil, dr.withDiskFull(errors.Join(noHSM, err))
		}
		last = m

		// The signer would evaluate the message's dates by another time, and mistake the server for an intruder.
		if !job.checked.IsZero() && signlimit.ClockWasSet(job.checked, time.Now()) {
			return nil, fmt.Errorf("%w: the clock was set after the request had begun; try again", ErrUnavailable)
		}

		// No other HSM is asked after the last attempt, so there a late answer is better than none.
		timeout := dr.attemptTimeout(job, m)
		if i == job.maxAttempts-1 {
			timeout = dr.cluster.signTimeout
		}

		var sig []byte
		if job.checkpoints != nil {
			sig, err = dr.attemptCheckpoint(ctx, m, l, job, timeout)
		} else {
			sig, err = dr.cluster.attempt(m, l, job, timeout)
		}
		if err == nil {
			return sig, nil
		}

		// A refusal is the worker's verdict on the message and not a fault of the HSM, so no other HSM is asked.
		if errors.Is(err, ErrRefused) || errors.Is(err, errNoProof) {
			return nil, err
		}

		dr.failovers.Add(1)

		// The part of a batch may have been too large for this HSM. Without a known pace, the next parts have one message.
		job.key.paces.Delete(m)
		m.log.Warn("signature attempt failed", "key", job.key.name, "intent", job.intent, "err", err)
	}

	return nil, dr.withDiskFull(fmt.Errorf("%w: %d attempts with key %s: %w", ErrUnavailable, job.maxAttempts, job.key.name, err))
}

// awaitLoaded waits until the workers know a key that another node has just created. An HSM that hangs can delay that, so after
// Config.SignTimeout the other HSMs are tried anyway.
func (dr *signingPath) awaitLoaded(ctx context.Context, k *Key) error {
	if k.loaded == nil {
		return nil
	}
	select {
	case <-k.loaded:
		return nil
	default:
	}

	select {
	case <-k.loaded:
	case <-time.After(dr.cluster.signTimeout):
	case <-ctx.Done():
		return fmt.Errorf("%w: key %s: %w", ErrUnavailable, k.name, ctx.Err())
	}
	return nil
}

// withDiskFull adds audit.ErrDiskFull to ErrUnavailable if a worker has exited because there is no disk space for its journal. The operator
// must then look at the disk and not at the HSMs.
func (dr *signingPath) withDiskFull(err error) error {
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

// failoverAfter is how long an HSM may keep a request while another could sign it. It is longer than the pauses of a machine under load,
// and short enough that a client does not notice it.
const failoverAfter = 600 * time.Millisecond

// attemptTimeout returns how long m gets for a signature. That is the full Config.SignTimeout unless another HSM is ready to take over.
// Then it is failoverAfter, or four times m's usual latency if that is longer.
func (dr *signingPath) attemptTimeout(job *signJob, m *hsm) time.Duration {
	if job.onlyOn != nil {
		return dr.cluster.signTimeout
	}
	for _, other := range dr.cluster.list() {
		if other == m || other.overdueCalls.Load() != 0 {
			continue
		}
		if other.linkForCallers(job.key) != nil {
			return min(dr.cluster.signTimeout, max(failoverAfter, 4*time.Duration(m.latency.Load())))
		}
	}
	return dr.cluster.signTimeout
}

// cardSignFactor extends the full time for a smart card, by default to 30 seconds. OpenSC keeps a card for seconds whenever another process
// loads it, and a Pico HSM takes 15 seconds to sign with RSA-4096 (its README).
const cardSignFactor = 6

// roundTrip sends one request to an HSM and waits for its answer, at most for the timeout.
//
// If the timeout was shorter than Config.SignTimeout, the caller moves on while the HSM gets the rest of that time in the background. Until
// it answers, other HSMs are preferred. A worker that has not answered after the full time is killed.
func (cl *cluster) roundTrip(m *hsm, l *process.Link, request func(id uint64) []byte, timeout time.Duration) (protocol.Frame, error) {
	fullTime := cl.signTimeout
	if m.card {
		fullTime *= cardSignFactor
	}
	hadFullTime := timeout >= cl.signTimeout
	if hadFullTime {
		timeout = fullTime
	}

	m.outstanding.Add(1)
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()

	ch, err := l.Send(request, deadline.C)
	var f protocol.Frame
	if err == nil {
		f, err = l.Await(ch, deadline.C)
	}

	timedOut := errors.Is(err, process.ErrDeadline)
	if !timedOut || hadFullTime {
		m.outstanding.Add(-1)
		if timedOut {
			m.markSuspect(l, err)
		}
		return f, err
	}

	m.overdueCalls.Add(1)
	cl.background(func(ctx context.Context) {
		defer m.outstanding.Add(-1)
		defer m.overdueCalls.Add(-1)
		rest := time.NewTimer(fullTime - timeout)
		defer rest.Stop()

		// The answer is discarded, because another HSM signs instead. If the request could not even be sent, ch is nil and this waits for
		// the deadline or the worker's exit.
		if _, err := l.Await(ch, rest.C); errors.Is(err, process.ErrDeadline) && ctx.Err() == nil {
			m.markSuspect(l, err)
		}
	})

	return protocol.Frame{}, fmt.Errorf("%w within %v", errLate, timeout)
}

// attempt asks one HSM once, and verifies its answer.
func (cl *cluster) attempt(m *hsm, l *process.Link, job *signJob, timeout time.Duration) ([]byte, error) {
	// The attempt is counted before it is sent, so that the audit log's count is never below the HSM's own.
	m.calls.Add(1)
	m.exemptCounts.add(job.exempt)
	job.countAttempt(m.cfg.Name)

	began := time.Now()
	f, err := cl.roundTrip(m, l, job.frame, timeout)
	n := len(job.messages())
	if err != nil {
		// Without an answer, nobody knows whether the HSM has signed.
		job.maybeSigned = true
		m.stats.Failed(err)
		return nil, fmt.Errorf("HSM %s: %w", m.cfg.Name, err)
	}

	switch f.Op {
	case protocol.StatusRefused:
		return nil, fmt.Errorf("%w: HSM %s: %s", ErrRefused, m.cfg.Name, f.Payload)
	case protocol.StatusKeyFault:
		m.keyFaulted.Store(true)

		// The use may be in a signer's journal, and an entry that denies it would raise the alarm.
		job.maybeSigned = job.maybeSigned || cl.approvals.Signer.IsRemote()
		return nil, fmt.Errorf("HSM %s: %w: %s", m.cfg.Name, errKeyFault, f.Payload)
	case protocol.StatusBusy:
		// The HSM was called and returned no signature, but it is not certain that it made none.
		job.maybeSigned = true
		return nil, fmt.Errorf("HSM %s: %w: %s", m.cfg.Name, errBusy, f.Payload)
	case protocol.StatusOK:
	default:
		// A worker that breaks the protocol cannot be relied on, so it is killed.
		l.FailWith(protocol.ErrDied)
		return nil, fmt.Errorf("HSM %s: unknown status %d", m.cfg.Name, f.Op)
	}

	job.maybeSigned = true
	if !job.verifyAnswer(f.Payload) {
		// A wrong signature counts against the HSM, except in a key's first proof. There the key may be at fault, such as an imported key
		// that does not match its public key.
		if job.key.State() != KeyUnproved {
			m.noteWrongSignature(l)
		}
		return nil, fmt.Errorf("HSM %s: %w", m.cfg.Name, errBadSig)
	}

	now := time.Now()
	for range n {
		m.stats.Signed(Use{Purpose: job.key.purpose, Mechanism: job.key.alg.MechanismName()}, now.Sub(began))
	}
	if job.batchPart != nil {
		job.key.notePace(m, job.fastest)
	}

	m.lastUse.Store(now.UnixNano())
	job.key.uses.Add(uint64(n))
	job.key.lastUse.Store(now.UnixNano())

	// The latency is an exponential moving average. Concurrent updates may overwrite each other, which an estimate can bear.
	pace := m.latency.Load()
	m.latency.Store(pace + (int64(now.Sub(began))-pace)/16)
	return f.Payload, nil
}

// chooseOrWait is [signingPath.choose], but falls back to the HSM to avoid if there is no other HSM. If no HSM is up, it waits for at most
// Config.SignTimeout.
func (dr *signingPath) chooseOrWait(ctx context.Context, job *signJob, avoid *hsm) (*hsm, *process.Link, error) {
	if m, l := dr.choose(job, avoid); m != nil {
		return m, l, nil
	}

	deadline := time.NewTimer(dr.cluster.signTimeout)
	defer deadline.Stop()

	for {
		// The signal is taken before looking, so that an HSM that comes up in between is not missed.
		woken := dr.cluster.upSignal()
		if m, l := dr.choose(job, avoid); m != nil {
			return m, l, nil
		}
		if m, l := dr.choose(job, nil); m != nil {
			return m, l, nil
		}

		select {
		case <-woken:
		case <-deadline.C:
			return nil, nil, fmt.Errorf("%w: key %s: no HSM that holds it came up within %v",
				ErrUnavailable, job.key.name, dr.cluster.signTimeout)
		case <-ctx.Done():
			return nil, nil, fmt.Errorf("%w: key %s: %w", ErrUnavailable, job.key.name, ctx.Err())
		case <-dr.cluster.running.Done():
			return nil, nil, fmt.Errorf("%w: %w", ErrUnavailable, ErrClosed)
		}
	}
}

// restartGrace is how long Begin waits for an HSM that has just become unavailable. Callers then see no error when a worker is restarted,
// or a vendor's cluster moves to another node.
const restartGrace = 2 * time.Second

// awaitHSM makes sure, before an intent is written, that an HSM can sign with the key. It waits only for an HSM that was available a
// moment ago.
func (dr *signingPath) awaitHSM(ctx context.Context, job *signJob) error {
	for {
		woken := dr.cluster.upSignal()
		if m, _ := dr.choose(job, nil); m != nil {
			return nil
		}

		// With no restart to wait for, the caller is refused at once, and told if officers must activate an offline HSM.
		left := dr.graceLeft(job)
		if left <= 0 {
			if m := dr.cluster.offlineHolder(job.key); m != nil && m.errIfInactive() != nil {
				return fmt.Errorf("key %s: %w", job.key.name, m.errIfInactive())
			}
			if slices.ContainsFunc(dr.cluster.list(), func(m *hsm) bool { return m.paused.Load() && job.key.isOn(m) }) {
				return fmt.Errorf("%w: the card with key %s is generating a key; nothing was started, try again later",
					ErrUnavailable, job.key.name)
			}
			return fmt.Errorf("%w: no HSM that holds key %s is up; nothing was started, try again later", ErrUnavailable, job.key.name)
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
			return fmt.Errorf("%w: waiting for an HSM that holds key %s; nothing was started", ErrUnavailable, job.key.name)
		}
	}
}

// graceLeft returns how much longer it is worth waiting for a restarting HSM that could sign the job.
func (dr *signingPath) graceLeft(job *signJob) time.Duration {
	left := time.Duration(0)
	for _, m := range dr.cluster.list() {
		allowed := job.onlyOn == nil || job.onlyOn == m
		if !allowed || !job.key.isOn(m) {
			continue
		}
		if !m.restarting() {
			continue
		}

		// The worker of a vendor's cluster has to log in over a network, which takes longer.
		grace := min(restartGrace, dr.cluster.signTimeout)
		if m.native() {
			grace = dr.cluster.signTimeout
		}
		left = max(left, grace-time.Since(time.Unix(0, m.endedAt.Load())))
	}

	return left
}

// Penalties that choose adds to an HSM's load. Each outweighs all smaller differences.
const (
	saturatedPenalty = 1 << 32 // all its slots are in use
	overduePenalty   = 1 << 62 // the HSM owes a late answer, and may hang
)

// choose balances by least outstanding requests, at random among equals: a faster HSM has fewer, and so gets more. It returns nil if no HSM
// can sign now.
//
// avoid is the HSM that has just failed, or nil. After a failure, the HSM that has answered most recently is chosen instead, because the
// same cause may have hit others without their having noticed yet.
func (dr *signingPath) choose(job *signJob, avoid *hsm) (best *hsm, link *process.Link) {
	if job.onlyOn != nil {
		if job.onlyOn == avoid {
			return nil, nil
		}
		if l := job.onlyOn.linkFor(job.key.id); l != nil {
			return job.onlyOn, l
		}
		return nil, nil
	}

	var least int64
	equals := 0
	for _, m := range dr.cluster.list() {
		if m == avoid {
			continue
		}

		l := m.linkForCallers(job.key)
		if l == nil {
			continue
		}

		var load int64
		if avoid != nil {
			load = -m.lastUse.Load()
		} else if load = m.outstanding.Load(); load >= dr.cluster.slots(m) {
			load += saturatedPenalty
		}

		if m.overdueCalls.Load() > 0 {
			load += overduePenalty
		}

		// Ties are broken by reservoir sampling: the nth equal HSM replaces the choice with probability 1/n.
		switch {
		case best == nil || load < least:
			equals = 1
		case load == least:
			equals++
			if rand.IntN(equals) != 0 {
				continue
			}
		default:
			continue
		}

		best, link = m, l
		least = load
	}

	return best, link
}
