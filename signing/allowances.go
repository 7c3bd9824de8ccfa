package signing

import (
	"time"

	"chancery/admin/ceiling"
	"chancery/audit"
	"chancery/feature"
	"chancery/internal/period"
)

// stampDistance covers the time that a timestamp waits for its batch.
const stampDistance = period.Duration(time.Minute)

// allowances derives the signing limit of each key that signs. A key whose policy cannot be read gets none.
func allowances(s feature.Stock) ceiling.Needs {
	needs := ceiling.Needs{}
	for key, versions := range s.KeysFor(audit.PurposeCode, audit.PurposeDocument, audit.PurposeOpenPGP, audit.PurposeDigest) {
		p, err := policyOfKey(s, key)
		if err != nil {
			continue
		}

		needs[PolicyKind+" "+key] = []ceiling.Allowance{{
			Keys:      versions,
			PerHour:   ceiling.RateAbove(p.PerHour, ceiling.UsualRate),
			Use:       ceiling.Signatures,
			Approval:  p.Approval,
			Approvers: p.Approvers,
			Checked:   p.Approval && p.Checked,
		}}
	}

	// No quota holds for timestamps, so per_hour can only raise their rate.
	for key, versions := range s.KeysFor(audit.PurposeTimestamp) {
		rate := uint64(ceiling.BulkRate)
		if p, err := policyOfKey(s, key); err == nil {
			rate = max(rate, ceiling.RateAbove(p.PerHour, rate))
		}
		needs[PolicyKind+" "+key] = []ceiling.Allowance{
			{Keys: versions, PerHour: rate, Timestamps: &ceiling.Timestamps{Distance: stampDistance}},
		}
	}
	return needs
}

func policyOfKey(s feature.Stock, key string) (*Policy, error) {
	d, has := s.Policies.Find(PolicyKind, key)
	if !has {
		return &Policy{}, nil
	}
	return ReadPolicy(d.JSON)
}
