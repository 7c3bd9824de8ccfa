package hsmstore

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"time"

	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/audit/cosign"
	"chancery/hsmstore/protocol/witnessed"
)

// This file is the server's side of the keys that sign only what witnesses have seen. Between the intent and the signature, the signing
// path waits for their cosignatures, and checks them with the signer's own code.

// ErrUnwitnessed means that too few of a key's witnesses cosign. Nothing was signed. It comes together with [ErrUnavailable].
var ErrUnwitnessed = errors.New("it signs only what its witnesses have seen")

// unwitnessedError says why a key cannot sign for lack of its witnesses.
type unwitnessedError struct {
	key   string
	cause error
}

func (e unwitnessedError) Error() string {
	return fmt.Sprintf("key %s signs only what its witnesses have seen: %v", e.key, e.cause)
}

func (e unwitnessedError) Unwrap() []error { return []error{ErrUnwitnessed, ErrUnavailable} }

// Witnesses gets the cosignatures; witness.Waiter implements it. Its errors name the witnesses that are missing.
type Witnesses interface {
	// Ready returns why a quorum would not cosign now, or nil.
	Ready(q *cosign.Quorum) error
	// Await returns, within a bounded time, the checkpoints that show that a quorum has seen an entry.
	Await(ctx context.Context, q *cosign.Quorum, e cosign.Entry) ([]cosign.Sighting, error)
}

// UseWitnesses is called when the process begins to submit its checkpoints. Until then, the keys that have witnesses cannot sign.
func (s *Store) UseWitnesses(w Witnesses) { s.signingPath.witnesses.Store(&w) }

var errNotServing = errors.New("only a server that has started can reach them")

// whyUnwitnessed returns why a quorum would not cosign now, or nil. So it does for the nil quorum of a key without witnesses.
func (dr *signingPath) whyUnwitnessed(q *cosign.Quorum) error {
	if q == nil {
		return nil
	}

	witnesses := dr.witnesses.Load()
	if witnesses == nil {
		return errNotServing
	}
	return (*witnesses).Ready(q)
}

// witnessesFor returns the witnesses for which an operation must wait, or nil. If they are known to be unavailable, it refuses before the
// intent, so that nothing is left in the audit log to close.
func (dr *signingPath) witnessesFor(k *Key, op audit.Op, v signlimit.Verdict) (*cosign.Quorum, error) {
	err := dr.whyUnwitnessed(v.Witnesses)

	// A recovery must publish its CRLs before a server starts, and the witnesses may refuse the log until their operators have acted.
	// The workers of such a command are not guarded, because whoever runs it has the PINs.
	byCommand := errors.Is(err, errNotServing) && !dr.cluster.approvals.Signer.IsRemote()
	if byCommand && op == audit.OpCRL {
		return nil, nil
	}

	if err != nil {
		return nil, unwitnessedError{k.name, err}
	}
	return v.Witnesses, nil
}

// ReadyForWitnesses returns an error that wraps [ErrUnwitnessed] while the key cannot sign for lack of its witnesses.
func (k *Key) ReadyForWitnesses() error {
	if err := k.signingPath.whyUnwitnessed(k.signingPath.signingLimits.witnessesOf(k.name)); err != nil {
		return unwitnessedError{k.name, err}
	}
	return nil
}

// witnessesOf returns the witnesses of a key, or nil.
func (c *signingLimits) witnessesOf(key string) *cosign.Quorum {
	set, _ := c.enforced() // the check of a message reports the error
	return set.Witnesses(key)
}

// awaitWitnesses waits until the witnesses of the key, if it has any, have seen the intent. It leaves the evidence in the job.
func (op *Operation) awaitWitnesses() error {
	if op.witnesses == nil {
		return nil
	}

	dr := op.key.signingPath
	evidence, err := op.collectEvidence()
	if err != nil {
		return unwitnessedError{op.key.name, err}
	}

	q := witnessed.Request{
		Key: op.key.name, Form: opKinds[op.req.Op].Form(), Messages: op.req.messages(),
		Ledger:   dr.ledger.ID(),
		SPKIHash: op.key.spkiHash,
		Intent:   op.opened.Index,
	}
	if err := witnessed.Check(op.witnesses, q, evidence, signlimit.ServerClock(time.Now())); err != nil {
		return unwitnessedError{op.key.name, errors.Unwrap(err)}
	}

	op.job.evidence, err = json.Marshal(evidence)
	return err
}

func (op *Operation) collectEvidence() (e witnessed.Evidence, err error) {
	dr := op.key.signingPath
	genesis, err := dr.ledger.Leaf(op.ctx, 0)
	if err != nil {
		return e, fmt.Errorf("reading entry 0: %w", err)
	}
	if e.Genesis, err = genesis.Encode(); err != nil {
		return e, err
	}
	if e.Intent, err = op.opened.Leaf.Encode(); err != nil {
		return e, err
	}

	entry := cosign.Entry{Origin: dr.ledger.Origin(), Index: op.opened.Index, Leaf: e.Intent}
	e.Sightings, err = (*dr.witnesses.Load()).Await(op.ctx, op.witnesses, entry)
	return e, err
}
