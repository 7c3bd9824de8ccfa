package feature_test

import (
	"cmp"
	"testing"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/test/kit/expect"
)

// The second step of a rotation closes the old CA, and makes its successor the default.
func TestAPolicyWithoutAnIssuerFollowsARotation(t *testing.T) {
	closing := policy.Change{Kind: ca.IssuerPolicy, Name: "issuing", Document: []byte(`{"closed":true}`)}
	handOver := policy.Change{Kind: ca.ServerPolicy, Name: ca.ServerPolicy, Document: []byte(`{"issuer":"issuing-2"}`)}

	check := func(issuer string, changes ...policy.Change) error {
		r := feature.NewReview(policy.NewSet(), changes...)
		r.Route = func(_ *certprofile.Profile, issuer string) (ca.Route, error) {
			return ca.Route{Issuer: cmp.Or(issuer, "issuing")}, nil
		}
		return r.CheckRoute(r.After, "tls-server", issuer, func(*certprofile.Profile) error { return nil })
	}

	if err := check("", closing, handOver); err != nil {
		t.Errorf("CheckRoute without an issuer = %v, want nil", err)
	}
	expect.Error(t, "CheckRoute with the old issuer", check("issuing", closing, handOver), "issuer issuing is closed")
	expect.Error(t, "CheckRoute if the default stays", check("", closing), "issuer issuing is closed")
}
