package account

import (
	"encoding/hex"
	"fmt"

	"chancery/admin/quorum"
	"chancery/audit/base"
	"chancery/hsmstore/protocol"
)

// The officers change, and a ceremony process follows them independently: the server presents the rosters that followed one
// another, each with the decision of the previous officers, and the account continues from the one that it knows. A roster
// that was replaced has no authority, whatever the database says.

// NewRosters returns the hex digests of the rosters that the account does not know yet, oldest first. It verifies that the
// officers of each roster approved the next one, in this ledger. It refuses a chain that lacks the roster which the account
// knows, because such a chain is older or unrelated. It records nothing.
func (a *Account) NewRosters(c protocol.RosterChain) (learn []string, err error) {
	if c.Roster == "" {
		return nil, nil
	}

	// An empty account takes the first roster on trust.
	known := a.Roster
	if known == "" {
		known = c.Roster
		learn = append(learn, c.Roster)
	}

	// at becomes the index of the first change that follows the known roster.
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
			"%w: the officers in the database are older than those that this token knows (%.16s), or different: "+
				"the database was rolled back, or someone wrote to it. Use a database that has the newest roster",
			quorum.ErrNotGranted, known)
	}

	before, err := parseDigest(known)
	if err != nil {
		return nil, err
	}

	// The ledger's ID is needed only to check a change. A chain for the genesis to come has none.
	ledger, err := parseDigest(c.Ledger)
	if err != nil && at < len(c.Changes) {
		return nil, err
	}

	for _, change := range c.Changes[at:] {
		if err := change.Follows(before); err != nil {
			return nil, fmt.Errorf("%w: %w", quorum.ErrNotGranted, err)
		}

		// The same officers may serve another CA, whose decisions do not count here.
		p, err := quorum.DecodeProposal(change.Warrant.Proposal)
		inThisLedger := err == nil && p.Ledger == base.LedgerID(ledger)
		if !inThisLedger {
			return nil, fmt.Errorf("%w: roster %d was approved in another ledger", quorum.ErrNotGranted, change.Roster.Version)
		}

		before = change.Roster.Digest()
		learn = append(learn, hex.EncodeToString(before[:]))
	}

	return learn, nil
}

// RecordRosters appends the result of [Account.NewRosters] in order. A crash leaves a prefix of the chain, from which the next
// process continues.
func (a *Account) RecordRosters(rosters []string) error {
	for _, r := range rosters {
		if err := a.Append("roster %s", r); err != nil {
			return err
		}
		a.Roster = r
	}
	return nil
}

func parseDigest(text string) (d [32]byte, err error) {
	d, ok := quorum.ParseHash(text)
	if !ok {
		return d, protocol.Faultf(protocol.ExitProtocol, "%.80q is not a digest", text)
	}
	return d, nil
}
