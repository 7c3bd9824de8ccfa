package kms

import (
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/feature"
)

// allowances derives the signing limit of each key that encrypts or decrypts. Its tenant keys are derived from it, and have no limits of
// their own.
func allowances(s feature.Stock) signlimit.Needs {
	needs := signlimit.Needs{}
	for key, versions := range s.KeysFor(audit.PurposeEncryption, audit.PurposeDecrypt) {
		var p Policy
		if d, has := s.Policies.Find(PolicyKind, key); has {
			var err error
			if p, err = ReadPolicy(d.JSON); err != nil {
				continue
			}
		}

		needs["encryption "+key] = []signlimit.Allowance{
			{Keys: versions, PerHour: signlimit.RateAbove(p.PerHour, signlimit.BulkRate), Use: signlimit.Encryption},
		}
	}
	return needs
}
