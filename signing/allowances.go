package signing

import (
	"time"

	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/feature"
	"chancery/internal/period"
)

// stampDistance covers the time that a timestamp waits for its batch.
const stampDistance = period.Duration(time.Minute)

// allowances derives the signing limit of each key that signs. A key whose policy cannot be read gets none.
func allowances(s feature.Stock) signlimit.Needs {
	needs := signlimit.Needs{}
	for key, versions := range s.KeysFor(audit.PurposeCode, audit.PurposeDocument, audit.PurposeOpenPGP, audit.PurposeDigest) {
		p, err := policyOfKey(s, key)
		if err != nil {
			continue
		}

		needs[PolicyKind+" "+key] = []signlimit.Allowance{{
			Keys:      versions,
			PerHour:   signlimit.RateAbove(p.PerHour, signlimit.UsualRate),
			Use:       signlimit.Signatures,
			Approval:  p.Approval,
			Approvers: p.Approvers,
			Checked:   p.Approval && p.IsChecked(),
		}}
	}

	// No quota holds for timestamps, so per_hour can only raise their rate.
	for key, versions := range s.KeysFor(audit.PurposeTimestamp) {
		rate := uint64(signlimit.BulkRate)
		if p, err := policyOfKey(s, key); err == nil {
			rate = max(rate, signlimit.RateAbove(p.PerHour, rate))
		}
		needs[PolicyKind+" "+key] = []signlimit.Allowance{
			{Keys: versions, PerHour: rate, Timestamps: &signlimit.Timestamps{Distance: stampDistance}},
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
