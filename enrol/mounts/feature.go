package mounts

import (
	"chancery/ca"
	"chancery/feature"
	"chancery/feature/connect"
)

// Feature declares Vault's API: the logins of programs, and the PKI mounts.
func Feature() feature.Declaration {
	return feature.Declaration{
		Name:        feature.Vault,
		Profiles:    []string{DefaultProfile, ca.BriefCAProfile},
		PolicyKinds: policyKinds(),
		Allowances:  allowances,
		Templates:   []connect.Template{template()},
	}
}

// Running returns the feature's behaviour in a running server.
func (s *Service) Running(api API) feature.Running {
	return feature.Running{
		Name:     feature.Vault,
		Policies: feature.Reviewer{Check: s.checkPolicies, Warn: warnOfPolicies},
		Connect:  connect.Handler{Plan: planConnection},
		Health:   s.healthCheck(api),
	}
}
