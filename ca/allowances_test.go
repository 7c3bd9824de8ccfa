package ca_test

import (
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/test/kit/expect"
)

func TestAllowanceOfAnIssuerFollowsItsReadableSettings(t *testing.T) {
	for settings, want := range map[string]time.Duration{
		`{"crl": {"validity": "2d"}}`: 2 * aDay,
		`{"crl": {"validity": "1s"}}`: ca.IssuingCRLValidity,
	} {
		set := policy.NewSet(document(ca.IssuerPolicy, "issuing", settings))
		allowance := ca.IssuerFacts{Name: "issuing", Key: "issuing"}.Allowance(set)
		expect.Equal(t, "the validity of CRLs with "+settings, allowance.CA.CRLValidity.Std(), want)
	}
}

func TestAllowanceOfAnIssuerRefersToTheNameLimitsOnlyIfThereAreAny(t *testing.T) {
	for limits, want := range map[string]bool{`{}`: false, `{"permit": ["dns:lab.internal"]}`: true} {
		set := policy.NewSet(document(ca.ServerPolicy, ca.NamesDocument, limits))
		expect.Equal(t, "UsesNameList with "+limits, ca.IssuerFacts{Name: "issuing"}.Allowance(set).CA.UsesNameList, want)
	}
}

func TestStandingApprovalCoversTheIssuersThatSignInItsIssuersPlace(t *testing.T) {
	set := policy.NewSet(
		document(ca.IssuerPolicy, "retired", `{"successor": "first"}`),
		document(ca.IssuerPolicy, "first", `{"successor": "second", "overlap": "1d"}`),
		document(ca.IssuerPolicy, "second", `{"successor": "third"}`),
		document(ca.IssuerPolicy, "third", `{"successor": "fourth"}`),
	)
	approval := ca.StandingApproval{Issuer: "third", Permit: []string{"dns:lab.internal"}}

	allowance, exists := approval.Allowance(set, certprofile.Duration(time.Hour))
	if !exists {
		t.Fatal("the approval has no allowance")
	}
	expect.Equal(t, "the issuers", allowance.Certificates.Issuers, []string{"third", "fourth", "second", "first"})
	expect.Equal(t, "the lifetime", allowance.Certificates.Lifetime.Std(), time.Hour)
}

func TestStandingApprovalWithInvalidConstraintsAllowsNothing(t *testing.T) {
	for _, permit := range [][]string{nil, {"lab.internal"}, {"upn:lab.internal"}} {
		_, exists := ca.StandingApproval{Issuer: "root", Permit: permit}.Allowance(policy.NewSet(), certprofile.Duration(time.Hour))
		if exists {
			t.Errorf("an approval that permits %q has an allowance", permit)
		}
	}
}
