package credential_test

import (
	"context"
	"crypto/x509"
	"testing"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/internal/refusal"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// renew records the renewal of a certificate at the API.
func (r *records) renew(checker *credential.Checker, old *ca.Certificate) *ca.Certificate {
	proof, err := checker.Check(r.t.Context(), credential.RenewByAPI, old.DER)
	if err != nil {
		r.t.Fatalf("Check(%s) = %v, want nil", old.Serial, err)
	}

	renewal := r.issue(x509.ExtKeyUsageClientAuth, credential.RenewalPrefix+old.Serial)
	r.evidence[renewal.Serial] = proof.RenewalEvidence()
	return renewal
}

func (r *records) UnexpiredRenewals(context.Context) (links []ca.RenewalLink, err error) {
	for serial, evidence := range r.evidence {
		if ancestor := credential.AncestorIn(evidence); ancestor != "" {
			links = append(links, ca.RenewalLink{Serial: serial, Ancestor: ancestor, Evidence: evidence})
		}
	}
	return links, inject.Point("UnexpiredRenewals")
}

func (r *records) Issued(ctx context.Context, serials []string) (found []*ca.Certificate, err error) {
	for _, serial := range serials {
		c, err := r.Certificate(ctx, "0x"+serial)
		if err != nil {
			return nil, err
		}
		found = append(found, c)
	}
	return found, nil
}

func TestNoMemberOfARevokedChainRenews(t *testing.T) {
	checker, r := newChecker(t)
	first := r.issue(x509.ExtKeyUsageClientAuth, "machine:desk", "request", byAPI)
	last := r.renew(checker, r.renew(checker, first))
	device := r.issue(x509.ExtKeyUsageClientAuth, "est:network/invitation", credential.ProvisionerFact, "network")
	begun, err := checker.Check(t.Context(), credential.RenewByAPI, last.DER)
	want(t, err, "")

	r.revokedChains = map[string]string{first.Serial: "02", device.Serial: "09"}
	for _, member := range []*ca.Certificate{first, last} {
		_, err := checker.Check(t.Context(), credential.RenewByAPI, member.DER)
		want(t, err, "certificate 02 of its renewal chain is revoked")
	}
	_, err = checker.Check(t.Context(), credential.RenewDevice, device.DER)
	want(t, err, "certificate 09 of its renewal chain is revoked")

	if err := checker.Confirm(t.Context(), begun); !refusal.Is(err, refusal.Denied) {
		t.Errorf("Confirm(a renewal that was under way) = %v, want the refusal Denied", err)
	}
}

func TestChainEndsAtItsChosenEnd(t *testing.T) {
	checker, r := newChecker(t)
	end := now.Add(time.Hour + time.Second) // the certificates last until an hour from now
	first := r.issue(x509.ExtKeyUsageClientAuth, "machine:desk", "request", byAPI, ca.ChainEndFact, end.Format(time.RFC3339))

	last := r.renew(checker, r.renew(checker, first))
	proof, err := checker.Check(t.Context(), credential.RenewByAPI, last.DER)
	want(t, err, "")
	expect.Equal(t, "the end after two renewals", proof.Origin.Ends, end)

	last.NotAfter = end
	_, err = checker.Check(t.Context(), credential.RenewByAPI, last.DER)
	want(t, err, "not as renewable")
}

func TestChainEndsWithTheAccessOfItsRequester(t *testing.T) {
	checker, r := newChecker(t)
	desk := admin.Principal{Kind: admin.ByServiceAccount, Name: "desk", Account: "17", Token: &admin.ShortToken{}}
	access, err := credential.AccessFact(desk)
	expect.ErrorIs(t, "AccessFact", err, nil)
	last := r.renew(checker, r.issue(x509.ExtKeyUsageClientAuth, "machine:desk", "request", byAPI, access.Name, access.Value))
	last.Issuer = "issuing"

	withRole := func(role rbac.Assignment) *admin.Principal {
		return &admin.Principal{Kind: admin.ByServiceAccount, Assignments: []rbac.Assignment{role}}
	}
	for name, test := range map[string]struct {
		requester *admin.Principal
		denial    string
	}{
		"with its role":  {withRole(rbac.Assignment{Role: rbac.RegistrationOfficer}), ""},
		"revoked":        {nil, "machine:desk requested it, and no longer has access"},
		"with less":      {withRole(rbac.Assignment{Role: rbac.Enroller}), "no longer has access"},
		"another issuer": {withRole(rbac.Assignment{Role: rbac.RegistrationOfficer, Issuer: "other"}), "no longer has access"},
	} {
		t.Run(name, func(t *testing.T) {
			r.requester = test.requester
			_, err := checker.Check(t.Context(), credential.RenewByAPI, last.DER)
			want(t, err, test.denial)
			expect.Equal(t, "the account that is looked for", r.asked[len(r.asked)-1].Origin,
				admin.Origin{Kind: admin.ByServiceAccount, Account: "17"})
		})
	}
}

func TestSurveyFindsChainsThatNeedADecision(t *testing.T) {
	checker, r := newChecker(t)
	renewed := func(facts ...string) *ca.Certificate {
		return r.renew(checker, r.issue(x509.ExtKeyUsageClientAuth, "machine:desk", append(facts, "request", byAPI)...))
	}
	survey := func() (found []string) {
		s, err := checker.Survey(t.Context(), r)
		expect.ErrorIs(t, "Survey", err, nil)
		for _, c := range s.Endless {
			found = append(found, "endless "+c.Serial)
		}
		for _, c := range s.Orphaned {
			found = append(found, "orphaned "+c.Serial)
		}
		return found
	}

	// The lifetime of each is two hours and a second, as if it had been chosen.
	endless := renewed()
	byProfile := renewed()
	byProfile.NotAfter = byProfile.NotAfter.Add(-time.Second)
	renewable := renewed("requester-access", `{"kind": "machine"}`)
	renewed().Renewed = true
	expect.Equal(t, "the survey", survey(), []string{"endless " + endless.Serial})

	r.requester = nil
	endless.Revoked = &ca.Revocation{}
	byProfile.Cut = true
	expect.Equal(t, "the survey without the requester", survey(), []string{"orphaned " + renewable.Serial})
}
