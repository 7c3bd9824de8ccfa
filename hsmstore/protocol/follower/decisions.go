package follower

import (
	"encoding/json"
	"fmt"
	"os"
	"time"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/admin/terms"
	"chancery/audit/base"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/logentry"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/safefile"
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
	if terms.MayChangeSigningLimits(p.Action) && quorum.ParametersDigest(shown.Parameters) != p.Parameters {
		return refuse("the server has not shown the parameters of request %s", quorum.ProposalID(hash))
	}

	if terms.IsResolution(p.Action, shown.Parameters) {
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

	if err := keepUserList(r.folder, chain); err != nil {
		return err
	}
	if err := statelog.LearnUserLists(r.folder, chain); err != nil {
		return err
	}

	change := chain.Changes[len(chain.Changes)-1]
	records := spentapprovals.Of(r.folder)
	hash := quorum.ProposalHash(change.SignedApproval.Proposal)
	request, err := records.Request(hash)
	if err != nil {
		return err
	}
	if request.State != spentapprovals.ChangingUsers {
		return nil
	}
	return records.SetRequest(hash, spentapprovals.Request{State: spentapprovals.Granted, Entry: index})
}

// endRequest records the outcome of a request. Officers take a checkpoint over "done" as proof that the change is in force, so that outcome
// is refused unless it is.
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
	if len(c.Changes) == 0 || exists(userListPath(folder, c.Current())) {
		return nil
	}

	text, err := json.Marshal(c.Changes[len(c.Changes)-1].UserList)
	if err == nil {
		err = safefile.Write(userListPath(folder, c.Current()), text, protocol.SharedMode)
	}
	if err != nil {
		return fmt.Errorf("recording the list of users: %w", err)
	}
	return nil
}

// Evaluation returns an evaluator of signed approvals that knows only what a signer has verified itself, and when the users last changed.
func Evaluation(folder protocol.SignerFolder, set *signlimit.Set, clock signlimit.Clock) (e terms.Evaluation, since time.Time, err error) {
	a, err := statelog.Read(folder.Authority())
	if err != nil {
		return e, since, err
	}

	// No proposal matches the zeros of a state log that lacks it.
	ledger, _ := quorum.ParseHash(a.Ledger)
	e = terms.Evaluation{
		SigningLimits: set, Clock: clock, Ledger: base.LedgerID(ledger), Tenure: a.Tenure, OwnKeys: spentapprovals.Of(folder).OwnKey,
	}

	// The first user list has no file. Without the list, only requests of the present tenure count.
	file := userListPath(folder, a.UserList)
	info, err := os.Stat(file)
	if err != nil {
		return e, since, nil
	}

	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &e.InForce)
	}
	if err != nil {
		return e, since, fmt.Errorf("reading the list of users: %w", err)
	}
	return e, info.ModTime(), nil
}
