package kms

import (
	"chancery/feature"
)

// Feature declares encryption.
func Feature() feature.Declaration {
	return feature.Declaration{
		Name:        feature.Encryption,
		PolicyKinds: policyKinds(),
	}
}

// Running returns what the feature does in a server.
func (s *Service) Running() feature.Running {
	return feature.Running{
		Name:     feature.Encryption,
		Policies: feature.Reviewer{Check: s.checkPolicies, Warn: s.warnOfPolicies},
		Health:   s.healthCheck(),
	}
}
