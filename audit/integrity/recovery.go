package integrity

import (
	"encoding/binary"

	"chancery/audit"
)

// stateLost is the audit.TagState of a revocation whose serial number is known only from the intent journal, because its entry
// was lost.
const stateLost = "lost"

// signedApprovalNamesRoot reports whether an encoded leaf records a recovery or a replacement, whose signed approval names the root of the
// entries before it. It reads the operation from the header, without decoding the leaf.
func signedApprovalNamesRoot(leaf []byte) bool {
	if len(leaf) <= 7 {
		return false
	}
	op := audit.Op(binary.BigEndian.Uint16(leaf[5:]))
	return op == audit.OpRecovery || op == audit.OpReplace
}

// recovery checks the signed approval in the entry of a recovery. The officers' signatures are verified at the end, when the user lists are
// known.
//
// Checkpoints from the lost period are excused by their size alone, so the verifiers accept any conflicting checkpoint whose size lies
// in the lost range. Until the log has grown beyond that range, only the journals, the anchors or the --state file of an auditor's
// earlier run reveal replaced entries. A checkpoint that reached no backup and no surviving journal cannot be excused.
func (a *approvals) recovery(index uint64, l audit.Leaf) error {
	w, err := audit.RecoverySignedApproval(index, l, a.ledger, a.root, a.inForce)
	if err != nil {
		return err
	}
	a.recoveries[index] = w
	a.recoveredRoot = a.root
	a.grantBySignedApproval(l)
	return nil
}

// replacement is [approvals.recovery] for the entry that begins a replacement of lost HSMs.
func (a *approvals) replacement(index uint64, l audit.Leaf) error {
	size, root := index, a.root
	if l.ReplacesWithRecovery() {
		if a.recoveries[index-1] == nil {
			return violate(index, "it was approved together with a recovery, and does not follow one")
		}
		size, root = index-1, a.recoveredRoot
	}

	w, err := audit.ReplacementSignedApproval(size, l, a.ledger, root, a.inForce)
	if err != nil {
		return err
	}
	a.replacements = append(a.replacements, w)
	a.grantBySignedApproval(l)
	return nil
}

// grantBySignedApproval makes the acts of an entry's signed approval available to later entries, as a grant entry would.
func (a *approvals) grantBySignedApproval(l audit.Leaf) {
	list, _ := l.Get(audit.TagWarrant)
	grant, _ := l.Hash(audit.TagGrant)
	if items, _ := audit.ParseList(list); len(items) > 0 {
		a.grants[grant] = newApproval(audit.ProposalField(items[0], audit.ProposalActs))
	}
}
