package signer

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
)

// witness records what the checkpoint keys of a worker have vouched for. It goes by their public halves, so that loading a key again, or
// under another ID, cannot give it a second history.
type witness struct {
	mu      sync.Mutex // held from the check of a checkpoint until its reply, so that the journal has them in that order
	last    map[[32]byte]protocol.LastCheckpoint
	arrived time.Time // of the newest request that was accepted
}

// errOvertaken is not a refusal. A request that the server has given up waiting for can come after the next request, or change the tree
// from which the next request had to continue.
var errOvertaken = errors.New("another checkpoint was signed in the meantime; fetch the latest checkpoint again")

// checkpointJob unwraps an [protocol.OpSignCheckpoint]. A malformed frame becomes an empty request, which ends the worker.
func checkpointJob(f protocol.Frame) job {
	proof, request, _ := protocol.ParseSignCheckpoint(f.Payload)
	return job{ID: f.ID, Op: protocol.OpSign, Payload: request, arrived: time.Now(), proof: &proof}
}

// admitCheckpoint makes a body the last checkpoint of a key, or answers the request and returns false. keyuse has checked the body's form.
// w.witness.mu is held.
func (w *worker) admitCheckpoint(f job, key [32]byte, origin string, size uint64, body []byte) bool {
	last, err := w.lastCheckpoint(key)
	if err != nil {
		w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
		return false
	}

	root, err := tlog.ParseHash(strings.Split(string(body), "\n")[2])
	if err == nil {
		err = checkContinues(last, origin, tlog.Tree{N: int64(size), Hash: root}, f.proof)
	}
	if err == nil && size > last.Size {
		err = w.checkRead(tlog.Tree{N: int64(size), Hash: root})
	}
	if size < last.Size && f.arrived.Before(w.witness.arrived) {
		err = errOvertaken
	}

	switch fault, isFault := errors.AsType[*protocol.Fault](err); {
	case isFault:
		w.fail(fault)
	case errors.Is(err, errOvertaken):
		w.reply(f.ID, protocol.StatusBusy, []byte(err.Error()))
	case err != nil:
		w.refuse(f.ID, err)
	default:
		w.witness.last[key] = protocol.LastCheckpoint{Size: size, Body: sha256.Sum256(body)}
		if f.arrived.After(w.witness.arrived) {
			w.witness.arrived = f.arrived
		}
	}
	return err == nil
}

// checkContinues refuses a tree whose signature would vouch for a rollback or a fork of the audit log. The last tree may be signed again.
func checkContinues(last protocol.LastCheckpoint, origin string, tree tlog.Tree, proof *protocol.Continuation) error {
	size := uint64(tree.N)
	switch {
	case size < last.Size:
		return fmt.Errorf("checkpoint of size %d after one of size %d: sizes only grow", size, last.Size)
	case size == last.Size && !last.HasRoot(origin, tree.Hash):
		return fmt.Errorf("another checkpoint of size %d: one size has one body", size)
	case size == last.Size, last.IsOpen():
		return nil
	case proof == nil:
		return fmt.Errorf("checkpoint of size %d has no proof that it continues the one of size %d", size, last.Size)
	case proof.Size != last.Size:
		return errOvertaken
	}

	fromLast := last.HasRoot(origin, proof.Root)
	consistent := tlog.CheckTree(proof.Proof, tree.N, tree.Hash, int64(last.Size), proof.Root) == nil
	if !fromLast || !consistent {
		return fmt.Errorf("checkpoint of size %d does not continue the one of size %d: the audit log has forked", size, last.Size)
	}
	return nil
}

// loadLastCheckpoint reads a key's history when the key is loaded, because searching a long journal takes a while.
func (w *worker) loadLastCheckpoint(k *workerKey) error {
	w.witness.mu.Lock()
	defer w.witness.mu.Unlock()

	_, err := w.lastCheckpoint(k.binding.SPKIHash)
	return err
}

// lastCheckpoint returns the tree from which a key continues. It comes from the journal and the state log, so that a restart does not allow
// a rollback. w.witness.mu is held.
func (w *worker) lastCheckpoint(key [32]byte) (protocol.LastCheckpoint, error) {
	if last, known := w.witness.last[key]; known {
		return last, nil
	}

	w.journalMu.Lock()
	record, found, err := w.journal.lastCheckpoint(key)
	w.journalMu.Unlock()
	if err != nil {
		return protocol.LastCheckpoint{}, err
	}
	a, err := statelog.Read(w.account)
	if err != nil {
		return protocol.LastCheckpoint{}, err
	}

	// A recovery gives up the checkpoints before it, or takes the place of a journal that was lost with the machine. When a part of
	// the journal is closed, a checkpoint that was given up is carried over as the recovery's size, without a hash.
	last := protocol.LastCheckpoint{Size: record.Number, Body: record.SHA256}
	recovery := a.LastRecovery
	givenUp := found && record.Seq <= recovery.Seq
	journalLost := !found && recovery.Seq == 0
	carried := found && last == protocol.LastCheckpoint{Size: recovery.Size}
	if givenUp || journalLost || carried {
		last = protocol.LastCheckpoint{Size: recovery.Size, Root: recovery.Root}
	}

	w.witness.last[key] = last
	return last, nil
}

// tellLastCheckpoint answers a [protocol.AskCheckpoint].
func (w *worker) tellLastCheckpoint(f protocol.Frame) {
	var q protocol.AskCheckpoint
	if err := json.Unmarshal(f.Payload, &q); err != nil {
		w.fail(protocol.Faultf(protocol.ExitProtocol, "asking for a checkpoint: %v", err))
		return
	}

	w.mu.RLock()
	k := w.keys[q.Key]
	w.mu.RUnlock()
	if k == nil || k.binding.Purpose != logformat.PurposeCheckpoint {
		w.reply(f.ID, protocol.StatusKeyFault, []byte("the worker has no such key"))
		return
	}

	w.witness.mu.Lock()
	defer w.witness.mu.Unlock()

	last, err := w.lastCheckpoint(k.binding.SPKIHash)
	if err == nil && q.Recovery != "" {
		err = w.learnRecovery(q.Recovery, last)
	}
	if err == nil {
		last, err = w.lastCheckpoint(k.binding.SPKIHash)
	}

	switch {
	case errors.Is(err, quorum.ErrNotGranted):
		w.refuse(f.ID, err)
	case err != nil:
		w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
	default:
		w.replyJSON(f.ID, last)
	}
}

// learnRecovery records a recovery for which this HSM or this node was unavailable. A recovery counts once, and only against a checkpoint
// that it may have abandoned, so that an old recovery cannot be used for a fork. w.witness.mu is held.
func (w *worker) learnRecovery(act string, last protocol.LastCheckpoint) error {
	recovery, ok := quorum.ParseRecoverAct(act)
	if !ok {
		return fmt.Errorf("%w: %.200q is not a recovery", quorum.ErrNotGranted, act)
	}

	// The signer's service has verified the officers' signatures. An operator's command has verified them itself, and it can write the
	// state log anyway.
	if w.child.Setup.Guarded() {
		authority, err := statelog.Read(w.child.Setup.Authority())
		if err != nil {
			return err
		}
		if !authority.Approved(act) {
			return fmt.Errorf("%w: the officers have not approved %q", quorum.ErrNotGranted, act)
		}
	}

	a, err := statelog.Read(w.account)
	if err != nil {
		return err
	}
	if a.KnowsRecovery(recovery) || !recovery.GivesUp(last.Size) {
		return nil
	}

	w.journalMu.Lock()
	position := w.journal.before + w.journal.last.Seq
	w.journalMu.Unlock()

	clear(w.witness.last)
	return a.RecordRecovery(recovery, position, "-")
}
