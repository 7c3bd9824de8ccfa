package devices

import (
	"fmt"
	"testing"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/test/kit/expect"
)

func TestProvisionerThatTheNameListStopsCanBeChanged(t *testing.T) {
	provisioner := func(names string) policy.Change {
		const form = `{"protocols": ["est"], "profile": "tls-server", "names": [%q]}`
		return policy.Change{Kind: PolicyKind, Name: "net", Document: fmt.Appendf(nil, form, names)}
	}
	check := func(inForce ...policy.Change) error {
		r := feature.NewReview(policy.NewSet().With(inForce...), provisioner("dns:*.net.test"))
		r.Route = func(*certprofile.Profile, string) (ca.Route, error) { return ca.Route{}, nil }
		r.Key = func(string) (hsmstore.KeyInfo, bool) { return hsmstore.KeyInfo{}, false }
		return checkPolicies(t.Context(), r)
	}
	onlyMail := policy.Change{Kind: ca.ServerPolicy, Name: ca.NamesDocument, Document: []byte(`{"permit": ["email:lab.test"]}`)}

	expect.ErrorIs(t, "a new provisioner", check(onlyMail), ca.ErrNoNameLeft)
	expect.ErrorIs(t, "a provisioner that is stopped already", check(onlyMail, provisioner("dns:**.net.test")), nil)
}
