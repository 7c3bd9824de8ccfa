package statelog

import (
	"encoding/hex"
	"fmt"
	"slices"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
)

// The officers change, and a ceremony process follows them independently: the server presents the user lists that followed one another,
// each with the decision of the previous officers, and the state log continues from the user list that it knows. A user list that was
// replaced has no authority, whatever the database says, unless users were only added to it; see [quorum.Tenure].

// NewUserLists returns the user lists that the state log does not know yet, oldest first, each with its tenure. It verifies that the
// officers of each user list approved the next user list, in this audit log. It refuses a chain that lacks the user list which the state
// log knows, because such a chain is older or unrelated. It records nothing.
func (a *Account) NewUserLists(c protocol.UserListChain) (learn []quorum.Tenure, err error) {
	if c.UserList == "" {
		return nil, nil
	}

	first, err := parseDigest(c.UserList)
	if err != nil {
		return nil, err
	}

	// An empty state log takes the first user list on trust.
	known := a.UserList
	if known == "" {
		known = c.UserList
		learn = append(learn, quorum.TenureOf(first))
	}

	// at becomes the index of the first change that follows the known user list.
	at := -1
	if known == c.UserList {
		at = 0
	}

	for i, change := range c.Changes {
		if d := change.UserList.Digest(); hex.EncodeToString(d[:]) == known {
			at = i + 1
		}
	}

	if at < 0 {
		return nil, fmt.Errorf(
			"%w: the officers in the database are older than those recorded for this token (%.16s), or different: "+
				"the database was rolled back, or someone wrote to it. Use a database that has the newest list of users",
			quorum.ErrNotGranted, known)
	}

	// The ledger ID is needed only to check a change. A chain for the genesis to come has no changes.
	if at == len(c.Changes) {
		return learn, nil
	}
	ledger, err := parseDigest(c.Ledger)
	if err != nil {
		return nil, err
	}

	tenure := a.retrace(first, c.Changes[:at])
	for _, change := range c.Changes[at:] {
		if err := tenure.Verify(change); err != nil {
			return nil, fmt.Errorf("%w: %w", quorum.ErrNotGranted, err)
		}

		// The same officers may serve another CA, whose decisions do not count here.
		p, err := quorum.DecodeProposal(change.SignedApproval.Proposal)
		inThisLedger := err == nil && p.Ledger == logformat.LedgerID(ledger)
		if !inThisLedger {
			return nil, fmt.Errorf("%w: version %d of the list of users was approved in another audit log",
				quorum.ErrNotGranted, change.UserList.Version)
		}

		tenure = tenure.Then(change)
		learn = append(learn, tenure)
	}

	return learn, nil
}

// retrace finds the tenure at the end of the part of a chain that the state log knows. The state log has only digests, so it takes the
// users from the chain. A tenure does not reach back over a step that the state log has not recorded.
func (a *Account) retrace(first [32]byte, changes []quorum.UserListChange) quorum.Tenure {
	tenure := quorum.TenureOf(first)
	for _, change := range changes {
		at := slices.Index(a.userLists, change.UserList.Digest())
		isRecorded := at > 0 && a.userLists[at-1] == tenure.InForce()
		if !isRecorded {
			tenure = quorum.Tenure{}
		}
		tenure = tenure.Then(change)
	}
	return tenure
}

// RecordUserLists appends the result of [Account.NewUserLists] in order. A crash leaves a prefix of the chain, from which the next
// process continues.
func (a *Account) RecordUserLists(userLists []quorum.Tenure) error {
	for _, tenure := range userLists {
		inForce := quorum.HexHash(tenure.InForce())
		first := quorum.HexHash(tenure.First())

		record := "roster " + inForce
		if first != inForce {
			record += " " + first
		}
		if err := a.Append("%s", record); err != nil {
			return err
		}
		a.applyUserList(inForce, first)
	}
	return nil
}

// applyUserList puts a user list into force, in the tenure that began with first.
func (a *Account) applyUserList(userList, first string) {
	digest, _ := quorum.ParseHash(userList) // no proposal matches the zeros of a damaged one
	a.UserList = userList
	a.userLists = append(a.userLists, digest)

	began, _ := quorum.ParseHash(first)
	since := slices.Index(a.userLists, began)
	if first == userList || since < 0 {
		since = len(a.userLists) - 1
	}
	a.Tenure = quorum.TenureOf(slices.Clone(a.userLists[since:])...)
}

func parseDigest(text string) (d [32]byte, err error) {
	d, ok := quorum.ParseHash(text)
	if !ok {
		return d, protocol.Faultf(protocol.ExitProtocol, "%.80q is not a digest", text)
	}
	return d, nil
}
