package signer

import (
	"errors"
	"sync"
	"time"

	"chancery/admin/approvalterms"
	"chancery/admin/signlimit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/rates"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/protocol/witnessed"
)

// signingLimitGuard is what a guarded worker needs to enforce the signing limits.
type signingLimitGuard struct {
	inForce         *statelog.SigningLimits
	counts          *rates.Counts
	signedApprovals spentapprovals.Records
	clock           clockWatch

	mu               sync.Mutex
	latest, previous *signlimit.Set // as this worker has seen them
}

// guardSigningLimits makes a guarded worker enforce the signing limits. The journal is open, so no other worker of the HSM is counting.
func (w *worker) guardSigningLimits() (err error) {
	setup := w.child.Setup
	if !setup.Guarded() {
		return nil
	}

	g := &signingLimitGuard{inForce: statelog.SigningLimitsOf(setup.Folder), signedApprovals: spentapprovals.Of(setup.Folder)}
	if g.latest, _, err = g.inForce.Current(); err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}
	g.previous = g.latest
	if g.counts, err = rates.Open(setup.Folder, setup.HSM); err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	w.signingLimits = g
	w.watchClock()
	return nil
}

// watchClock lets a guarded worker see the time at which it starts and at which each request arrives, even if that must wait.
func (w *worker) watchClock() {
	if w.signingLimits != nil {
		w.signingLimits.clock.read()
	}
}

// inFlight is how long after a change of the signing limits or the clock an honest server can still send what it has checked before.
const inFlight = 30 * time.Second

// current returns the signing limits in force, and the limits under which an honest server may have begun a request.
func (g *signingLimitGuard) current(now time.Time) (set, begunUnder *signlimit.Set, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()

	set, since, err := g.inForce.Current()
	if err != nil {
		return nil, nil, err
	}
	if set != g.latest {
		g.previous = g.latest
		g.latest = set
	}

	if now.Sub(since).Abs() < inFlight {
		return set, g.previous, nil
	}
	return set, set, nil
}

// unpack separates the messages of a request from the contents that a guarded worker gets with them.
func (w *worker) unpack(b *keyuse.Binding, enclosed [][]byte) (messages, contents [][]byte) {
	if w.signingLimits == nil {
		return enclosed, nil
	}
	return keyuse.Unpack(b.Purpose, enclosed)
}

// admit reports whether a request is within the signing limits, agrees with the audit log, and has the signed approval and the witnesses
// that it needs. If so, it has counted the request and spent the approval. Otherwise it has answered the request. kind is the kind of its
// last message.
func (w *worker) admit(
	f job, k *workerKey, b *keyuse.Binding, kind keyuse.Kind, intent uint64, messages, contents [][]byte,
) (spent []approvalterms.Use, ok bool) {
	if w.signingLimits == nil {
		return nil, true
	}

	// The alarm has been raised already.
	if err := follower.Stopped(w.child.Setup.Folder, kind); err != nil {
		w.reply(f.ID, protocol.StatusRefused, []byte(err.Error()))
		return nil, false
	}

	now, begunBy := w.signingLimits.clock.read()
	set, begunUnder, err := w.signingLimits.current(now)
	if err != nil {
		w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
		return nil, false
	}

	if err := checkOneKind(b, kind, messages); err != nil {
		w.refuse(f.ID, err)
		return nil, false
	}

	q := witnessed.Request{
		Key: k.name, Form: kind.Form(), Messages: messages, Contents: contents,
		Ledger:   b.Ledger,
		SPKIHash: b.SPKIHash,
		Intent:   intent,
	}
	verdict, uses, err := w.checkUnder(set, signlimit.SignerClock(now), q, f)
	if err == nil && kind == keyuse.KindCRL && set.IsRoot(k.name) {
		err = w.checkRootCRL(b, messages[0], now)
	}
	if fault, isFault := errors.AsType[*protocol.Fault](err); isFault {
		w.fail(fault)
		return nil, false
	}
	if err != nil {
		// The request is refused either way. But a request that a change of the signing limits, the clock or the audit log has overtaken is
		// no sign of an intruder.
		fitted := func(set *signlimit.Set, at time.Time) bool {
			_, _, err := w.checkUnder(set, signlimit.SignerClock(at), q, f)
			return err == nil
		}
		_, overtaken := errors.AsType[overtakenError](err)
		limitsChanged := begunUnder != set && fitted(begunUnder, now)
		clockWasSet := signlimit.ClockWasSet(begunBy, now) && fitted(set, begunBy)
		if overtaken || limitsChanged || clockWasSet {
			w.reply(f.ID, protocol.StatusRefused, []byte(err.Error()))
			return nil, false
		}
		w.refuse(f.ID, err)
		return nil, false
	}

	// The signed approval is spent last, so that no other refusal wastes it.
	return uses, w.count(f.ID, verdict, len(messages), now, begunUnder != set) && w.spend(f.ID, uses)
}

// checkUnder evaluates a request against a set of signing limits, and changes nothing.
func (w *worker) checkUnder(
	set *signlimit.Set, clock signlimit.Clock, q witnessed.Request, f job,
) (signlimit.Verdict, []approvalterms.Use, error) {
	verdict, err := set.Check(q.Request, clock)
	if err != nil {
		return verdict, nil, err
	}
	if err := checkWitnessed(verdict.Witnesses, q, f.evidence, clock); err != nil {
		return verdict, nil, err
	}

	uses, err := w.checkSignedApprovals(set, clock, q, verdict.SignedApprovals, f.signedApproval)
	return verdict, uses, err
}

// checkOneKind keeps a message from being evaluated as the kind of another message in its request.
func checkOneKind(b *keyuse.Binding, kind keyuse.Kind, messages [][]byte) error {
	// The journal has one serial number for a request.
	comesAlone := kind == keyuse.KindCertificate || kind == keyuse.KindSSH || kind == keyuse.KindCRL
	if comesAlone && len(messages) > 1 {
		return errors.New("each certificate and each CRL needs a request of its own")
	}

	for _, m := range messages[:len(messages)-1] {
		p, err := b.Parse(m)
		if err != nil {
			return err
		}
		if p.Kind != kind {
			return errors.New("the messages of one request must be of one kind")
		}
	}
	return nil
}

// count reports whether a key is still below its rate with n more messages. Otherwise it has answered the request. If the signing limits
// have just changed, an honest server may have counted against a higher rate, so there is no alarm.
func (w *worker) count(id uint64, v signlimit.Verdict, n int, now time.Time, justChanged bool) bool {
	if v.PerHour == 0 {
		return true
	}

	err := w.signingLimits.counts.Take(v.Counter, uint64(n), v.PerHour, now)
	switch {
	case errors.Is(err, rates.ErrSpent) && justChanged:
		w.reply(id, protocol.StatusRefused, []byte(err.Error()))
	case errors.Is(err, rates.ErrSpent):
		w.refuse(id, err)
	case err != nil:
		w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
	}
	return err == nil
}
