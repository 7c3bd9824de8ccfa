package requests

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/feature/request"
)

// Certificates issues certificates whose profile needs approval, and revokes more than one person may.
type Certificates struct {
	Authority *ca.Authority
	Revoker   *revocation.Revoker
	PublicURL string // base of the link to an issued certificate
}

// Actions implements [Group].
func (a Certificates) Actions() map[string]admin.Action {
	return map[string]admin.Action{
		admin.IssueCertificate: issueCertificate.Bind(request.Handler[admin.IssueParameters]{
			Execute: a.issueGranted, Terms: certifying(issueParties, a.content),
		}),
		admin.RevokeMany: revokeMany.Bind(request.Handler[admin.RevokeManyParameters]{
			Check: a.checkRevokeCertificates, Execute: a.revokeCertificates,
		}),
	}
}

// issueGranted issues a certificate that officers approved.
func (a Certificates) issueGranted(ctx context.Context, g *admin.Grant, p admin.IssueParameters) (any, error) {
	r, err := ca.RequestOf(p)
	if err != nil {
		return nil, err
	}
	r.Grant = g
	r.Evidence = audit.Evidence{{Name: "request", Value: "by the officers' grant, asked for by " + p.Requester}}

	prepared, err := a.Authority.Prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	c, err := a.Authority.Issue(ctx, prepared, ca.Projections{})
	if err != nil {
		return nil, fmt.Errorf("issuing: %w", err)
	}
	return map[string]string{"serial": c.Serial, "certificate": a.PublicURL + "/api/v1/certificates/" + c.Serial}, nil
}

// checkRevokeCertificates refuses a request that is bound to fail, before any officer is asked.
func (a Certificates) checkRevokeCertificates(_ context.Context, p admin.RevokeManyParameters) error {
	return revocation.MayRevokeFor(p.Cause)
}

func (a Certificates) revokeCertificates(ctx context.Context, g *admin.Grant, p admin.RevokeManyParameters) (any, error) {
	res, err := a.Revoker.RevokeChosen(ctx, g, p)
	if err == nil && len(res.Failed) > 0 {
		err = fmt.Errorf("%d of %d certificates were not revoked, the first is %s: %w",
			len(res.Failed), p.Number, res.Failed[0].Serial, res.Failed[0].Err)
	}
	if err == nil && len(res.Unpublished) > 0 {
		err = errors.New(strings.Join(res.Unpublished, "; "))
	}
	return revokedOf(res), warnOfSameKey(err, res.SameKey)
}

// warnOfSameKey adds what stays valid to the error of an act, because a failed act keeps no result. The recorded reason is cut
// at 500 bytes, so the warning is short and comes first.
func warnOfSameKey(err error, others []*ca.Certificate) error {
	if err == nil || len(others) == 0 {
		return err
	}
	return fmt.Errorf("%d others are still valid with a compromised key, including %s; %w", len(others), searchFirst(others, 3), err)
}

// Revoked is the result of [admin.RevokeMany].
type Revoked struct {
	Already int `json:"already"`
	Revoked int `json:"revoked"`
	// SameKey counts the certificates that stay valid with a compromised key, and Search finds the first of them.
	SameKey int    `json:"still_valid_with_same_key,omitzero"`
	Search  string `json:"search,omitzero"`
}

func revokedOf(res revocation.BulkResult) Revoked {
	return Revoked{Already: res.Already, Revoked: res.Revoked, SameKey: len(res.SameKey), Search: searchFirst(res.SameKey, 20)}
}

// searchFirst returns a search for the first n certificates; "" if there are none.
func searchFirst(all []*ca.Certificate, n int) string {
	if len(all) == 0 {
		return ""
	}
	var serials []string
	for _, c := range all[:min(n, len(all))] {
		serials = append(serials, c.Serial)
	}
	return "serial:0x" + strings.Join(serials, ",")
}
