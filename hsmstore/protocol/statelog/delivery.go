package statelog

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
)

// NoLedger is what users are told about a signer to which no operator has named an audit log.
const NoLedger = "it serves no CA yet; create one with chancery init, or name yours with chancery hsm trust"

// LockName is the name of the lock that keeps the service and an operator's command from changing a signer's state at the same time. The
// callers of [Deliver], [Resolve] and [LearnUserList] hold it.
const LockName = "deliveries"

// Deliver hands a delivery to the state log of a signer's node: by [Account.Found] for an operator, and otherwise by [Account.Receive].
func Deliver(folder protocol.SignerFolder, d protocol.Delivery, byOperator bool) error {
	if err := protocol.Share(folder.Authority()); err != nil {
		return fmt.Errorf("creating the signer's account: %w", err)
	}
	a, err := Read(folder.Authority())
	if err != nil {
		return err
	}

	if byOperator {
		return a.Found(d)
	}
	return a.Receive(d)
}

// Resolve verifies and records a resolution that the audit log has just granted. Its officers must be those in force.
func Resolve(folder protocol.SignerFolder, r quorum.Resolution) error {
	a, err := Read(folder.Authority())
	if err != nil {
		return err
	}
	return a.recordResolution(a.Ledger, r, a.Tenure)
}

// LearnUserList verifies and records the user list with which a chain ends. isGranted says whether the audit log has granted its request.
func LearnUserList(folder protocol.SignerFolder, c protocol.UserListChain, isGranted bool) error {
	a, err := Read(folder.Authority())
	if err != nil {
		return err
	}
	if err := a.CheckLedger(c.Ledger); err != nil {
		return err
	}

	// An operator's command may have taught the signer that list already. The last change is verified all the same, because the caller
	// takes it for the request that has brought the list.
	if last, _ := quorum.ParseHash(c.Current()); slices.Contains(a.userLists, last) {
		_, err := new(Account).NewUserLists(c)
		return err
	}

	learn, err := a.NewUserLists(c)
	if err != nil {
		return err
	}
	if !isGranted || len(learn) != 1 {
		return fmt.Errorf("%w: the audit log has not granted this change of the users", quorum.ErrNotGranted)
	}
	return a.RecordUserLists(learn)
}

// Found binds a signer's state log to an audit log, with everything that its officers have decided since entry 0. The first user list and
// the acts of genesis cannot be verified, so only an operator's command calls it. A state log that already has its audit log only receives
// the delivery, and takes the first signing limits, which a genesis delivers at its end.
//
// The audit log is recorded last. Until then the signer starts no process for the server, so a crash leaves nothing half trusted.
func (a *Account) Found(d protocol.Delivery) error {
	if a.Ledger != "" {
		if err := a.Receive(d); err != nil {
			return err
		}
		return a.recordFirstSigningLimits(d)
	}

	// The operator's ceremonies may have taught the state log a later user list than the first, and it must not go back.
	learn, err := a.NewUserLists(d.UserListChain)
	if err != nil {
		return err
	}
	all, err := new(Account).NewUserLists(d.UserListChain)
	if err != nil {
		return err
	}

	if err := a.recordActs(d.Genesis); err != nil {
		return err
	}
	if err := a.recordFirstSigningLimits(d); err != nil {
		return err
	}
	for _, tenure := range whole(all) {
		if err := a.recordResolutions(d, tenure); err != nil {
			return err
		}
	}
	if err := a.RecordUserLists(learn); err != nil {
		return err
	}

	a.Ledger = d.Ledger
	return a.Append("ledger %s", d.Ledger)
}

// Receive verifies and records the user lists and resolutions that a signer's state log does not know yet. A resolution counts only during
// the tenure of its user list here, so officers who were replaced can decide nothing more, whatever date they write.
func (a *Account) Receive(d protocol.Delivery) error {
	if err := a.CheckLedger(d.Ledger); err != nil {
		return err
	}
	learn, err := a.NewUserLists(d.UserListChain)
	if err != nil {
		return err
	}

	// The resolutions of a tenure are recorded together, as they were not granted in the order of the user lists that they name.
	for _, next := range learn {
		if endsTenure := !next.Includes(a.Tenure.InForce()); endsTenure {
			if err := a.recordResolutions(d, a.Tenure); err != nil {
				return err
			}
		}
		if err := a.RecordUserLists([]quorum.Tenure{next}); err != nil {
			return err
		}
	}
	return a.recordResolutions(d, a.Tenure)
}

// whole leaves out each tenure that the next tenure continues.
func whole(tenures []quorum.Tenure) (ends []quorum.Tenure) {
	for i, tenure := range tenures {
		continues := i+1 < len(tenures) && tenures[i+1].Includes(tenure.InForce())
		if !continues {
			ends = append(ends, tenure)
		}
	}
	return ends
}

// CheckLedger refuses any audit log but the audit log that a signer's state log was founded with.
func (a *Account) CheckLedger(id string) error {
	if a.Ledger == "" {
		return fmt.Errorf("%w: %s", protocol.ErrSigner, NoLedger)
	}
	if id != a.Ledger {
		return fmt.Errorf("%w: the signer serves audit log %s, and not %.64q", quorum.ErrNotGranted, a.Ledger, id)
	}
	return nil
}

// recordResolutions verifies and records the resolutions that the officers of one tenure have made.
func (a *Account) recordResolutions(d protocol.Delivery, tenure quorum.Tenure) error {
	for _, r := range d.Resolutions {
		p, _ := quorum.DecodeProposal(r.SignedApproval.Proposal) // a proposal that cannot be read belongs to no user list
		if !tenure.Includes(p.UserList) {
			continue
		}
		if err := a.recordResolution(d.Ledger, r, tenure); err != nil {
			return err
		}
	}
	return nil
}

// recordResolution does nothing for a resolution that is known. It marks a new one after its effects, so a crash repeats it.
func (a *Account) recordResolution(ledgerID string, r quorum.Resolution, tenure quorum.Tenure) error {
	ledger, err := parseDigest(ledgerID)
	if err != nil {
		return err
	}

	hash := quorum.HexHash(quorum.ProposalHash(r.SignedApproval.Proposal))
	if a.resolved[hash] {
		return nil
	}

	p, err := r.Check(logformat.LedgerID(ledger), tenure.Trusted(&r.SignedApproval))
	if err != nil {
		return err
	}
	if err := a.recordActs(p.Acts); err != nil {
		return err
	}
	if err := a.recordSigningLimits(p.Action, r.Parameters); err != nil {
		return err
	}

	a.resolved[hash] = true
	return a.Append("resolved %s", hash)
}

// recordActs records the approved acts that the workers of every node must know: adoptions, recoveries and the retirement.
func (a *Account) recordActs(acts []string) error {
	for _, act := range acts {
		lasts := strings.HasPrefix(act, "adopt-key ") || strings.HasPrefix(act, "recover-ledger ") || act == quorum.RetireAct()
		if !lasts || a.Approved(act) {
			continue
		}
		if err := a.Append("approved %s", hashOf(act)); err != nil {
			return err
		}
		a.approved[hashOf(act)] = true
	}
	return nil
}

// Approved reports whether the officers have approved an adoption, a recovery or the retirement.
func (a *Account) Approved(act string) bool { return a.approved[hashOf(act)] }

func hashOf(text string) string { return quorum.HexHash(sha256.Sum256([]byte(text))) }
