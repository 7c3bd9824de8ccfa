package acme

import (
	"chancery/feature"
)

// Feature declares enrolment by ACME.
func Feature() feature.Declaration {
	return feature.Declaration{
		Name:        feature.ACME,
		Profiles:    []string{"attested-device"},
		PolicyKinds: []feature.PolicyKind{policyKind()},
		Records:     records(),
	}
}

// Stored returns what the feature does with its rows.
func Stored() feature.Stored {
	return feature.Stored{
		Name:      feature.ACME,
		Replayers: replayers,
	}
}

// Running returns what the feature does in a server.
func (s *Server) Running() feature.Running {
	return feature.Running{
		Name:     feature.ACME,
		Routes:   []feature.Route{{Prefix: "/acme/", Handler: s.Handler()}},
		Loops:    []feature.Loop{s.Run},
		Policies: feature.Reviewer{Check: s.checkPolicies, Warn: s.warnOfPolicies},
		Health:   s.healthCheck(),
	}
}
