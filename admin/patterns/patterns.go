// Package patterns matches values against the patterns of policies, and finds patterns that can match nothing.
//
// In every policy, a final "*" stands for any ending. Elsewhere it stands for any text only if the policy says "glob: true", as a
// role of Vault must say bound_claims_type=glob. Earlier releases took such a star for a letter, and an upgrade must not let in
// callers whom officers have seen refused. Package requesters has the patterns that name callers.
package patterns

import (
	"slices"
	"strings"

	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Syntax is what a star means in a list of patterns.
type Syntax int

// The syntaxes.
const (
	Exact     Syntax = iota // the star is a literal character
	FinalStar               // at the end it stands for any ending
	Glob                    // the star matches any text, even empty, at any position
)

// OrGlob returns the syntax of a list whose policy has the member glob.
func (s Syntax) OrGlob(glob bool) Syntax {
	if glob {
		return Glob
	}
	return s
}

// Match reports whether a value fits a pattern.
func (s Syntax) Match(pattern, value string) bool {
	if s == Glob {
		return matchGlob(pattern, value)
	}
	if beginning, open := strings.CutSuffix(pattern, "*"); open && s == FinalStar {
		return strings.HasPrefix(value, beginning)
	}
	return value == pattern
}

// MatchAny reports whether a value fits one of the patterns.
func (s Syntax) MatchAny(patterns []string, value string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return s.Match(pattern, value) })
}

// matchGlob takes each literal between two stars at its first occurrence, which leaves the most for the others. So it never
// backtracks, whatever value a caller sends.
func matchGlob(pattern, value string) bool {
	literals := strings.Split(pattern, "*")
	if len(literals) == 1 {
		return value == pattern
	}

	last := len(literals) - 1
	rest, found := strings.CutPrefix(value, literals[0])
	if !found {
		return false
	}

	for _, literal := range literals[1:last] {
		if _, rest, found = strings.Cut(rest, literal); !found {
			return false
		}
	}

	return strings.HasSuffix(rest, literals[last])
}

// MatchHost applies a rule of RFC 5280 §4.2.1.10 to the host of a mailbox or URI. A rule with a leading dot matches the hosts below
// it, and any other rule only that very host.
func MatchHost(rule, host string) bool {
	if strings.HasPrefix(rule, ".") {
		return strings.HasSuffix(host, rule)
	}
	return host == rule
}

// Mistake is a pattern that nothing can match. It is refused before the vote, but not when a policy is read, because a pattern that an
// earlier release accepted must stay in force.
type Mistake struct {
	Member  string // where it is in the document, such as "roles.web.claims.sub"
	Pattern string
	Why     string // with what to write instead
}

func (m Mistake) Error() string { return m.Phrase().String() }

// Phrase returns the text of the error.
func (m Mistake) Phrase() phrase.Phrase {
	return phrase.Of("%s: %q matches nothing: %s", m.Member, refusal.Clip(m.Pattern), phrase.Message(m.Why))
}

// NeedsGlob is the [Mistake.Why] of a star in a policy that lacks the member glob.
const NeedsGlob = "this * is taken as a letter; add glob: true, and each * stands for any text"

// LiteralStars returns the patterns with a star that the syntax takes as a letter, which its author hardly meant.
func (s Syntax) LiteralStars(member string, patterns []string, why string) (mistakes []Mistake) {
	if s == Glob {
		return nil
	}

	for _, pattern := range patterns {
		literal := pattern
		if s == FinalStar {
			literal = strings.TrimSuffix(pattern, "*")
		}
		if strings.Contains(literal, "*") {
			mistakes = append(mistakes, Mistake{Member: member, Pattern: pattern, Why: why})
		}
	}
	return mistakes
}

// CanBegin reports whether some value that begins with a prefix could match a pattern. It reads the pattern up to its first star.
func CanBegin(pattern, prefix string) bool {
	beginning, _, open := strings.Cut(pattern, "*")
	return strings.HasPrefix(beginning, prefix) || open && strings.HasPrefix(prefix, beginning)
}
