package signer

import (
	"fmt"

	"chancery/admin/quorum"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/statelog"
)

// These are the checks of a guarded worker on what the server says about audit log, keys and cluster. A worker that is not guarded leaves
// them out, because its peer has the PIN and can write the state logs.

// checkLedger refuses any audit log but the log that the operator has named to the signer.
func (w *worker) checkLedger(id string) error {
	if !w.child.Setup.Guarded() {
		return nil
	}

	a, err := statelog.Read(w.child.Setup.Authority())
	if err != nil {
		return err
	}
	return a.CheckLedger(id)
}

// checkAlgorithm refuses an algorithm that is not for the key's purpose. The public half of an RSA key does not show its padding,
// and a CA's key must never be used without one.
func (w *worker) checkAlgorithm(k *workerKey) error {
	if !w.child.Setup.Guarded() {
		return nil
	}

	if err := keyalg.CheckPurpose(k.Alg.Name, k.binding.Purpose.String()); err != nil {
		return fmt.Errorf("%w: %w", quorum.ErrNotGranted, err)
	}
	return nil
}

// checkAdoption refuses a key without one of our labels, unless the officers have adopted it for exactly this use. Otherwise an
// intruder could claim the key of another program on the token, and sign digests with it.
func (w *worker) checkAdoption(k *workerKey, p protocol.PinnedKey) error {
	a, err := statelog.Read(w.child.Setup.Authority())
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	if p.Adopted == nil {
		return fmt.Errorf("%w: key %.64q has no Chancery label, and is not an adopted key", quorum.ErrNotGranted, p.Name)
	}
	act := quorum.AdoptKeyAct(p.Name, p.Purpose.String(), p.Algorithm, p.Subject, k.binding.SPKIHash, p.Adopted.Weak...)
	if !a.Approved(act) {
		return fmt.Errorf("%w: the officers have not approved %.200q", quorum.ErrNotGranted, act)
	}

	// The act names a public key, but the server names the object. For a secret key, see [worker.isOfOtherSecret].
	if k.Alg.Symmetric() {
		return nil
	}
	return w.token.CheckShownPublicKey(k.Handle, k.public)
}

// isOfOtherSecret reports whether a MAC was made by another key than the server has claimed. A secret key shows which it is only by
// the check value that it computes with each request, and an intruder would not compare that.
func (w *worker) isOfOtherSecret(k *workerKey, input, mac []byte) bool {
	if !w.child.Setup.Guarded() || !k.Alg.Symmetric() {
		return false
	}
	return !k.Alg.Verify(k.public, input, mac)
}

// mayRetire refuses the retirement of the cluster, which cannot be undone, unless the officers have approved it. That holds for
// the worker of an operator's command too, which hears of a retirement from the database.
func (w *worker) mayRetire() error {
	a, err := statelog.Read(w.child.Setup.Authority())
	if err != nil {
		return err
	}
	if !a.Approved(quorum.RetireAct()) {
		return fmt.Errorf("%w: the officers have not retired the cluster", quorum.ErrNotGranted)
	}
	return nil
}
