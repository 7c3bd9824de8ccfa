package services

import (
	"context"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/internal/phrase"
)

// Proposer takes requests to the officers.
type Proposer interface {
	Terms(ctx context.Context) (admin.Terms, error)
	UserLists(ctx context.Context) (admin.History, error)
	// Check refuses what Propose would, before anyone signs.
	Check(ctx context.Context, a admin.Ask) error
	// WithTerms adds to the parameters what a signer must know.
	WithTerms(ctx context.Context, action string, parameters []byte) ([]byte, error)
	// Room refuses a requester who has too many pending requests.
	Room(ctx context.Context, requester string) error
	// Propose verifies the officer's signature, and returns when the audit log entry is durable.
	Propose(ctx context.Context, a admin.Ask) (*admin.Approval, error)
}

// Approvals holds the requests for approval, and the users who decide them.
type Approvals interface {
	Proposer
	List(ctx context.Context, state admin.State) ([]*admin.Approval, error)
	Show(ctx context.Context, id string) (*admin.Approval, error)
	Cancel(ctx context.Context, id, reason string) (*admin.Approval, error)
	// Vote verifies the officer's signature, and returns when the audit log entry is durable.
	Vote(ctx context.Context, id string, v admin.Ballot) (*admin.Approval, error)
}

// Acts derives the acts of an action from its parameters, as everybody who signs them does.
type Acts interface {
	Derive(action string, parameters []byte) ([]string, error)
}

// RequestIndex finds the IDs of requests.
type RequestIndex interface {
	// ProposalsExpiring lists the proposals below an entry of the audit log (0: all) that expire in a period, newest first.
	ProposalsExpiring(ctx context.Context, from, until time.Time, below uint64, limit int) ([]string, error)
	// ProposalsDone lists the proposals for an action that were carried out, newest first.
	ProposalsDone(ctx context.Context, action string) ([]string, error)
	ProposalOfGrant(ctx context.Context, grant [32]byte) (id string, err error)
}

// ReleaseReviews knows who has checked the files of a release.
type ReleaseReviews interface {
	// HasReviewedAll reports whether a person has checked all the files in the console.
	HasReviewedAll(ctx context.Context, a *admin.Approval, person string) (bool, error)
	// Mismatches returns the files that differ from an approver's copy.
	Mismatches(ctx context.Context, a *admin.Approval) ([]admin.Mismatch, error)
}

// Policies stores policies and their drafts.
type Policies interface {
	InForce(ctx context.Context) (*policy.Set, error)
	// Versions lists the versions of one document, newest first; with name "", the newest of each.
	Versions(ctx context.Context, kind, name string) ([]policy.Document, error)
	// Write keeps a draft.
	Write(ctx context.Context, kind, name string, json []byte, author string) (policy.Document, error)
	// Canonical checks a document and gives its canonical JSON.
	Canonical(kind, name string, json []byte) ([]byte, error)
}

// PolicyPlanner checks changes of policies as a request for them would be checked, and says whom they affect.
type PolicyPlanner interface {
	Plan(ctx context.Context, by admin.Principal, changes []policy.Change) (warnings []phrase.Phrase, err error)
}

// Enrolments manages the links with which users register their passkeys.
type Enrolments interface {
	// Open makes a link; its secret is shown only once.
	Open(
		ctx context.Context, name string, roles []rbac.Assignment, by string, lifetime time.Duration,
	) (secret string, e admin.Enrolment, err error)
	List(ctx context.Context) ([]admin.Enrolment, error)
	Named(ctx context.Context, id string) (admin.Enrolment, error)
	Withdraw(ctx context.Context, id, by, reason string) error
	// RP is the relying party of passkeys, even before the user list has one.
	RP(ctx context.Context) (rpID string, origins []string, err error)
	// Parameters returns the parameters of quorum.ChangeUserList for an enrolment that is done.
	Parameters(ctx context.Context, e admin.Enrolment) ([]byte, error)

	// Find is the open enrolment of a secret.
	Find(ctx context.Context, secret string) (admin.Enrolment, error)
	AddPasskey(ctx context.Context, secret string, k quorum.Passkey) (admin.Enrolment, error)
	// Finish closes the link with as many passkeys as the user saw, and returns the request if the change is asked for at once.
	Finish(ctx context.Context, secret string, seen int) (admin.Enrolment, *admin.Approval, error)
}

// ServiceAccounts manages service accounts.
type ServiceAccounts interface {
	List(ctx context.Context) ([]admin.ServiceAccount, error)
	// NewRenewableToken and RotateToken make a token, which is shown only once.
	NewRenewableToken(
		ctx context.Context, by admin.Principal, name string, roles []rbac.Assignment, lifetime, tokenLifetime time.Duration,
	) (token string, m admin.ServiceAccount, err error)
	RotateToken(ctx context.Context, by admin.Principal, id string, how admin.Rotation) (token string, m admin.ServiceAccount, err error)
	// Revoke ends an account's access at once, and EndOverlap the access of its replaced credential.
	Revoke(ctx context.Context, by admin.Principal, id, reason string) error
	EndOverlap(ctx context.Context, by admin.Principal, id, reason string) error
}
