package kms

import (
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/kms/tenant"
)

// Feature declares encryption.
func Feature() feature.Declaration {
	return feature.Declaration{
		Name:        feature.Encryption,
		PolicyKinds: policyKinds(),
		Purposes:    purposes(),
		Allowances:  allowances,
		Templates:   templates(),
		Records:     records(),
		Manifest:    manifestMember(),
	}
}

// Stored returns the feature's operations on its database rows.
func Stored(rows tenant.Reader) feature.Stored {
	s := storedTenants{rows}
	return feature.Stored{
		Name:      feature.Encryption,
		Replayers: s.replayers,
		Backup:    s.backup,
		Export:    []feature.ExportFile{{Name: "tenant-keys.jsonl", Write: s.export}},
	}
}

// Running returns the feature's behaviour in a running server.
func (s *Service) Running() feature.Running {
	return feature.Running{
		Name:     feature.Encryption,
		Policies: feature.Reviewer{Check: s.checkPolicies, Warn: s.warnOfPolicies},
		Health:   s.healthCheck(),
		Connect:  connect.Handler{Plan: s.planConnection},
	}
}
