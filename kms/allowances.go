package kms

import (
	"chancery/admin/ceiling"
	"chancery/audit"
	"chancery/feature"
)

// allowances derives the signing limit of each key that encrypts or decrypts. Its tenant keys are derived from it, and have no limits of
// their own.
func allowances(s feature.Stock) ceiling.Needs {
	needs := ceiling.Needs{}
	for key, versions := range s.KeysFor(audit.PurposeSealing, audit.PurposeDecrypt) {
		var p Policy
		if d, has := s.Policies.Find(PolicyKind, key); has {
			var err error
			if p, err = ReadPolicy(d.JSON); err != nil {
				continue
			}
		}

		needs["encryption "+key] = []ceiling.Allowance{
			{Keys: versions, PerHour: ceiling.RateAbove(p.PerHour, ceiling.BulkRate), Use: ceiling.Encryption},
		}
	}
	return needs
}
