package statelog

import (
	"encoding/hex"
	"fmt"
	"slices"

	"chancery/admin/quorum"
	"chancery/audit/base"
	"chancery/hsmstore/protocol"
)

// The officers change, and a ceremony process follows them independently: the server presents the user lists that followed one another,
// each with the decision of the previous officers, and the state log continues from the user list that it knows. A user list that was
// replaced has no authority, whatever the database says, unless users were only added to it; see [quorum.Tenure].

// NewRosters returns the user lists that the state log does not know yet, oldest first, each with its tenure. It verifies that the officers
// of each user list approved the next user list, in this audit log. It refuses a chain that lacks the user list which the state log knows,
// because such a chain is older or unrelated. It records nothing.
func (a *Account) NewRosters(c protocol.RosterChain) (learn []quorum.Tenure, err error) {
	if c.Roster == "" {
		return nil, nil
	}

	first, err := parseDigest(c.Roster)
	if err != nil {
		return nil, err
	}

	// An empty state log takes the first user list on trust.
	known := a.Roster
	if known == "" {
		known = c.Roster
		learn = append(learn, quorum.TenureOf(first))
	}

	// at becomes the index of the first change that follows the known user list.
	at := -1
	if known == c.Roster {
		at = 0
	}

	for i, change := range c.Changes {
		if d := change.Roster.Digest(); hex.EncodeToString(d[:]) == known {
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
		p, err := quorum.DecodeProposal(change.Warrant.Proposal)
		inThisLedger := err == nil && p.Ledger == base.LedgerID(ledger)
		if !inThisLedger {
			return nil, fmt.Errorf("%w: version %d of the list of users was approved in another audit log",
				quorum.ErrNotGranted, change.Roster.Version)
		}

		tenure = tenure.Then(change)
		learn = append(learn, tenure)
	}

	return learn, nil
}

// retrace finds the tenure at the end of the part of a chain that the state log knows. The state log has only digests, so it takes the
// users from the chain. A tenure does not reach back over a step that the state log has not recorded.
func (a *Account) retrace(first [32]byte, changes []quorum.RosterChange) quorum.Tenure {
	tenure := quorum.TenureOf(first)
	for _, change := range changes {
		at := slices.Index(a.rosters, change.Roster.Digest())
		isRecorded := at > 0 && a.rosters[at-1] == tenure.InForce()
		if !isRecorded {
			tenure = quorum.Tenure{}
		}
		tenure = tenure.Then(change)
	}
	return tenure
}

// RecordRosters appends the result of [Account.NewRosters] in order. A crash leaves a prefix of the chain, from which the next
// process continues.
func (a *Account) RecordRosters(rosters []quorum.Tenure) error {
	for _, tenure := range rosters {
		inForce := quorum.HexHash(tenure.InForce())
		first := quorum.HexHash(tenure.First())

		record := "roster " + inForce
		if first != inForce {
			record += " " + first
		}
		if err := a.Append("%s", record); err != nil {
			return err
		}
		a.applyRoster(inForce, first)
	}
	return nil
}

// applyRoster puts a user list into force, in the tenure that began with first.
func (a *Account) applyRoster(roster, first string) {
	digest, _ := quorum.ParseHash(roster) // no proposal matches the zeros of a damaged one
	a.Roster = roster
	a.rosters = append(a.rosters, digest)

	began, _ := quorum.ParseHash(first)
	since := slices.Index(a.rosters, began)
	if first == roster || since < 0 {
		since = len(a.rosters) - 1
	}
	a.Tenure = quorum.TenureOf(slices.Clone(a.rosters[since:])...)
}

func parseDigest(text string) (d [32]byte, err error) {
	d, ok := quorum.ParseHash(text)
	if !ok {
		return d, protocol.Faultf(protocol.ExitProtocol, "%.80q is not a digest", text)
	}
	return d, nil
}
