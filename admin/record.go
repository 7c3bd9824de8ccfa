package admin

import (
	"context"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
)

// State is the status of a proposal. The values are stored in the database.
type State string

// The states: pending → approved → done or failed; or pending → rejected, expired
// or cancelled.
const (
	Pending   State = "pending"
	Approved  State = "approved" // spent on a grant, whose acts are being carried out
	Done      State = "done"
	Failed    State = "failed"
	Rejected  State = "rejected" // too few officers are left to approve
	Expired   State = "expired"
	Cancelled State = "cancelled"
)

// States lists all of them.
var States = []State{Pending, Approved, Done, Failed, Rejected, Expired, Cancelled}

// Record is a proposal as the database keeps it. Hash, Proposal, Parameters, Signature
// and Leaf never change.
type Record struct {
	Hash       [32]byte // H("proposal", Proposal)
	Proposal   []byte
	Parameters []byte // canonical JSON
	Signature  []byte // the requesting officer's, over decision Request; nil: the admin token asked
	Leaf       uint64 // index of the OpProposal entry; as a row change: 0, meaning the entry it commits with
	Expires    time.Time

	State     State
	Grant     [32]byte // once approved
	GrantLeaf uint64   // once approved
	Node      string   // the node that carries the grant out, once approved
	EndLeaf   uint64   // once ended
	Result    []byte   // JSON, once done
	Reason    string   // once failed
}

// PutProposal stores a pending proposal with its OpProposal entry.
type PutProposal struct{ Record }

// PutVote stores a vote with its OpVote entry. A proposal that is not pending at At is
// audit.ErrConflict; a second vote of an officer, by name or by key, audit.ErrExists.
type PutVote struct {
	Proposal  [32]byte
	Officer   string // name
	SPKI      []byte // of the key that signed
	Decision  quorum.Decision
	Signature []byte
	At        time.Time
}

// SpendProposal changes a proposal from pending to approved, together with its OpGrant entry. This compare-and-swap is the only
// moment at which a grant is created. It fails with audit.ErrConflict if the proposal is not pending at the time At, or lacks
// these approvals.
type SpendProposal struct {
	Proposal [32]byte
	Grant    [32]byte
	Votes    []uint64 // entry indexes
	Roster   uint64   // version of the user list in force; any other version: audit.ErrConflict
	Node     string
	At       time.Time
}

// EndProposal moves a proposal from one state to a final one, with the OpGrantResult entry (done, failed) or the OpProposalEnd
// entry. A state other than From is audit.ErrConflict.
type EndProposal struct {
	Proposal [32]byte
	From, To State
	Result   []byte
	Reason   string
}

// PutUserList stores the officers at genesis, with all user lists before them. A user list that is already there is audit.ErrExists.
type PutUserList struct{ History }

// PutUserListChange stores the next user list with its OpUserList entry. A version that is already there is audit.ErrExists.
type PutUserListChange struct{ quorum.UserListChange }

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (PutProposal) RowChange()       {}
func (PutVote) RowChange()           {}
func (SpendProposal) RowChange()     {}
func (EndProposal) RowChange()       {}
func (PutUserList) RowChange()       {}
func (PutUserListChange) RowChange() {}

// Storage reads the rows that the row changes wrote. Package dbstore implements it.
type Storage interface {
	// Proposals lists the proposals in a state ("": all), newest first, at most limit.
	Proposals(ctx context.Context, state State, limit int) ([]Record, error)
	// Proposal finds a proposal by [quorum.ProposalID], or returns audit.ErrNotFound.
	Proposal(ctx context.Context, id string) (Record, error)
	// UserLists reads all user lists that were ever in force.
	UserLists(ctx context.Context) (History, error)
	// UserListVersion returns the version of the latest user list.
	UserListVersion(ctx context.Context) (uint64, error)
	// Votes lists the votes on a proposal by entry index.
	Votes(ctx context.Context, proposal [32]byte) ([]quorum.VoteRecord, error)
}

// Ledger is what the approvals service needs from the audit log; *audit.Ledger implements it.
type Ledger interface {
	ID() audit.LedgerID
	Node() string
	Leaf(ctx context.Context, index uint64) (audit.Leaf, error)
	Append(ctx context.Context, e audit.Entry, p ...audit.RowChange) (audit.Appended, error)
}
