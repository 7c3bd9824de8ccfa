package protocol

import (
	"encoding/hex"

	"chancery/admin"
	"chancery/audit"
)

// Mandate is the authority under which a ceremony process works: the acts that it is asked to perform, the officers' signed
// approval of them (the warrant), and the chain of rosters that shows who the officers are. account.Accept checks it.
type Mandate struct {
	Acts    []string       `json:"acts"`
	Warrant *admin.Warrant `json:"warrant,omitempty"` // none at genesis
	Session string         `json:"session,omitempty"` // random; shared by all processes of one use of the warrant
	Account string         `json:"account,omitempty"` // path of the token's account
	RosterChain

	Err error `json:"-"` // why the server could not read the rosters; no ceremony starts with such a mandate
}

// For returns a copy of the mandate that asks for these acts and no others.
func (m Mandate) For(acts ...string) Mandate {
	m.Acts = acts
	return m
}

// AccountSuffix turns the path of a worker's journal into the path of its account.
const AccountSuffix = ".mandates"

// RosterChain is the history of the officers as the server presents it: the first roster, and each approved change since.
type RosterChain struct {
	Ledger  string               `json:"ledger,omitempty"`  // hex; the changes must belong to this ledger
	Roster  string               `json:"roster,omitempty"`  // hex; digest of the roster in entry 0, or in the genesis to come
	Changes []admin.RosterChange `json:"changes,omitempty"` // after that, up to the one in force
}

// NewRosterChain starts at the roster of entry 0, whose digest is first.
func NewRosterChain(ledger audit.LedgerID, first [32]byte, changes []admin.RosterChange) RosterChain {
	return RosterChain{Ledger: hex.EncodeToString(ledger[:]), Roster: hex.EncodeToString(first[:]), Changes: changes}
}

// Current returns the digest of the roster in force, hex; "" if the server shows none.
func (c RosterChain) Current() string {
	if n := len(c.Changes); n > 0 {
		d := c.Changes[n-1].Roster.Digest()
		return hex.EncodeToString(d[:])
	}
	return c.Roster
}
