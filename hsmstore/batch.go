package hsmstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyuse"
)

// MaxBatch is how many messages one intent can be for.
const MaxBatch = 1024

// partTime is how long one request with several messages should occupy a session. A fast HSM then gets a batch in few
// requests, and a slow or distant one gets each message on a session of its own. A request for MACs also costs a check value.
const partTime, macPartTime = 4 * time.Millisecond, 16 * time.Millisecond

// notePace takes a time that the worker measured. One measured here would include the wait behind other parts, and so make the
// parts ever smaller under load. A single slow signature at most halves them.
func (k *Key) notePace(m *member, pace time.Duration) {
	if before, ok := k.paces.Load(m); ok {
		pace = min(pace, 2*before.(time.Duration))
	}
	k.paces.Store(m, max(pace, time.Microsecond))
}

// partSize divides n messages evenly into parts that suit the slowest member that may get one.
func (k *Key) partSize(n int) int {
	maxSize, budget := n, partTime
	if k.alg.Symmetric() {
		budget = macPartTime
	}

	for _, m := range k.door.cluster.list() {
		if m.sealed.Load() || !k.isOn(m) || m.linkFor(k.id) == nil {
			continue
		}
		pace, known := k.paces.Load(m)
		if !known {
			return 1
		}
		maxSize = max(1, min(maxSize, int(budget/pace.(time.Duration))))
	}

	parts := (n + maxSize - 1) / maxSize
	return (n + parts - 1) / parts
}

// How many requests of a batch are in progress at once: few if nobody waits for it, to leave room for others.
const backgroundWidth, awaitedWidth = 4, 64

// BeginBatch is Begin for several messages under one intent, which names them by the root of their tree. req.Message stays
// empty. Only OCSP responses are signed without being listed: nobody waits for one of them, and each says little. The operation signs
// them by [Operation.SignAll].
func (k *Key) BeginBatch(ctx context.Context, req SignRequest, messages [][]byte) (*Operation, error) {
	if req.Op != audit.OpOCSP || len(messages) == 0 || len(messages) > MaxBatch || req.Message != nil {
		return nil, fmt.Errorf("%w: a batch has 1 to %d messages of operation %s; this one has %d of %s",
			ErrRefused, MaxBatch, audit.OpOCSP, len(messages), req.Op)
	}
	for _, m := range messages {
		req.batch = append(req.batch, bytes.Clone(m))
	}
	return k.Begin(ctx, req)
}

// BeginUses is BeginBatch for an operation whose intent lists who asked for each message. It fills in the subjects of the
// uses. Package gather collects them from concurrent callers.
func (k *Key) BeginUses(ctx context.Context, req SignRequest, messages [][]byte, uses []audit.Use) (*Operation, error) {
	if len(uses) == 0 || len(uses) > audit.MaxUses || len(messages) != len(uses) || req.Message != nil {
		return nil, fmt.Errorf("%w: a batch has 1 to %d uses, each with its message", ErrRefused, audit.MaxUses)
	}

	size := 0
	for i, m := range messages {
		if size += len(uses[i].Note); size > audit.MaxNotes {
			return nil, fmt.Errorf("%w: the notes of a batch have at most %d bytes", ErrRefused, audit.MaxNotes)
		}
		req.batch = append(req.batch, bytes.Clone(m))
		uses[i].Subject = keyuse.Subject(req.Op, req.batch[i])
	}

	req.uses = audit.Uses{Key: k.spkiHash, List: uses}
	listed, notes := req.uses.Encode()
	req.listed, req.Private = listed, []audit.Private{notes}
	if req.Op.Confidential() {
		req.Projections = append(slices.Clip(req.Projections), audit.IndexUses{Uses: req.uses, At: k.door.ledger.Options().Now()})
	}

	return k.Begin(ctx, req)
}

// messages returns what the intent of a request is for.
func (r SignRequest) messages() [][]byte {
	if r.batch != nil {
		return r.batch
	}
	return [][]byte{r.Message}
}

// hashAndLength identifies the messages as the intent does: SHA-256 of the one message, or the root of the batch.
func (r SignRequest) hashAndLength() (hash [32]byte, octets uint64) {
	for _, m := range r.messages() {
		octets += uint64(len(m))
	}
	if r.listed != nil {
		return r.uses.Root(), octets
	}
	if r.batch != nil {
		return audit.BatchRoot(r.batch), octets
	}
	return sha256.Sum256(r.Message), octets
}

// SignAll signs each message of a batch once, as SignMessage does, and returns the signatures
// in their order. If one cannot be made none is returned.
func (op *Operation) SignAll() ([][]byte, error) {
	op.mu.Lock()
	defer op.mu.Unlock()

	if op.req.batch == nil {
		return nil, fmt.Errorf("%w: intent %d is for one message", ErrOtherMessage, op.opened.Index)
	}
	if op.used || op.closed {
		return nil, fmt.Errorf("%w: intent %d", ErrUsed, op.opened.Index)
	}

	op.used = true
	defer op.leaveQueue()

	g, ctx := errgroup.WithContext(op.ctx)
	size, width := 1, backgroundWidth
	if op.req.listed != nil {
		size, width = op.key.partSize(len(op.req.batch)), awaitedWidth
	}
	g.SetLimit(width)

	var parts []*signature
	for several := range slices.Chunk(op.req.batch, size) {
		part := &signature{key: op.key, intent: op.opened.Index, several: several, attempts: op.req.MaxAttempts}
		parts = append(parts, part)
		g.Go(func() error {
			if ctx.Err() != nil { // another one failed, and this one would be wasted
				return ctx.Err()
			}
			return op.signAndCheckNonces(part)
		})
	}

	err := g.Wait()
	var out [][]byte
	for _, part := range parts {
		op.sig.sent, op.sig.nonces = op.sig.sent || part.sent, append(op.sig.nonces, part.nonces...)
		for _, t := range part.tries {
			op.sig.add(t)
		}
		out = append(out, part.results...)
	}
	if err != nil {
		return nil, err
	}

	op.signed = true
	if op.req.Op.Confidential() { // not even a hash of secrets is recorded
		op.record, _ = op.opened.Leaf.Hash(audit.TagTBSHash)
	} else {
		op.record = audit.BatchRoot(out)
	}

	return out, nil
}

// digest returns the digest of a message that is signed.
func (k *Key) digest(message []byte) []byte {
	return keyuse.DigestToSign(k.alg, k.purpose, message, sha256.Sum256(message))
}
