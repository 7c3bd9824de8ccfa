package hsmstore

import (
	"context"
	"crypto"
	"fmt"
	"os"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/queue"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
)

// What tests may do that nobody else can: call the worker past the checks of Begin.

// SignRaw sends a message to the workers under a made-up intent.
func (s *Store) SignRaw(ctx context.Context, k *Key, intent uint64, message []byte) ([]byte, error) {
	return s.door.sign(ctx, &signJob{key: k, intent: intent, message: message, digest: k.alg.Digest(message), maxAttempts: 3})
}

// SignExempt sends a checkpoint or probe.
func (s *Store) SignExempt(ctx context.Context, k *Key, message []byte) ([]byte, error) {
	exempt := keyuse.KindProbe
	if k.purpose == audit.PurposeCheckpoint {
		exempt = keyuse.KindCheckpoint
	}
	return s.door.sign(ctx,
		&signJob{key: k, intent: audit.NoIndex, message: message, digest: k.alg.Digest(message), maxAttempts: 3, exempt: exempt})
}

// SignOn is SignRaw on one member.
func (s *Store) SignOn(ctx context.Context, k *Key, member string, intent uint64, message []byte) ([]byte, error) {
	return s.door.sign(ctx,
		&signJob{key: k, intent: intent, message: message, digest: k.alg.Digest(message), maxAttempts: 1, onlyOn: s.cluster.member(member)})
}

// AnyKey returns a key even if it is a probe key or not usable.
func (s *Store) AnyKey(name string) *Key {
	return s.keys.lookup(name)
}

// ProbeNow probes idle members at once.
func (s *Store) ProbeNow(ctx context.Context) {
	for _, m := range s.cluster.list() {
		m.lastUse.Store(0)
	}
	s.probeIdle(ctx)
	s.probing.Wait()
}

// CheckPINHourly is the periodic check of the PIN of a member that logged in long ago.
func (s *Store) CheckPINHourly(ctx context.Context, member string) error {
	m := s.cluster.member(member)
	m.mu.Lock()
	m.since = m.since.Add(-driftInterval)
	m.mu.Unlock()
	return s.Drift.checkPIN(ctx, m, true)
}

// WorkerProcess returns the process of a member's worker.
func (s *Store) WorkerProcess(member string) *os.Process {
	m := s.cluster.member(member)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.link == nil {
		return nil
	}
	p, _ := os.FindProcess(m.link.Proc.Pid()) // it does not fail on Unix
	return p
}

// ProofText returns the challenge of a key.
func ProofText(ledger audit.LedgerID, spkiHash [32]byte, serial string, nonce [32]byte) []byte {
	return keyuse.ProofText(ledger, spkiHash, serial, nonce)
}

// ProbeText returns the probe text of a token.
func ProbeText(serial string) []byte { return keyuse.ProbeText(serial) }

// SecretText returns what half of a secret comes from.
func SecretText(label string, counter int) []byte { return keyuse.SecretText(label, counter) }

// CheckModule is the rule for modules.
var CheckModule = protocol.CheckModule

// Inspect is the parser of a P-256 key that is bound to all that.
func Inspect(purpose audit.Purpose, subject []byte, origin string, ledger audit.LedgerID, serial string, message []byte) error {
	p256, err := keyalg.ByName("P-256")
	if err != nil {
		return err
	}
	b := keyuse.Binding{Purpose: purpose, Identifier: p256.Identifier, Subject: subject, Origin: origin, Ledger: ledger, Serial: serial}
	_, err = b.Parse(message)
	return err
}

// SetPinned makes the store expect the signatures of another key.
func (k *Key) SetPinned(pub crypto.PublicKey) { k.pub = pub }

// Sweep closes open intents without waiting for its turn or for their age.
func (s *Store) Sweep(ctx context.Context) { s.door.sweep(ctx, 0) }

// Waiting reports how many operations are begun and how many signatures run.
func (s *Store) Waiting() (begun int64, running int) {
	_, running = s.cluster.queue.Depth()
	return s.door.begun.Load(), running
}

// Queue is the queue before the HSMs, alone.
type Queue struct{ q queue.Queue }

// NewQueue creates a queue with the given number of slots.
func NewQueue(places int) *Queue {
	q := &Queue{}
	q.q.Resize(places, places)
	return q
}

// Acquire waits for a slot.
func (q *Queue) Acquire(ctx context.Context, c Class) error { return q.q.Acquire(ctx, c) }

// Release gives it back.
func (q *Queue) Release(c Class) { q.q.Release(c) }

// Waiting reports how many wait.
func (q *Queue) Waiting() (n int) {
	waiting, _ := q.q.Depth()
	for _, w := range waiting {
		n += w
	}
	return n
}

// Overloaded reports whether new work of a class is refused.
func (q *Queue) Overloaded(c Class) bool { return q.q.Overloaded(c) }

// Running reports how many slots are taken.
func (q *Queue) Running() int {
	_, n := q.q.Depth()
	return n
}

// GenesisOfOld is a genesis as it was before members generated checkpoint keys of their own: one key for all of them.
func (s *Store) GenesisOfOld(ctx context.Context, grant *admin.Grant, g audit.Genesis, checkpoint KeySpec, more ...KeySpec) error {
	return s.Bootstrap.genesis(ctx, grant, g, append([]KeySpec{checkpoint}, more...))
}

// SetRole makes the store, not the token, believe in another role of a member.
func (s *Store) SetRole(member string, r Role) { s.cluster.member(member).cfg.Role = r }

// MakeJournal returns a worker's journal of one token with these records.
func MakeJournal(serial string, recs ...journal.Record) (out []byte) {
	prev := journal.Head(serial)
	head := prev.Encode([32]byte{})
	out = append(out, head[:]...)
	for i, r := range recs {
		r.Seq = uint64(i + 1)
		b := r.Encode(prev.Chain)
		out, prev = append(out, b[:]...), journal.Decode(b[:])
	}
	return out
}

// ProbeSpec returns the probe key that a member gets when it joins; its name is a new one if a member of that name has left
// before.
func (s *Store) ProbeSpec(member string) KeySpec { return s.keys.probeSpec(member) }

// AskWorker sends a message to a worker and returns its answer as it is. Benchmarks measure the path to the HSM with it.
func (s *Store) AskWorker(ctx context.Context, k *Key, intent uint64, message []byte) ([]byte, error) {
	r := &signJob{key: k, intent: intent, message: message}
	m, l, err := s.door.chooseOrWait(ctx, r, nil)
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

// SupervisionEnded returns a channel that is closed when nothing starts workers for a member any more.
func (s *Store) SupervisionEnded(member string) <-chan struct{} {
	m := s.cluster.member(member)
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.run.ended
}

// MarkDrift takes a key out of use on a member, as the drift check does when its proof fails.
func (s *Store) MarkDrift(member, key, why string) {
	s.cluster.member(member).markDrift(s.keys.lookup(key), why)
}
