package protocol

import (
	"encoding/hex"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit/logformat"
)

// Approval is the authority under which a ceremony process works: the acts that it is asked to perform, the officers' signed approval of
// them (a SignedApproval), and the chain of user lists that shows who the officers are. statelog.Accept checks it.
type Approval struct {
	Acts           []string               `json:"acts"`
	SignedApproval *quorum.SignedApproval `json:"warrant,omitempty"` // none at genesis
	Session        string                 `json:"session,omitempty"` // random; shared by all processes of one use of the signed approval
	UserListChain

	Err error `json:"-"` // why the server could not read the user lists; no ceremony starts with such an Approval
}

// For returns a copy of the Approval that asks for these acts and no others.
func (m Approval) For(acts ...string) Approval {
	m.Acts = acts
	return m
}

// StateLogSuffix turns the path of a worker's journal into the path of its state log.
const StateLogSuffix = ".mandates"

// UserListChain is the history of the officers as the server presents it: the first user list, and each approved change since.
type UserListChain struct {
	Ledger   string                  `json:"ledger,omitempty"`  // hex; the changes must belong to this audit log
	UserList string                  `json:"roster,omitempty"`  // hex; digest of the user list in entry 0, or in the genesis to come
	Changes  []quorum.UserListChange `json:"changes,omitempty"` // the later changes, up to the user list in force
}

// Delivery is what the officers have decided before a signer begins to follow the audit log. statelog.Account.Receive checks it.
type Delivery struct {
	UserListChain
	Resolutions []quorum.Resolution `json:"resolutions,omitempty"` // in the order of their grants

	// No officer has signed these two, so they count only from an operator, and are never sent.
	Genesis            []string          `json:"-"` // the acts of entry 0
	FirstSigningLimits signlimit.Entries `json:"-"` // the signing limits that one of these acts names
}

// NewUserListChain starts at the user list of entry 0, whose digest is first.
func NewUserListChain(ledger logformat.LedgerID, first [32]byte, changes []quorum.UserListChange) UserListChain {
	return UserListChain{Ledger: hex.EncodeToString(ledger[:]), UserList: hex.EncodeToString(first[:]), Changes: changes}
}

// Current returns the digest of the user list in force, hex; "" if the server shows none.
func (c UserListChain) Current() string {
	if n := len(c.Changes); n > 0 {
		d := c.Changes[n-1].UserList.Digest()
		return hex.EncodeToString(d[:])
	}
	return c.UserList
}
