package client

import (
	"context"

	"chancery/admin/policy"
	"chancery/api"
	"chancery/feature"
)

// PoliciesInForce returns the policies that apply now. The API lists the built-in ACME provisioner apart; here it is one of them.
func (r *Remote) PoliciesInForce(ctx context.Context) ([]api.Policy, error) {
	var list api.PolicyList
	if err := r.Get(ctx, "/api/v1/policies", &list); err != nil {
		return nil, err
	}
	return withDefaultProvisioner(list), nil
}

func withDefaultProvisioner(list api.PolicyList) []api.Policy {
	if list.DefaultProvisioner == nil {
		return list.Policies
	}

	return append(list.Policies, api.Policy{
		Kind:     feature.ProvisionerPolicy,
		Name:     feature.DefaultProvisioner,
		State:    policy.Active,
		Document: list.DefaultProvisioner,
	})
}
