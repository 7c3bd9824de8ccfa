package signing

import (
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
)

// For returns the order in the name of a caller, if the caller may sign with its key. The key's policy decides the rest.
func (o Order) For(by admin.Caller) (Order, error) {
	if err := by.Require(rbac.SignDocuments, rbac.Resource{Key: o.Key}); err != nil {
		return Order{}, err
	}

	o.Requester = by.Actor()
	o.Name = NameOf(by.Principal)
	o.Client = by.Address
	o.Claims = by.Claims
	return o, nil
}

// Requests asks the officers to approve single signatures, and shows requesters what became of their requests.
type Requests struct {
	Approvals  RequestApprovals
	Signatures SignatureFinder
}

// RequestApprovals is implemented by [*admin.Approvals].
type RequestApprovals interface {
	Propose(ctx context.Context, a admin.Ask) (*admin.Approval, error)
	Show(ctx context.Context, id string) (*admin.Approval, error)
}

// SignatureFinder is implemented by [*Signer].
type SignatureFinder interface {
	Find(ctx context.Context, id [32]byte) (*Signature, error)
}

// Ask has the officers decide on an order that has passed every other check.
func (r Requests) Ask(ctx context.Context, by admin.Principal, o Order, reason string) (*admin.Approval, error) {
	if err := by.RequireRequester(); err != nil {
		return nil, err
	}

	statement, err := json.Marshal(o.Statement)
	if err != nil {
		return nil, fmt.Errorf("encoding the request for the officers: %w", err)
	}

	p := admin.SignParameters{
		Reason: reason, Key: o.Key, Statement: statement, Timestamp: o.Stamp, NoTimestamp: o.NoStamp, Requester: o.Requester,
		Claims: o.Claims,
	}
	if o.ID != ([32]byte{}) { // two proposals for one request then lead to one signature
		p.Request = o.ID[:]
	}
	parameters, err := json.Marshal(p)
	if err != nil {
		return nil, fmt.Errorf("encoding the request for the officers: %w", err)
	}

	return r.Approvals.Propose(ctx, admin.Ask{
		Action: admin.SignFile, Parameters: parameters, Requester: by.VouchedProposer(), Vouched: true,
	})
}

// ErrNoRequest is returned for a signing request that does not exist, or is not the caller's.
var ErrNoRequest = errors.New("no such signing request")

// Outcome is the state of a signing request.
type Outcome struct {
	Request   *admin.Approval // nil if officers were not asked
	Signature *Signature      // nil until the request is done, and for a release
}

// Find returns the caller's own request. id identifies a signature, or a request to the officers. Errors: [ErrNoRequest].
func (r Requests) Find(ctx context.Context, by admin.Principal, id string) (Outcome, error) {
	if raw, err := hex.DecodeString(id); err == nil && len(raw) == 32 {
		return r.findSignature(ctx, by, [32]byte(raw))
	}

	request, err := r.Approvals.Show(ctx, id)
	if err != nil {
		return Outcome{}, err
	}

	forSignatures := request.Asked.Action == admin.SignFile || request.Asked.Action == admin.SignRelease
	if !forSignatures || request.Asked.Requester != by.VouchedProposer() {
		return Outcome{}, ErrNoRequest
	}
	if request.State != admin.Done || request.Asked.Action == admin.SignRelease {
		return Outcome{Request: request}, nil
	}

	var result struct{ ID []byte }
	if err := json.Unmarshal(request.Result, &result, json.MatchCaseInsensitiveNames(true)); err != nil || len(result.ID) != 32 {
		return Outcome{}, fmt.Errorf("reading the outcome of request %s: %w", request.ID, err)
	}

	signature, err := r.signatureFor(ctx, by, [32]byte(result.ID))
	return Outcome{request, signature}, err
}

func (r Requests) findSignature(ctx context.Context, by admin.Principal, id [32]byte) (Outcome, error) {
	signature, err := r.signatureFor(ctx, by, id)
	if errors.Is(err, audit.ErrNotFound) {
		return Outcome{}, ErrNoRequest
	}
	if err != nil {
		return Outcome{}, err
	}

	// Anyone who knows the Idempotency-Key of someone else knows the id too.
	if signature.Requester != audit.Text(by.Actor(), 1024) {
		return Outcome{}, ErrNoRequest
	}
	return Outcome{Signature: signature}, nil
}

// signatureFor returns a signature if the caller may still sign with its key.
func (r Requests) signatureFor(ctx context.Context, by admin.Principal, id [32]byte) (*Signature, error) {
	signature, err := r.Signatures.Find(ctx, id)
	if err != nil {
		return nil, err
	}
	if !by.May(rbac.SignDocuments, rbac.Resource{Key: signature.Key}) {
		return nil, ErrNoRequest
	}
	return signature, nil
}
