package certprofile

import (
	"slices"
	"strings"

	"chancery/admin/patterns"
	"chancery/ca/san"
	"chancery/internal/phrase"
)

// within reports whether every name of a rule is in outer too. Both are rules that a certificate can have, and two such rules are
// either nested or disjoint.
func (r NameRule) within(outer NameRule) bool {
	switch {
	case r.Kind != outer.Kind:
		return false
	case r.Kind == san.IP:
		return outer.net.Bits() <= r.net.Bits() && outer.net.Contains(r.net.Addr())
	case r.Kind == san.DNS:
		return inDomain(r.Value, outer.Value)
	case outer.Value == "", r.Value == outer.Value:
		return true
	}
	return patterns.MatchHost(outer.Value, r.Value[strings.LastIndexByte(r.Value, '@')+1:])
}

func (r NameRule) withinAny(rules []NameRule) bool { return slices.ContainsFunc(rules, r.within) }

// RefusesAll returns the rule by which the constraints of a certificate refuse every name of r, if there is one.
func (c *Constraints) RefusesAll(r NameRule) phrase.Phrase {
	if c == nil {
		return phrase.Phrase{}
	}
	if at := slices.IndexFunc(c.Deny, r.within); at >= 0 {
		return phrase.Of("the rule deny %s", c.Deny[at].String())
	}

	permit := slices.DeleteFunc(slices.Clone(c.Permit), func(p NameRule) bool { return p.Kind != r.Kind })
	if len(permit) > 0 && !slices.ContainsFunc(permit, func(p NameRule) bool { return r.within(p) || p.within(r) }) {
		return phrase.Of("no rule permits it; permitted: %s", listRules(permit))
	}

	return phrase.Phrase{}
}

// Limits are what officers allow a CA whose key is elsewhere.
type Limits struct {
	PathLen      int
	Permit, Deny []string
}

// Widening is what a CA's next certificate allows beyond the previous certificate.
type Widening struct {
	Levels  bool     // more levels of CAs below it
	AnyName bool     // the certificate no longer has permitted names
	Names   []string // rules that are newly permitted, or no longer denied
}

// Beyond returns what the limits allow that earlier limits did not. Rules that cannot be read count as absent: they are refused elsewhere.
func (l Limits) Beyond(was Limits) Widening {
	permit := readRules(l.Permit)
	deny := readRules(l.Deny)
	permitted := readRules(was.Permit)
	w := Widening{Levels: l.PathLen > was.PathLen, AnyName: len(permitted) > 0 && len(permit) == 0}
	for _, r := range permit {
		if len(permitted) > 0 && !r.withinAny(permitted) {
			w.Names = append(w.Names, r.String())
		}
	}

	// What was denied is newly allowed unless the new limits refuse all of it, by either of their lists.
	now := Constraints{Permit: permit, Deny: deny}
	for _, r := range readRules(was.Deny) {
		if now.RefusesAll(r).IsZero() {
			w.Names = append(w.Names, r.String())
		}
	}

	return w
}

func readRules(texts []string) (rules []NameRule) {
	for _, text := range texts {
		if r, err := ParseNameRule(text); err == nil {
			rules = append(rules, r)
		}
	}
	return rules
}

// includes is [NameRule.within] in reverse, also for the rules that only profiles can have.
func (r NameRule) includes(inner NameRule) bool {
	if inner.within(r) {
		return true
	}
	return r.Kind != san.IP && r.Holds(san.Name{Kind: inner.Kind, Value: inner.Value})
}

// CanIssueWithin reports whether the profile has a certificate whose names all match one of the rules.
func (p *Profile) CanIssueWithin(rules []NameRule) bool {
	isUsable := func(r NameRule) bool {
		intersects := func(own NameRule) bool { return own.includes(r) || r.includes(own) }
		permitted := len(p.Names.Permit) == 0 || slices.ContainsFunc(p.Names.Permit, intersects)
		return p.allowsKind(r.Kind) && permitted && !r.withinAny(p.Names.Deny)
	}
	return p.Names.minimum() == 0 || slices.ContainsFunc(rules, isUsable)
}
