package health

import (
	"context"

	"chancery/admin/patterns"
	"chancery/admin/requesters"
	"chancery/feature/healthcheck"
	"chancery/internal/phrase"
)

// MatchesNobody reports that a stored policy contains a requester name or another pattern that can never match. See
// docs/operating/policies.md.
var MatchesNobody = &healthcheck.Kind{Name: "matches-nobody", Job: healthcheck.Access}

// PolicyMistake is the first pattern of a policy in force that matches nobody.
type PolicyMistake struct {
	Policy string // its kind and name
	requesters.Mistake
}

// PatternMistake is the same for the patterns that are not about requesters.
type PatternMistake struct {
	Policy string
	patterns.Mistake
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

		// A policy gets one finding at a time, because findings are told apart by their kind and subject.
		name := d.Kind + " " + d.Name
		if mistakes := kinds.RequesterMistakes(d.Kind, d.Name, d.JSON); len(mistakes) > 0 {
			s.PolicyMistakes = append(s.PolicyMistakes, PolicyMistake{Policy: name, Mistake: mistakes[0]})
		} else if mistakes := kinds.PatternMistakes(d.Kind, d.Name, d.JSON); len(mistakes) > 0 {
			s.PatternMistakes = append(s.PatternMistakes, PatternMistake{Policy: name, Mistake: mistakes[0]})
		}
	}
	return nil
}

func (e accessChecks) policyMistakes() {
	for _, m := range e.PolicyMistakes {
		e.add(healthcheck.Finding{
			Kind: MatchesNobody, Severity: healthcheck.Warning, Subject: m.Policy,
			Text: phrase.Of("In the policy %s, %q in %s matches nobody, so it has no effect",
				m.Policy, m.Pattern, m.Member),
			Remedy: phrase.Of("Write one of %s, then: %s", m.Hint, "chancery apply -f DIR"),
		})
	}

	for _, m := range e.PatternMistakes {
		e.add(healthcheck.Finding{
			Kind: MatchesNobody, Severity: healthcheck.Warning, Subject: m.Policy,
			Text:   phrase.Of("In the policy %s, %q in %s matches nothing: %s", m.Policy, m.Pattern, m.Member, phrase.Message(m.Why)),
			Remedy: phrase.Of("Correct the pattern, then: %s", "chancery apply -f DIR"),
		})
	}
}
