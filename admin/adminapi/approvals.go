package adminapi

import (
	"encoding/json/jsontext"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api"
	"chancery/api/rbac"
)

// The operations on requests for approval.
var (
	// ListApprovals lists the newest requests, and what a client needs to make a request.
	ListApprovals = api.Get[ApprovalList]("/api/v1/approvals", rbac.ReviewApprovals)
	// Propose requests the officers' approval for any action.
	Propose = api.Post[ProposalRequest, Approval]("/api/v1/approvals", rbac.Propose, api.Accepted).UpTo(MaxPolicyBody)
	// AddTerms adds the terms that the signer needs to the parameters of a request.
	AddTerms = api.Post[Draft, Draft]("/api/v1/approvals/terms", rbac.Propose, api.ReadOnly).UpTo(MaxPolicyBody)
	// ShowApproval shows one request with its votes and its outcome.
	ShowApproval = api.Get[Approval]("/api/v1/approvals/{id}", rbac.ReviewApprovals)
	// ProveApproval returns the proof that a signed checkpoint covers the end of a request.
	ProveApproval = api.Get[api.Raw]("/api/v1/approvals/{id}/proof.json", rbac.ReviewApprovals)
	// CastVote casts an officer's vote, which is final.
	CastVote = api.Post[VoteRequest, Approval]("/api/v1/approvals/{id}/votes", rbac.Vote)
	// CancelApproval cancels a pending request.
	CancelApproval = api.Post[api.ReasonRequest, Approval]("/api/v1/approvals/{id}/cancel", rbac.CancelApprovals, api.OptionalBody)
)

// Approval is a proposal with its votes and what became of it.
type Approval struct {
	ID         string         `json:"id"`
	State      admin.State    `json:"state"`
	Action     string         `json:"action"`
	Acts       []string       `json:"acts"`
	Requester  string         `json:"requester"`
	Parameters jsontext.Value `json:"parameters"`
	Proposal   []byte         `json:"proposal"` // what officers sign
	NotBefore  time.Time      `json:"not_before"`
	Expires    time.Time      `json:"expires"`
	Quorum     int            `json:"quorum"`
	Votes      []Vote         `json:"votes"`
	Leaf       uint64         `json:"leaf"`            // the index of the proposal in the audit log
	Grant      string         `json:"grant,omitempty"` // hex, once approved
	Result     jsontext.Value `json:"result,omitempty"`
	Reason     string         `json:"reason,omitempty"`    // once failed
	WaitsFor   string         `json:"waits_for,omitempty"` // what a pending request lacks besides votes
	Obsolete   string         `json:"obsolete,omitempty"`  // why a pending request can no longer work; not in lists
	Brief      *Brief         `json:"brief,omitempty"`     // only with ?brief=true
	Approve    string         `json:"approve"`             // how an officer approves it
}

// Brief is a request in words, as the server puts it. Officers do not sign it.
type Brief struct {
	Sentence     string   `json:"sentence"`
	Consequences []string `json:"consequences"`
	Figures      []string `json:"figures,omitempty"` // how much a pending request would affect now
	Final        bool     `json:"final"`             // the operation cannot be undone

	// These need the state of the server.
	Warnings []string   `json:"warnings"`       // what and whom a pending request would stop or change
	Rows     []BriefRow `json:"rows,omitempty"` // what the parameters refer to
}

// BriefRow is a labelled value.
type BriefRow struct {
	Label string `json:"label"`
	Value string `json:"value"`
}

// Vote is one vote of an approval.
type Vote struct {
	Officer   string `json:"officer"`
	Decision  string `json:"decision"`
	Signature []byte `json:"signature"`
	Leaf      uint64 `json:"leaf"`             // index in the audit log
	Reason    string `json:"reason,omitempty"` // of a rejection; not in lists
}

// ApprovalList is the response to GET /api/v1/approvals.
type ApprovalList struct {
	Approvals []Approval `json:"approvals"`
	Terms     Terms      `json:"terms"`
}

// Terms is what a client needs to know to make a proposal.
type Terms struct {
	Ledger         string          `json:"ledger"` // hex
	UserList       quorum.UserList `json:"roster"`
	UserListDigest string          `json:"roster_digest"` // hex
	PolicyDigest   string          `json:"policy_digest"` // hex
	// ForSigner means that an officer who asks must first get the request's terms from POST /api/v1/approvals/terms.
	ForSigner bool `json:"for_signer,omitzero"`
}

// AskedBy is what every request for a sensitive operation may have besides its own members: the requester, if that is an officer.
type AskedBy struct {
	Officer   string `json:"officer,omitzero"`   // "": the requester is the caller, who is not an officer
	Proposal  []byte `json:"proposal,omitzero"`  // of an officer: the proposal, made on the officer's machine
	Signature []byte `json:"signature,omitzero"` // of an officer: over decision "request" and the proposal
	// seconds that the request may wait; 0: 24 h. An officer's proposal carries its own lifetime
	Lifetime int64 `json:"lifetime,omitzero"`
}

// ProposalRequest is the body of POST /api/v1/approvals.
type ProposalRequest struct {
	Action     string         `json:"action"`
	Parameters jsontext.Value `json:"parameters"`
	AskedBy
}

// VoteRequest is the body of POST /api/v1/approvals/{id}/votes.
type VoteRequest struct {
	Officer   string `json:"officer"`
	Decision  string `json:"decision"`         // approve or reject
	Signature []byte `json:"signature"`        // ECDSA P-256, DER
	Reason    string `json:"reason,omitempty"` // of a rejection
	Checked   bool   `json:"checked,omitzero"` // the voter has derived the digests of a release from its files
}
