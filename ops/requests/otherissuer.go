package requests

import (
	"fmt"
	"reflect"
	"slices"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
)

// This file warns of what a change does by sending requests to another issuer.

// escapedConstraints names the profiles whose orders would go to an issuer without the name constraints that bind them now, or, for
// a profile that is newly offered, bind the provisioner's usual one. Those may be all that limits its names.
func (a Policies) escapedConstraints(now *policy.Set, changes []policy.Change) (warnings []string) {
	after := applied(now, changes)
	for _, name := range provisionerNames(after) {
		old, next := a.provisioner(now, name), a.provisioner(after, name)
		if old == nil || next == nil {
			continue
		}
		for _, profile := range next.Offered() {
			earlier := old.Offered()[0]
			if slices.Contains(old.Offered(), profile) {
				earlier = profile
			}
			was, err := a.routeOf(now, earlier, old.Issuer)
			if err != nil {
				continue
			}
			if route, err := a.routeOf(after, profile, next.Issuer); err == nil && !keepsConstraints(route, was) {
				warnings = append(warnings, fmt.Sprintf("issuer %s lacks the name constraints of %s, so with profile %s "+
					"the clients of provisioner %s may get names that they are refused now", route.Issuer, was.Issuer, profile, name))
			}
		}
	}
	return warnings
}

func keepsConstraints(route, of ca.Route) bool {
	for _, wanted := range of.Constraints {
		if !slices.ContainsFunc(route.Constraints, func(c *certprofile.Constraints) bool { return reflect.DeepEqual(c, wanted) }) {
			return false
		}
	}
	return true
}

// defaultsToMLDSA warns of a default issuer whose certificates older clients cannot check.
func (a Policies) defaultsToMLDSA(now *policy.Set, changes []policy.Change) []string {
	if !isChanged(changes, ca.ServerPolicy, ca.ServerPolicy) {
		return nil
	}
	plain := &certprofile.Profile{}
	before, _ := a.routesUnder(now)(plain, "") // without an issuer, neither has ML-DSA
	after, _ := a.routesUnder(applied(now, changes))(plain, "")
	if before.MLDSA || !after.MLDSA {
		return nil
	}
	return []string{fmt.Sprintf("clients without ML-DSA cannot check the certificates of %s, which every profile without issuers "+
		"would get, those for signing keys too", after.Issuer)}
}
