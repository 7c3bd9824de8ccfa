package mounts

import (
	"chancery/admin/signlimit"
	"chancery/feature"
)

// allowances derives the signing limit of each mount that signs short-lived CAs. Roles need none, because they only narrow their profiles.
func allowances(s feature.Stock) signlimit.Needs {
	needs := signlimit.Needs{}
	for _, m := range MountsOf(s.Policies, s.Dev) {
		if m.Intermediate == nil {
			continue
		}
		if a, ok := m.Intermediate.Approval().Allowance(s.Policies, m.Intermediate.MaxTTL); ok {
			needs[PolicyKind+" "+m.Name] = []signlimit.Allowance{a}
		}
	}
	return needs
}
