package ra

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
)

// BulkOutcome is the outcome of revoking many certificates. With an error it says what was done until then.
type BulkOutcome struct {
	revocation.BulkResult // its SameKey has only the certificates that the caller may read

	Exposed int             // all certificates that are still valid with a compromised key
	Request *admin.Approval // if not nil, nothing was revoked, and this request waits for the officers
}

func (s *Service) bulkRequest(by admin.Caller, why Revocation) revocation.BulkRequest {
	return revocation.BulkRequest{
		Reason: why.Reason, Comment: why.Comment, Since: why.Since, Extent: why.Extent,
		Requester: by.Actor(), Client: by.Address, May: s.revocableBy(by.Principal),
	}
}

func bulkOutcome(by admin.Caller, result revocation.BulkResult) BulkOutcome {
	exposed := len(result.SameKey)
	result.SameKey = readable(by.Principal, result.SameKey)
	return BulkOutcome{BulkResult: result, Exposed: exposed}
}

// RevokeSerials revokes certificates by their serials. Certificates that the caller may not revoke are reported as failed.
func (s *Service) RevokeSerials(ctx context.Context, by admin.Caller, serials []string, why Revocation) (BulkOutcome, error) {
	result, err := s.Revoker.RevokeMany(ctx, s.bulkRequest(by, why), func(yield func(string, error) bool) {
		for _, serial := range serials {
			if !yield(serial, nil) {
				return
			}
		}
	})
	return bulkOutcome(by, result), err
}

// RevokeKey blocks a key, in any form that [certsearch.KeyOf] reads, and revokes its certificates.
func (s *Service) RevokeKey(ctx context.Context, by admin.Caller, text string, why Revocation) (BulkOutcome, error) {
	key, err := readKey(by.Principal, text)
	if err != nil {
		return BulkOutcome{}, err
	}

	result, err := s.Revoker.RevokeKey(ctx, s.bulkRequest(by, why), key)
	return bulkOutcome(by, result), err
}

// MayRevokeKeys refuses a caller who may not revoke by key. A key belongs to no issuer or profile, so a limited role does not suffice.
func MayRevokeKeys(by admin.Principal) error {
	return by.Require(rbac.RevokeCertificates, rbac.Resource{})
}

// readKey reads a key that a caller names.
func readKey(by admin.Principal, text string) ([32]byte, error) {
	if err := MayRevokeKeys(by); err != nil {
		return [32]byte{}, err
	}
	return certsearch.KeyOf(text)
}

// Search asks for the certificates to revoke.
type Search struct {
	Text    string
	At      time.Time
	Limit   int    // the most certificates to select
	Comment string // as in [Revocation]
	revocation.Extent
}

// Selection is the result of [Service.Select]. Only the certificates that were counted can be revoked with it.
type Selection struct {
	revocation.Chosen

	service *Service
	by      admin.Caller
	search  Search
}

// Select finds the results of a search that the caller may revoke. It changes nothing. Errors: [*certsearch.Error].
func (s *Service) Select(ctx context.Context, by admin.Caller, search Search) (*Selection, error) {
	query := ca.Query{At: search.At, Within: ca.Revocable(by.Principal)}
	chosen, err := revocation.Choose(ctx, s.Inventory.Certificates, search.Text, query, search.Limit, s.revocableBy(by.Principal))
	if err != nil {
		return nil, err
	}
	return &Selection{Chosen: chosen, service: s, by: by, search: search}, nil
}

// NeedsApproval reports whether the certificates are so many that officers must approve their revocation.
func (sel *Selection) NeedsApproval() bool {
	return sel.service.RevokeAlone > 0 && sel.Number > sel.service.RevokeAlone
}

// ErrMustSign refuses to submit a request for an officer, who must sign the result of [Selection.Draft] instead.
var ErrMustSign = errors.New("an officer must sign their own request")

// Revoke revokes the selected certificates, or asks the officers to. Errors: [ErrMustSign].
func (sel *Selection) Revoke(ctx context.Context, reason ca.Reason) (BulkOutcome, error) {
	if sel.More {
		return BulkOutcome{}, refusal.New(refusal.Invalid, "/query",
			"the search finds more than %d certificates; narrow it, e.g. by expires: or profile:", sel.search.Limit)
	}
	if sel.NeedsApproval() {
		request, err := sel.request(ctx, reason)
		return BulkOutcome{Request: request}, err
	}

	bulk := sel.service.bulkRequest(sel.by, Revocation{Reason: reason, Comment: sel.search.Comment, Extent: sel.search.Extent})
	bulk.Counted = sel.checkCounted
	result, err := sel.service.Revoker.RevokeFound(ctx, bulk, sel.Query)
	return bulkOutcome(sel.by, result), err
}

// UncountedError refuses a certificate that matches a search, but was issued after the results were counted.
type UncountedError struct{ Serial string }

func (e UncountedError) Error() string {
	return fmt.Sprintf("%s was issued after the certificates were counted; send the request again to revoke it, too", e.Serial)
}

// Objection implements [feature.Objection].
func (e UncountedError) Objection() (detail string, conflict bool) { return e.Error(), true }

func (sel *Selection) checkCounted(cert *ca.Certificate) error {
	if !sel.Has(cert) {
		return UncountedError{cert.Serial}
	}
	return nil
}

func (sel *Selection) request(ctx context.Context, reason ca.Reason) (*admin.Approval, error) {
	if sel.by.MustSign() {
		return nil, ErrMustSign
	}

	parameters, err := sel.Draft(ctx, reason)
	if err != nil {
		return nil, err
	}
	return sel.service.propose(ctx, admin.Ask{Action: admin.RevokeMany, Requester: sel.by.Proposer()}, parameters)
}

// Draft records the list of certificates, and returns the parameters of the request to revoke them.
func (sel *Selection) Draft(ctx context.Context, reason ca.Reason) (*admin.RevokeManyParameters, error) {
	if err := sel.by.RequireRequester(); err != nil {
		return nil, err
	}

	// Officers sign the list and the cause, and nothing else may decide what their approval does.
	if sel.search.Only {
		return nil, refusal.New(refusal.Invalid, "/only",
			"revoking %d search results needs the officers' approval, which always includes what they cover; to revoke less, "+
				"give the serials", sel.Number)
	}

	// The list is recorded permanently, so the approvals service must have room for the request. Officers who sign have no limit of their
	// own.
	limited := sel.by.Proposer()
	if sel.by.MustSign() {
		limited = ""
	}
	if err := sel.service.Approvals.Room(ctx, limited); err != nil {
		return nil, err
	}

	parameters := &admin.RevokeManyParameters{Search: sel.search.Text, Cause: reason.String()}
	parameters.Reason = audit.Text(sel.search.Comment, admin.MaxReason) // a request takes nothing else
	if err := sel.service.Lists.KeepChosen(ctx, &sel.Chosen, parameters, sel.by.Actor(), sel.by.Address); err != nil {
		return nil, err
	}
	return parameters, nil
}

// CheckRevocationDraft refuses a draft whose list was made by another user, who may be allowed to revoke different certificates.
func (s *Service) CheckRevocationDraft(ctx context.Context, by admin.Principal, draft admin.RevokeManyParameters) error {
	record, err := s.Archive.Report(ctx, draft.List)
	if err != nil {
		return err
	}

	list, err := revocation.ReadChosen(record)
	if err != nil {
		return err
	}
	if list.By != by.Actor() {
		return &admin.PermissionError{Principal: by, Needs: rbac.RevokeCertificates}
	}
	return nil
}
