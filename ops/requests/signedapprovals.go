package requests

import (
	"context"
	"errors"
	"slices"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/signlimit"
	"chancery/ca"
	"chancery/internal/refusal"
)

// This file puts the certificates that a request approves into its terms.
//
// Who certifies which key follows from the parameters alone, so an officer's command derives that again. Nobody could tell by reading
// whether the hash of a key is right. The rest follows from a profile, and officers read it in words.

// parties returns the certificates of a request, with only their issuers and their keys.
type parties[P any] func(P) ([]signlimit.Approved, error)

func issuerParties(p admin.IssuerParameters) ([]signlimit.Approved, error) {
	return []signlimit.Approved{{Issuer: p.Parent, CA: p.Name}}, nil
}

func rotationParties(p RotationParameters) (all []signlimit.Approved, _ error) {
	if !p.Exists {
		all = append(all, signlimit.Approved{Issuer: p.Issuer.Parent, CA: p.Successor})
	}
	if p.CrossSign {
		all = append(all, signlimit.Approved{Issuer: p.Name, CA: p.Successor})
	}
	return all, nil
}

func crossParties(p admin.CrossParameters) ([]signlimit.Approved, error) {
	return []signlimit.Approved{{Issuer: p.By, CA: p.Of}}, nil
}

func subordinateParties(p admin.SubordinateParameters) ([]signlimit.Approved, error) {
	return partiesOfCSR(p.Issuer, p.CSR)
}

func issueParties(p admin.IssueParameters) ([]signlimit.Approved, error) {
	return partiesOfCSR(p.Issuer, p.CSR)
}

func partiesOfCSR(issuer string, csr []byte) ([]signlimit.Approved, error) {
	key, err := ca.KeyInTerms(csr)
	return []signlimit.Approved{{Issuer: issuer, Key: key}}, err
}

// checkParties returns the CheckTerms of a request for certificates.
func checkParties[P any](of parties[P]) func(P, approvalterms.Terms) error {
	return func(p P, t approvalterms.Terms) error {
		if len(t.Certificates) == 0 {
			return nil
		}

		want, err := of(p)
		if err != nil {
			return err
		}
		same := func(a, b signlimit.Approved) bool { return a.Issuer == b.Issuer && a.CA == b.CA && a.Key == b.Key }
		if !slices.EqualFunc(t.Certificates, want, same) {
			return errors.New("the terms are for another issuer or key than the parameters")
		}
		return nil
	}
}

// certifying returns the Terms of a handler. content describes what each certificate of its request has.
func certifying[P any](
	of parties[P], content func(context.Context, P) (signlimit.Approved, error),
) func(context.Context, P) (approvalterms.Terms, error) {
	return func(ctx context.Context, p P) (t approvalterms.Terms, err error) {
		all, err := of(p)
		if err != nil {
			return approvalterms.Terms{}, err
		}

		for _, party := range all {
			approved, err := content(ctx, p)
			if err != nil {
				return approvalterms.Terms{}, err
			}

			approved.Issuer = party.Issuer
			approved.CA = party.CA
			approved.Key = party.Key
			t.Certificates = append(t.Certificates, approved)
		}
		return t, nil
	}
}

func (a Issuers) issuerContent(ctx context.Context, p admin.IssuerParameters) (signlimit.Approved, error) {
	_, spec, err := issuerPlan(p)
	if err != nil {
		return signlimit.Approved{}, refusal.New(refusal.BadProposal, "parameters", "%v", err)
	}
	return a.Authority.Hierarchy.IssuerTerms(ctx, spec, p.Algorithm)
}

// content is the same for the successor's own certificate and for its cross-certificate.
func (a Rotations) content(ctx context.Context, p RotationParameters) (signlimit.Approved, error) {
	return a.Issuers.issuerContent(ctx, *p.Issuer)
}

func (a Issuers) crossContent(ctx context.Context, p admin.CrossParameters) (signlimit.Approved, error) {
	return a.Authority.Hierarchy.CrossTerms(ctx, p.Of, p.Profile)
}

func (a Issuers) subordinateContent(ctx context.Context, p admin.SubordinateParameters) (signlimit.Approved, error) {
	return a.Authority.Hierarchy.SubordinateTerms(ctx, p)
}

func (a Certificates) content(ctx context.Context, p admin.IssueParameters) (signlimit.Approved, error) {
	r, err := ca.RequestOf(p)
	if err != nil {
		return signlimit.Approved{}, err
	}
	return a.Authority.CertificateTerms(ctx, r)
}
