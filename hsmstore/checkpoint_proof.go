package hsmstore

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// A worker signs a checkpoint only with a proof that it continues the last checkpoint that the key has signed there. The server asks a new
// worker for that checkpoint, and from then on remembers what it has had signed.

// errNoProof means that the server could not make a proof, so that no worker was asked. It says nothing against the HSM or the audit log.
var errNoProof = errors.New("the proof for a checkpoint cannot be made")

// lastCheckpoints remembers the last checkpoint that each key has signed on each HSM.
//
// An HSM that has missed recent checkpoints would sign a checkpoint for a shortened log, and an HSM with an empty journal signs any first
// checkpoint. The anchor then shows the rollback. An HSM that has seen the later checkpoints refuses, even after the log has grown again,
// which stops all signing. Each node has its own journals, so a compromised server can show different logs to the signers of different
// nodes.
//
// An HSM that was not told of a recovery accepts it from the server once, with the officers' signed approval, if its last checkpoint
// has a size that they gave up. Until the log has outgrown those sizes, an HSM that joined later can be rolled back to that recovery
// too. A recovery applies to a whole token, including a second checkpoint key there.
type lastCheckpoints struct {
	mu     sync.Mutex
	signed map[keyOnHSM]signedBy
}

type keyOnHSM struct {
	key KeyID
	hsm string
}

// signedBy is a checkpoint, and the worker that has signed it. Another worker may have read of a recovery, and is asked again.
type signedBy struct {
	worker *process.Link
	last   protocol.LastCheckpoint
}

// take returns the last checkpoint that a worker has signed, and forgets it: after a failed attempt, the worker's last checkpoint is
// unknown.
func (c *lastCheckpoints) take(at keyOnHSM, worker *process.Link) (last protocol.LastCheckpoint, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	signed := c.signed[at]
	delete(c.signed, at)
	return signed.last, signed.worker == worker
}

func (c *lastCheckpoints) put(at keyOnHSM, signed signedBy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.signed[at] = signed
}

// checkpointAttempt is one attempt to have a worker sign a checkpoint.
type checkpointAttempt struct {
	signingPath *signingPath
	hsm         *hsm
	worker      *process.Link
	job         *signJob
	timeout     time.Duration
	tree        audit.Checkpoint
}

// attemptCheckpoint is [cluster.attempt] with the proof that this worker needs.
func (dr *signingPath) attemptCheckpoint(
	ctx context.Context, m *hsm, l *process.Link, job *signJob, timeout time.Duration,
) ([]byte, error) {
	tree, err := audit.ParseCheckpoint(string(job.message))
	if err != nil {
		return nil, err
	}
	a := checkpointAttempt{signingPath: dr, hsm: m, worker: l, job: job, timeout: timeout, tree: tree}

	at := keyOnHSM{job.key.id, m.cfg.Name}
	last, known := job.checkpoints.take(at, l)
	if !known {
		if last, err = a.askLast(""); err != nil {
			return nil, err
		}
	}

	// An archive that hangs must not hold up the signatures of the other keys for long.
	ctx, cancel := context.WithTimeout(ctx, dr.cluster.signTimeout)
	defer cancel()
	if err := a.addProof(ctx, last); err != nil {
		return nil, err
	}

	sig, err := dr.cluster.attempt(m, l, job, timeout)
	if err != nil {
		return nil, err
	}

	job.checkpoints.put(at, signedBy{l, protocol.LastCheckpoint{Size: tree.Size, Body: sha256.Sum256(job.message)}})
	return sig, nil
}

// addProof gives the job its proof from a worker's last checkpoint. If that checkpoint does not belong to this audit log, the worker may
// have missed a recovery, and is told. Otherwise the worker is asked to sign anyway, so that its refusal raises the alarm at the signer
// too.
func (a checkpointAttempt) addProof(ctx context.Context, last protocol.LastCheckpoint) error {
	continues, err := a.proveFrom(ctx, last)
	if err != nil {
		return err
	}
	if continues {
		return nil
	}

	recovery, root, found, err := a.signingPath.ledger.RecoveryOf(ctx, last.Size)
	if err != nil {
		return a.noProof(last, err)
	}
	if !found {
		return nil
	}

	if err := a.signingPath.cluster.approvals.Deliver(ctx); err != nil {
		return a.noProof(last, err)
	}
	if last, err = a.askLast(quorum.RecoverAct(recovery.From, root, recovery.Common, recovery.Known)); err != nil {
		return err
	}

	_, err = a.proveFrom(ctx, last)
	return err
}

// proveFrom sets the job's proof, and reports whether the new checkpoint continues the last checkpoint.
func (a checkpointAttempt) proveFrom(ctx context.Context, last protocol.LastCheckpoint) (continues bool, err error) {
	proof := &protocol.Continuation{Size: last.Size}
	a.job.proof = proof

	switch {
	case last.Size > a.tree.Size:
		return false, nil
	case last.Size == a.tree.Size || last.IsOpen():
		return last.HasRoot(a.tree.Origin, a.tree.Root), nil
	}

	if proof.Root, proof.Proof, err = a.signingPath.ledger.ProveContinuation(ctx, last.Size, a.tree.Size); err != nil {
		return false, a.noProof(last, err)
	}

	// Tiles that a failover has lost, or that somebody has changed, are for the sequencer and the sweeper to report.
	if err := tlog.CheckTree(proof.Proof, int64(a.tree.Size), a.tree.Root, int64(last.Size), proof.Root); err != nil {
		return false, a.noProof(last, err)
	}

	return last.HasRoot(a.tree.Origin, proof.Root), nil
}

// noProof only quotes its cause, because damage in the archive must not close the audit log.
func (a checkpointAttempt) noProof(last protocol.LastCheckpoint, cause error) error {
	return fmt.Errorf("%w: HSM %s last signed a checkpoint of %d entries: %v", errNoProof, a.hsm.cfg.Name, last.Size, cause)
}

// askLast asks the worker from which tree to prove. recovery is the act of a recovery that the worker may have missed, or "".
func (a checkpointAttempt) askLast(recovery string) (last protocol.LastCheckpoint, err error) {
	name := a.hsm.cfg.Name
	q, err := json.Marshal(protocol.AskCheckpoint{Key: a.job.key.id, Recovery: recovery})
	if err != nil {
		return last, err
	}

	request := func(id uint64) []byte {
		return protocol.FinishFrame(append(protocol.NewFrame(id, protocol.OpLastCheckpoint, len(q)), q...))
	}
	f, err := a.signingPath.cluster.roundTrip(a.hsm, a.worker, request, a.timeout)
	if err != nil {
		return last, fmt.Errorf("HSM %s: %w", name, err)
	}

	switch f.Op {
	case protocol.StatusOK:
		err = json.Unmarshal(f.Payload, &last)
	case protocol.StatusRefused:
		err = fmt.Errorf("%w: HSM %s: %s", ErrRefused, name, f.Payload)
	default:
		err = fmt.Errorf("HSM %s: %w: %s", name, errKeyFault, f.Payload)
	}
	return last, err
}
