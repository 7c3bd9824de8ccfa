package ra

import (
	"context"
	"errors"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
)

// Coverage is what a revocation would cover besides the certificates that it names.
type Coverage struct {
	Certificates []*ca.Certificate // that the caller may read
	Hidden       int               // the number of the others

	Matches int               // the number of the results of a search
	Newest  []*ca.Certificate // the first of them
}

func coverageFor(by admin.Principal, all []revocation.Covered) (c Coverage) {
	for _, one := range all {
		if by.May(rbac.ReadCertificates, one.Resource()) {
			c.Certificates = append(c.Certificates, one.Certificate)
		} else {
			c.Hidden++
		}
	}
	return c
}

// Cover previews the revocation of certificates. It changes nothing, and leaves out those that the caller may not revoke.
func (s *Service) Cover(ctx context.Context, by admin.Principal, certs []*ca.Certificate, why Revocation) (Coverage, error) {
	var named []*ca.Certificate
	for _, cert := range certs {
		if MayRevoke(by, cert) == nil {
			named = append(named, cert)
		}
	}
	return s.cover(ctx, by, named, why)
}

func (s *Service) cover(ctx context.Context, by admin.Principal, named []*ca.Certificate, why Revocation) (Coverage, error) {
	covered, err := s.Revoker.Cover(ctx, why.scope(), named)
	if err != nil {
		return Coverage{}, err
	}
	return coverageFor(by, covered), nil
}

// CoverSerials is [Service.Cover] by serials. It passes over those that the revocation would refuse, unless that is all of them.
func (s *Service) CoverSerials(ctx context.Context, by admin.Principal, serials []string, why Revocation) (Coverage, error) {
	var certs []*ca.Certificate
	var refused error
	for _, serial := range serials {
		cert, err := s.FindToRevoke(ctx, by, serial)
		_, forbidden := errors.AsType[*admin.PermissionError](err)
		switch {
		case forbidden || refusal.As(err) != nil:
			refused = err
		case err != nil:
			return Coverage{}, err
		default:
			certs = append(certs, cert)
		}
	}

	if len(certs) == 0 {
		return Coverage{}, refused
	}
	return s.Cover(ctx, by, certs, why)
}

// CoverKey previews [Service.RevokeKey]. Since no certificate is named, it lists those of the key too.
func (s *Service) CoverKey(ctx context.Context, by admin.Principal, text string, why Revocation) (Coverage, error) {
	key, err := readKey(by, text)
	if err != nil {
		return Coverage{}, err
	}

	covered, err := s.Revoker.CoverKey(ctx, why.scope(), key)
	if err != nil {
		return Coverage{}, err
	}
	return coverageFor(by, covered), nil
}

// Cover previews [Selection.Revoke].
func (sel *Selection) Cover(ctx context.Context, reason ca.Reason) (Coverage, error) {
	found, err := sel.service.cover(ctx, sel.by.Principal, sel.Brief, Revocation{Reason: reason, Extent: sel.search.Extent})
	if err != nil {
		return Coverage{}, err
	}

	found.Matches = sel.Number
	found.Newest = sel.First
	return found, nil
}

// Escaped previews [Service.RevokeEscaped].
func (s *Service) Escaped(ctx context.Context, by admin.Principal) (Coverage, error) {
	if err := by.Require(rbac.RevokeCertificates, rbac.Resource{}); err != nil {
		return Coverage{}, err
	}

	escaped, err := s.Revoker.Escaped(ctx)
	if err != nil {
		return Coverage{}, err
	}
	return coverageFor(by, escaped), nil
}

// RevokeEscaped revokes the certificates that earlier revocations should have covered. It concerns all issuers and profiles, so a limited
// role does not suffice.
func (s *Service) RevokeEscaped(ctx context.Context, by admin.Caller, comment string) (BulkOutcome, error) {
	if err := by.Require(rbac.RevokeCertificates, rbac.Resource{}); err != nil {
		return BulkOutcome{}, err
	}

	result, err := s.Revoker.RevokeEscaped(ctx, s.bulkRequest(by, Revocation{Comment: comment}))
	return bulkOutcome(by, result), err
}
