package fakeprograms

import (
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// Admit is [ca.Authority.Admit] for a list of profiles.
func Admit(profiles []*certprofile.Profile, r ca.Request) (*certprofile.Profile, error) {
	for _, p := range profiles {
		if p.Name != r.Profile || !p.MayAsk(r.Requester) {
			continue
		}
		if p.Approval {
			return nil, refusal.New(refusal.NeedsApproval, "profile", "officers must approve")
		}
		return p, nil
	}
	return nil, refusal.New(refusal.BadProfile, "profile", "there is no such profile for this requester")
}
