package sshca

import (
	"slices"

	"chancery/feature"
	"chancery/feature/connect"
	"chancery/hsmstore"
)

// Feature declares SSH certificates.
func Feature() feature.Declaration {
	return feature.Declaration{
		Name:        feature.SSH,
		PolicyKinds: []feature.PolicyKind{policyKind()},
		Purposes:    purposes(),
		Allowances:  allowances,
		Templates:   []connect.Template{template()},
		Records:     records(),
		Manifest:    manifestMember(),
		Endings:     endings(),
	}
}

// Stored returns the feature's operations on its database rows.
func Stored(certificates Storage, revocations *Revocations) feature.Stored {
	s := stored{certificates, revocations}
	return feature.Stored{
		Name:       feature.SSH,
		Replayers:  replayers,
		Backup:     s.backup,
		Export:     s.export(),
		ExportNote: exportNote,
	}
}

// Running returns the feature's behaviour in a running server.
func (s *Service) Running() feature.Running {
	return feature.Running{
		Name:     feature.SSH,
		Policies: feature.Reviewer{Check: s.checkPolicies, Warn: warnOfPolicies},
		Health:   s.healthCheck(),
		Connect:  connect.Handler{Plan: s.planConnection, Arrival: s.arrival},
		Tracer:   s.tracer(),
	}
}

// AnyKey reports whether one of the keys, in any state, belongs to an SSH CA.
func AnyKey(keys []hsmstore.KeyInfo) bool {
	return slices.ContainsFunc(keys, func(k hsmstore.KeyInfo) bool { return k.Purpose == User.Purpose() || k.Purpose == Host.Purpose() })
}
