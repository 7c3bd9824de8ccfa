package recovery

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/internal/exit"
	"chancery/ops/requests"
)

// Approval is a request with the officers' votes. Nothing in it has been verified.
type Approval struct {
	*requests.SignedApprovalFile
	Path string // of its file, for messages
}

// refuse returns the error for an approval that is malformed or does not grant what would be done.
func (a Approval) refuse(exitCode int, err error) error {
	return exit.Errorf(exitCode, "signed approval %s: %w", a.Path, err)
}

// replacement returns the part of the approval that replaces the HSMs.
func (a Approval) replacement() Approval {
	return Approval{SignedApprovalFile: a.Replacement, Path: a.Path}
}

// checkVotes verifies that a quorum of the user list has signed, and returns the proposal and its acts.
func (a Approval) checkVotes(ledger audit.LedgerID, userList quorum.UserList) (proposal quorum.Proposal, acts []string, err error) {
	acts, _, err = a.SignedApproval.Check(ledger, userList.Digest(), time.Now())
	if err != nil {
		return proposal, nil, err
	}

	for i, v := range a.SignedApproval.Votes { // the grant is derived from their positions
		if v.Leaf != uint64(i) {
			return proposal, nil, fmt.Errorf("%w: vote %d is at position %d", quorum.ErrNotGranted, v.Leaf, i)
		}
	}

	proposal, err = quorum.DecodeProposal(a.SignedApproval.Proposal)
	return proposal, acts, err
}

// propose completes a request that has its canonical parameters.
func propose(w *requests.SignedApprovalFile, action string, ledger audit.LedgerID, userList quorum.UserList, lifetime time.Duration) error {
	list, err := requests.Declared(features.All()).Derive(action, w.Parameters)
	if err != nil {
		return err
	}

	t := admin.Terms{Ledger: ledger, UserList: userList, UserListDigest: userList.Digest(), PolicyDigest: userList.PolicyDigest()}
	proposal, err := t.Draft(action, list, w.Parameters, quorum.AdminToken, time.Now(), lifetime).Encode()
	if err != nil {
		return err
	}
	w.SignedApproval = quorum.SignedApproval{Proposal: proposal, Votes: []quorum.VoteRecord{}, UserList: userList}
	return nil
}

// moreLines ends a list that was cut.
const moreLines = "more, which were printed when the request was written"

// shortened cuts a list so that two fit into the parameters of a request.
//
// Applying a request checks the lists against the entries that it repeats. If a list was cut, it cannot check that nothing was left out.
func shortened(lines []string) []string {
	room := 12 << 10
	for i, line := range lines {
		room -= len(line) + strings.Count(line, `"`) + strings.Count(line, `\`) + len(`"",`)
		if room < 0 {
			return append(lines[:i:i], fmt.Sprintf("and %d %s", len(lines)-i, moreLines))
		}
	}
	return lines
}

// FitsInRequest reports whether a request holds a list of changes without cutting it.
func FitsInRequest(lines []string) bool { return slices.Equal(shortened(lines), lines) }

// notIn returns the lines that a request's list lacks, unless that says itself that it was cut.
func notIn(list, lines []string) []string {
	if slices.ContainsFunc(list, isCut) {
		return nil
	}
	return without(lines, list)
}

func without(lines, others []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) })
}

func isCut(line string) bool {
	return strings.HasPrefix(line, "and ") && strings.HasSuffix(line, moreLines)
}
