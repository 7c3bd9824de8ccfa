package signer

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"chancery/admin/approvalterms"
	"chancery/admin/signlimit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/protocol/witnessed"
)

// approvedJob unwraps an [protocol.OpSignApproved]. A malformed frame becomes an empty request, which ends the worker.
func approvedJob(f protocol.Frame) job {
	signedApproval, request := protocol.ParseSignApproved(f.Payload)
	return job{ID: f.ID, Op: protocol.OpSign, Payload: request, arrived: time.Now(), signedApproval: signedApproval}
}

// checkSignedApprovals returns what the messages of a request would spend. encoded is the request's signed approval, or empty. An error
// that is not a [protocol.Fault] is a refusal.
func (w *worker) checkSignedApprovals(
	set *signlimit.Set, clock signlimit.Clock, q witnessed.Request, needs []signlimit.NeededSignedApproval, encoded []byte,
) (uses []approvalterms.Use, err error) {
	if len(needs) == 0 {
		return nil, nil
	}

	evaluator, usersSince, err := follower.Evaluator(w.child.Setup.Folder, set, clock)
	if err != nil {
		return nil, &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	var signedApproval *approvalterms.SignedApproval
	if len(encoded) > 0 {
		if err := json.Unmarshal(encoded, &signedApproval); err != nil {
			return nil, fmt.Errorf("the signed approval is malformed: %.200v", err)
		}
	}

	for _, need := range needs {
		use, err := evaluator.Check(q.Key, need, q.Messages[need.Message], signedApproval)
		if err != nil {
			return nil, overtakenByUsers(err, signedApproval, evaluator.Tenure, usersSince, clock.Now)
		}
		if use == nil {
			continue
		}

		shownFor := spentapprovals.Use{Intent: q.Intent, IsSignature: q.Form == signlimit.OfSignature}
		if err := w.signingLimits.signedApprovals.CheckInForce(use.Request, shownFor); err != nil {
			return nil, err
		}
		uses = append(uses, *use)
	}
	return uses, nil
}

// spend reports whether the uses are durably spent on their messages. Otherwise it has answered the request.
func (w *worker) spend(id uint64, uses []approvalterms.Use) bool {
	for _, use := range uses {
		err := w.signingLimits.signedApprovals.Spend(use)
		if errors.Is(err, spentapprovals.ErrSpent) {
			w.refuse(id, err)
			return false
		}
		if err != nil {
			w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
			return false
		}
	}
	return true
}

// recordOwnKey makes a key count as the signer's if the signature of its proof verifies. Until then, the worker knows only that the
// token shows this public key beside the private one. The record is for all workers of the node, because the key of a CA may be in
// another HSM than the key that certifies it.
func (w *worker) recordOwnKey(k *workerKey, proof, signature []byte) error {
	if w.signingLimits == nil || k.Alg.Symmetric() {
		return nil
	}

	digest := keyuse.DigestToSign(k.Alg, k.binding.Purpose, proof, sha256.Sum256(proof))
	if !k.Alg.Verify(k.public, digest, signature) {
		return nil
	}
	return w.signingLimits.signedApprovals.RecordOwnKey(k.binding.SPKIHash, signlimit.OwnKey{Name: k.name, Purpose: k.binding.Purpose})
}
