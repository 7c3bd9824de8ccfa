package follower

import (
	"os"
	"time"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/logentry"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/protocol/statelog"
)

// grant puts an approved request into force. The server must show which request it is, or it could hide a lower signing limit.
func (r *round) grant(index uint64, e logentry.Entry) error {
	hash := e.Hash(logentry.TagProposalHash)
	records := spentapprovals.Of(r.folder)
	earlier, err := records.Request(hash)
	if err != nil {
		return err
	}

	switch {
	case earlier.Entry >= index: // this round repeats one that a crash has interrupted
		return nil
	case earlier.State != "":
		return refuse("it grants request %s, which is %s already", quorum.ProposalID(hash), earlier.State)
	}

	shown := r.shown.Grants[index]
	p, err := quorum.DecodeProposal(shown.SignedApproval.Proposal)
	if err != nil || quorum.ProposalHash(shown.SignedApproval.Proposal) != hash {
		return refuse("it grants request %s, which the server has not shown", quorum.ProposalID(hash))
	}
	if approvalterms.MayChangeSigningLimits(p.Action) && quorum.ParametersDigest(shown.Parameters) != p.Parameters {
		return refuse("the server has not shown the parameters of request %s", quorum.ProposalID(hash))
	}

	if approvalterms.IsResolution(p.Action, shown.Parameters) {
		if err := statelog.Resolve(r.folder, shown); err != nil {
			return err
		}
	}

	state := spentapprovals.Granted
	if p.Action == quorum.ChangeUserList {
		state = spentapprovals.ChangingUsers
	}
	return records.SetRequest(hash, spentapprovals.Request{State: state, Entry: index})
}

// changeUsers puts a user list into force.
func (r *round) changeUsers(index uint64, e logentry.Entry) error {
	chain := r.shown.UserLists[index]
	if len(chain.Changes) == 0 || chain.Current() != quorum.HexHash(e.Hash(logentry.TagUserList)) {
		return refuse("it changes the users, and the server has not shown how")
	}

	records := spentapprovals.Of(r.folder)
	hash := quorum.ProposalHash(chain.Changes[len(chain.Changes)-1].SignedApproval.Proposal)
	request, err := records.Request(hash)
	if err != nil {
		return err
	}
	isGranted := request.State == spentapprovals.ChangingUsers

	if err := keepUserList(r.folder, chain); err != nil {
		return err
	}
	if err := statelog.LearnUserList(r.folder, chain, isGranted); err != nil {
		return err
	}

	if !isGranted {
		return nil
	}
	return records.SetRequest(hash, spentapprovals.Request{State: spentapprovals.Granted, Entry: index})
}

// retire stops the workers at the entry that officers take as proof of the cluster's retirement.
func (r *round) retire(e logentry.Entry) error {
	if string(e.Get(logentry.TagState)) != "retired" {
		return nil
	}

	a, err := statelog.Read(r.folder.Authority())
	if err != nil {
		return err
	}
	if !a.Approved(quorum.RetireAct()) {
		return refuse("it retires the cluster, which the officers have not approved")
	}
	return stopRetired.set(r.folder, true)
}

// endRequest records the outcome of a request. Officers take a checkpoint over "done" as proof that the change is in force, and one over
// "cancelled" as proof that it is not. So each is refused unless that is true.
func (r *round) endRequest(index uint64, e logentry.Entry) error {
	hash := e.Hash(logentry.TagProposalHash)
	records := spentapprovals.Of(r.folder)
	earlier, err := records.Request(hash)
	if err != nil {
		return err
	}

	outcome := spentapprovals.State(e.Get(logentry.TagOutcome))
	wasGranted := earlier.State == spentapprovals.Granted
	switch {
	case outcome == earlier.State && earlier.HasEnded(): // this round repeats one that a crash has interrupted
		return nil
	case e.Op == logentry.OpProposalEnd && earlier.State != "" && earlier.State != spentapprovals.Cancelled:
		return refuse("it ends request %s as if it were pending, but that is %s", quorum.ProposalID(hash), earlier.State)
	case outcome == spentapprovals.Done && !wasGranted:
		return refuse("it calls request %s done, but the log does not have its change", quorum.ProposalID(hash))
	case outcome == spentapprovals.Done, outcome == spentapprovals.Failed && wasGranted:
		return records.SetRequest(hash, spentapprovals.Request{State: outcome, Entry: index})
	}
	return records.SetRequest(hash, spentapprovals.Request{State: spentapprovals.Cancelled, Entry: index})
}

// userListPath returns the file of a user list, of which the state log has only the digest.
func userListPath(folder protocol.SignerFolder, digest string) string {
	return path(folder, "users-"+digest)
}

// keepUserList stores the last user list of a chain. It comes before the state log's record, so a worker finds any list that is in force.
func keepUserList(folder protocol.SignerFolder, c protocol.UserListChain) error {
	if _, err := os.Stat(userListPath(folder, c.Current())); err == nil || len(c.Changes) == 0 {
		return nil
	}
	return writeJSON(userListPath(folder, c.Current()), c.Changes[len(c.Changes)-1].UserList)
}

// Evaluator returns an evaluator of signed approvals that knows only what a signer has verified itself, and when the users last changed.
func Evaluator(
	folder protocol.SignerFolder, set *signlimit.Set, clock signlimit.Clock,
) (e approvalterms.Evaluator, since time.Time, err error) {
	a, err := statelog.Read(folder.Authority())
	if err != nil {
		return e, since, err
	}

	// No proposal matches the zeros of a state log that lacks it.
	ledger, _ := quorum.ParseHash(a.Ledger)
	e = approvalterms.Evaluator{
		SigningLimits: set, Clock: clock, Ledger: logformat.LedgerID(ledger), Tenure: a.Tenure, OwnKeys: spentapprovals.Of(folder).OwnKey,
	}

	// The first user list has no file. Without the list, only requests of the present tenure count.
	file := userListPath(folder, a.UserList)
	info, err := os.Stat(file)
	if err != nil {
		return e, since, nil
	}
	if err := readJSON(file, &e.InForce); err != nil {
		return e, since, err
	}
	return e, info.ModTime(), nil
}
