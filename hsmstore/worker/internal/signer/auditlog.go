package signer

import (
	"fmt"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
)

// These are the checks of a guarded worker against what the signer has read in the audit log.

// overtakenError refuses a request that an honest server may have begun before the newest entries. It is no alarm.
type overtakenError struct{ error }

// checkRead refuses a checkpoint unless the signer has read its entries.
func (w *worker) checkRead(tree tlog.Tree) error {
	if !w.child.Setup.Guarded() {
		return nil
	}

	p, err := follower.Read(w.child.Setup.Folder)
	switch {
	case err != nil:
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	case tree == p.Checkpoint:
		return nil
	case tree.N < p.Checkpoint.N:
		return errOvertaken
	}
	return fmt.Errorf("the server has not shown the signer the entries of a checkpoint of size %d", tree.N)
}

// checkRootCRL refuses a root's CRL that does not list exactly what the audit log has revoked.
func (w *worker) checkRootCRL(b *keyuse.Binding, tbs []byte, now time.Time) error {
	revoked, since, err := follower.Revoked(w.child.Setup.Folder, b.SPKIHash)
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	err = follower.CheckCRL(tbs, b.Identifier, revoked, now)
	if err != nil && now.Sub(since).Abs() < inFlight {
		return overtakenError{err}
	}
	return err
}

// overtakenByUsers marks the refusal of a signed approval as no alarm if it is of other users, and the users have only just changed.
func overtakenByUsers(refusal error, w *approvalterms.SignedApproval, tenure quorum.Tenure, since, now time.Time) error {
	ofOtherUsers := w != nil && !tenure.Includes(w.Votes.UserList.Digest())
	if ofOtherUsers && now.Sub(since).Abs() < inFlight {
		return overtakenError{refusal}
	}
	return refusal
}
