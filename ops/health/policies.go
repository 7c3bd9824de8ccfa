package health

import (
	"context"

	"chancery/admin/requesters"
	"chancery/feature/checkup"
)

// MatchesNobody is about a pattern of requesters that an earlier release let into a policy.
var MatchesNobody = &checkup.Kind{Name: "matches-nobody", Job: checkup.Access}

// PolicyMistake is the first pattern of a policy in force that matches nobody.
type PolicyMistake struct {
	Policy string // its kind and name
	requesters.Mistake
}

func (p *Parts) readPolicyMistakes(ctx context.Context, s *Stored) error {
	set, err := p.Policies.InForce(ctx)
	if err != nil {
		return err
	}

	kinds := p.Features.PolicyKinds
	for _, d := range set.All() {
		if kind, _ := kinds.Find(d.Kind); !p.Features.On.Has(kind.Feature) {
			continue
		}
		if mistakes := kinds.RequesterMistakes(d.Kind, d.Name, d.JSON); len(mistakes) > 0 {
			s.PolicyMistakes = append(s.PolicyMistakes, PolicyMistake{Policy: d.Kind + " " + d.Name, Mistake: mistakes[0]})
		}
	}
	return nil
}

func policyMistakes(j *judge) {
	for _, m := range j.PolicyMistakes {
		j.add(checkup.Finding{
			Kind: MatchesNobody, Severity: checkup.Warning, Subject: m.Policy,
			Text: checkup.Say("In the policy %s, %q in %s matches nobody, so it neither admits nor confines anyone",
				m.Policy, m.Pattern, m.Member),
			Cure: checkup.Say("Write one of %s, then: %s", m.Hint, "chancery apply -f DIR"),
		})
	}
}
