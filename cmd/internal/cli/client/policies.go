package client

import (
	"context"

	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/feature"
)

// PoliciesInForce returns the policies that apply now. The API lists the built-in ACME provisioner apart; here it is among the policies.
func (r *Remote) PoliciesInForce(ctx context.Context) ([]adminapi.Policy, error) {
	list, err := r.Get(ctx, adminapi.ListPolicies)
	if err != nil {
		return nil, err
	}
	return withDefaultProvisioner(list), nil
}

func withDefaultProvisioner(list adminapi.PolicyList) []adminapi.Policy {
	if list.DefaultProvisioner == nil {
		return list.Policies
	}

	return append(list.Policies, adminapi.Policy{
		Kind:     feature.ProvisionerPolicy,
		Name:     feature.DefaultProvisioner,
		State:    policy.Active,
		Document: list.DefaultProvisioner,
	})
}
