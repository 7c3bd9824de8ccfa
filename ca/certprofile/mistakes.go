package certprofile

import (
	"slices"
	"strings"

	"chancery/admin/patterns"
	"chancery/ca/san"
)

// Mistakes returns the rules of a profile that no name is meant to match.
func (p *Profile) Mistakes() []patterns.Mistake {
	return slices.Concat(p.Names.MistakesIn("names"), p.Constraints.MistakesIn("name_constraints"))
}

// MistakesIn returns the rules that are written like the rules of a mount, with a star. A mailbox and a URI may contain a star, so such a
// rule can be read, and in deny it denies nothing. member is where the rules are in their document. c may be nil.
func (c *Constraints) MistakesIn(member string) []patterns.Mistake {
	if c == nil {
		return nil
	}
	return slices.Concat(starredRules(member+".permit", c.Permit), starredRules(member+".deny", c.Deny))
}

func starredRules(member string, rules []NameRule) (mistakes []patterns.Mistake) {
	const why = "this * is taken as a letter; write a domain like email:example.org, or the beginning of a URI"
	for _, rule := range rules {
		if rule.Kind != san.Device && strings.Contains(rule.Value, "*") {
			mistakes = append(mistakes, patterns.Mistake{Member: member, Pattern: rule.String(), Why: why})
		}
	}
	return mistakes
}
