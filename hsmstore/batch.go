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

// A batch is sent to the workers in parts, each of which should occupy a session for about this long. A fast HSM then gets a
// batch in few requests, and a slow or distant one gets each message on a session of its own. Parts of MACs are longer,
// because each also costs the computation of a check value.
const (
	partTime    = 4 * time.Millisecond
	macPartTime = 16 * time.Millisecond
)

// notePace records how long one signature takes on an HSM, as its worker measured it. A time measured in the server would include the wait
// behind other parts, and so make the parts ever smaller under load.
func (k *Key) notePace(m *hsm, pace time.Duration) {
	// One slow signature can at most halve the size of the parts.
	if before, ok := k.paces.Load(m); ok {
		pace = min(pace, 2*before.(time.Duration))
	}
	k.paces.Store(m, max(pace, time.Microsecond))
}

// partSize divides n messages evenly into parts that suit the slowest HSM that may get a part.
func (k *Key) partSize(n int) int {
	maxSize := n
	budget := partTime
	if k.alg.Symmetric() {
		budget = macPartTime
	}

	for _, m := range k.signingPath.cluster.list() {
		if m.linkForCallers(k) == nil {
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

// How many parts of one batch are in progress at once.
const (
	backgroundWidth = 4 // if no caller waits for the batch, which leaves room for others
	awaitedWidth    = 64
)

// BeginBatch is Begin for several messages under one intent, which names them by the root of their Merkle tree. req.Message stays
// empty, and [Operation.SignAll] signs them.
//
// The intent does not list the messages. That is allowed for OCSP responses only, because no caller waits for such a response, and each
// response says little.
func (k *Key) BeginBatch(ctx context.Context, req SignRequest, messages [][]byte) (*Operation, error) {
	sizeAllowed := len(messages) > 0 && len(messages) <= MaxBatch
	onlyOCSP := req.Op == audit.OpOCSP && req.Message == nil
	if !sizeAllowed || !onlyOCSP {
		return nil, fmt.Errorf("%w: a batch has 1 to %d messages of operation %s; this one has %d of %s",
			ErrRefused, MaxBatch, audit.OpOCSP, len(messages), req.Op)
	}
	for _, m := range messages {
		req.batch = append(req.batch, bytes.Clone(m))
	}
	return k.Begin(ctx, req)
}

// BeginUses is BeginBatch for an operation whose intent lists who asked for each message. It fills in the subjects of the
// uses. Package batching collects them from concurrent callers.
func (k *Key) BeginUses(ctx context.Context, req SignRequest, messages [][]byte, uses []audit.Use) (*Operation, error) {
	sizeAllowed := len(uses) > 0 && len(uses) <= audit.MaxUses
	oneMessageEach := len(messages) == len(uses) && req.Message == nil
	if !sizeAllowed || !oneMessageEach {
		return nil, fmt.Errorf("%w: a batch has 1 to %d uses, each with its message", ErrRefused, audit.MaxUses)
	}

	size := 0
	for i, m := range messages {
		size += len(uses[i].Note)
		if size > audit.MaxNotes {
			return nil, fmt.Errorf("%w: the notes of a batch have at most %d bytes", ErrRefused, audit.MaxNotes)
		}
		req.batch = append(req.batch, bytes.Clone(m))
		uses[i].Subject = keyuse.Subject(k.purpose, req.batch[i])
	}

	req.uses = audit.Uses{Key: k.spkiHash, List: uses}
	listed, notes := req.uses.Encode()
	req.usesFields = listed
	req.Private = []audit.Private{notes}

	// Uses for encryption are also indexed, so that a ciphertext can be traced to them.
	if req.Op.Confidential() {
		req.RowChanges = append(slices.Clip(req.RowChanges), audit.IndexUses{Uses: req.uses, At: k.signingPath.ledger.Options().Now()})
	}

	return k.Begin(ctx, req)
}

// messages returns the messages that the intent of a request covers.
func (r SignRequest) messages() [][]byte {
	if r.batch != nil {
		return r.batch
	}
	return [][]byte{r.Message}
}

// hashAndLength identifies the messages as the intent does: SHA-256 of the one message, or the root of the batch.
func (r SignRequest) hashAndLength() (hash [32]byte, length uint64) {
	for _, m := range r.messages() {
		length += uint64(len(m))
	}
	if r.usesFields != nil {
		return r.uses.Root(), length
	}
	if r.batch != nil {
		return audit.BatchRoot(r.batch), length
	}
	return sha256.Sum256(r.Message), length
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

	if err := op.awaitWitnesses(); err != nil {
		return nil, err
	}

	g, ctx := errgroup.WithContext(op.ctx)
	size := 1
	width := backgroundWidth
	if op.req.usesFields != nil {
		size = op.key.partSize(len(op.req.batch))
		width = awaitedWidth
	}
	g.SetLimit(width)

	var parts []*signJob
	for several := range slices.Chunk(op.req.batch, size) {
		part := &signJob{
			key: op.key, intent: op.opened.Index, batchPart: several, maxAttempts: op.req.MaxAttempts,
			evidence: op.job.evidence, checked: op.job.checked,
		}
		if op.job.contents != nil {
			part.contents = op.job.contents[len(parts)*size:]
		}
		parts = append(parts, part)
		g.Go(func() error {
			// Once one part has failed nothing is released, so this part would be wasted.
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return op.signAndCheckNonces(part)
		})
	}

	err := g.Wait()

	// The parts are added up even after a failure, because the closing entry must count every attempt.
	var out [][]byte
	for _, part := range parts {
		op.job.maybeSigned = op.job.maybeSigned || part.maybeSigned
		op.job.nonces = append(op.job.nonces, part.nonces...)
		for _, t := range part.tries {
			op.job.addAttempt(t)
		}
		out = append(out, part.results...)
	}
	if err != nil {
		return nil, err
	}

	op.signed = true

	// The results of a confidential operation are secrets, of which not even a hash is recorded. The done entry repeats the hash
	// from the intent instead.
	if op.req.Op.Confidential() {
		op.resultHash, _ = op.opened.Leaf.Hash(audit.TagTBSHash)
	} else {
		op.resultHash = audit.BatchRoot(out)
	}

	return out, nil
}

// digest returns the digest of a message that is signed.
func (k *Key) digest(message []byte) []byte {
	return keyuse.DigestToSign(k.alg, k.purpose, message, sha256.Sum256(message))
}
