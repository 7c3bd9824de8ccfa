// Package fakeprograms has logins, a mount, devices and refusals for the tests of the API and the console.
package fakeprograms

import (
	"context"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/enrol/mounts"
	"chancery/internal/refusal"
)

// Programs answers from fixed policies.
type Programs struct{}

var policies = policy.NewSet(
	policy.Document{Kind: workload.PolicyKind, Name: "k8s", Leaf: 1, JSON: []byte(`{"method": "kubernetes",
		"issuer": "https://cluster.example", "roles": {"web": {"namespaces": ["shop"], "service_accounts": ["*"]}}}`)},
	policy.Document{Kind: mounts.PolicyKind, Name: "pki", Leaf: 2, JSON: []byte(`{"issuer": "issuing",
		"roles": {"web": {"requesters": ["login:k8s/web/*"], "names": ["dns:*.{namespace}.svc"], "generate_key": "P-256"}},
		"intermediate": {"requesters": ["machine:spire/*"], "permit": ["uri:example.org"]}}`)},
)

// Logins lists a login of Kubernetes, and those that are built in.
func (Programs) Logins(context.Context) ([]*workload.Login, error) {
	return workload.LoginsOf(policies), nil
}

// Mounts lists a PKI mount.
func (Programs) Mounts(context.Context) ([]*mounts.Mount, error) {
	return mounts.MountsOf(policies, false), nil
}

// Refusals lists one of a login, one of a device, and one of SSH.
func (Programs) Refusals(context.Context) ([]workload.Refusal, error) {
	return []workload.Refusal{{
		ID: "a5ff3ebc-793d-4e93-aa3d-58f3b4c9509f", At: time.Now().UTC().Truncate(time.Second), Path: "auth/k8s/login",
		Requester: "login:k8s/web/blog/api", Address: "192.0.2.7", Told: "namespace blog is not authorized for role web",
		Cause: `the role is for the namespaces ["shop"]`,
	}, {
		ID: "0c1d5e52-41b7-4f0e-9a55-6d2f8a7b3c19", At: time.Now().UTC().Truncate(time.Second), Path: "/scep/network", Address: "192.0.2.8",
		Told: "invitation 00112233445566ab is used; run chancery enrol invite again",
	}, {
		ID: "7be1c2a4-0d3f-4c55-8e1b-2f6a9d4c7e30", At: time.Now().UTC().Truncate(time.Second), Path: "/api/v1/ssh/sign",
		Requester: "officer:dan", Address: "192.0.2.9", Told: "role default gives certificates for at most 8h",
	}}, nil
}

// RevokeScope accepts only the login k8s.
func (Programs) RevokeScope(_ context.Context, _ admin.Principal, scope, _ string) error {
	if scope != "login:k8s" {
		return refusal.New(refusal.BadProposal, "scope", "name a login")
	}
	return nil
}
