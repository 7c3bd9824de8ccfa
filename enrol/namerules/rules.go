// Package namerules evaluates the names of a certificate by rules that officers wrote, which can depend on the requester.
package namerules

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// Rules are the names that a role or provisioner allows. The zero value allows none.
type Rules struct {
	texts []string
	any   bool // whatever the profile allows
	named []rule
}

// rule is a network, or a pattern for one kind of name or attribute. In a pattern, * is any text within a label or segment, ** is one
// or more of them, and {claim} is a value that the requester's issuer vouched for.
type rule struct {
	kind    string // a kind of name, or the type of an attribute of the subject
	network certprofile.NameRule
	parts   []string // literals and the signs above, in order

	literals []string // of the parts, the longest first
	// compiled is the expression that was last needed. It changes only if the rule has names in braces, and the requester changes.
	compiled *atomic.Pointer[regexp.Regexp]
}

var (
	signs = regexp.MustCompile(`\{[^{}]*\}|\*+|[^{}*]+|.`)
	// A value fills one label or segment, and so can never widen a rule. In a host it must already be in lower case, or two requesters
	// would get the same name.
	inHost    = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?$`)
	elsewhere = regexp.MustCompile(`^\w[\w.-]*$`)
	variable  = regexp.MustCompile(`^\{\w+\}$`)

	schemeStart = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*:`)
)

// Read reads rules like dns:*.{namespace}.svc.
func Read(texts []string) (all Rules, err error) {
	all.texts = texts
	if slices.Equal(texts, []string{"*"}) {
		return Rules{texts: texts, any: true}, nil
	}
	if len(texts) == 0 {
		return all, errors.New(`names is empty; list rules like dns:*.{namespace}.svc, or write ["*"] for whatever the profile allows`)
	}

	for _, text := range texts {
		r, err := readRule(text)
		if err != nil {
			return all, fmt.Errorf("names: %q: %w", refusal.Clip(text), err)
		}
		all.named = append(all.named, r)
	}

	return all, nil
}

func readRule(text string) (r rule, err error) {
	var pattern string
	r.kind, pattern, _ = strings.Cut(text, ":")
	switch san.Kind(r.kind) {
	case san.IP:
		if r.network, err = certprofile.ParseNameRule(text); err != nil {
			return r, errors.New("write a network, like ip:10.0.0.0/8")
		}
		return r, nil
	case san.URI:
		// Names are evaluated with their scheme in lower case, also where certificates spell it as in IntuneDeviceId://.
		scheme := schemeStart.FindString(pattern)
		pattern = strings.ToLower(scheme) + pattern[len(scheme):]
	case san.DNS, san.Email, san.UPN, san.SID:
	case "subject":
		r.kind, pattern, _ = strings.Cut(pattern, "=")
		if r.kind, err = dn.TypeNamed(r.kind); err != nil || pattern == "" {
			return r, errors.New("write an attribute and its value, like subject:CN=app-*")
		}
	default:
		return r, errors.New("a rule begins with dns:, ip:, email:, uri:, upn:, sid: or subject:, and * stands alone in the list")
	}
	r.parts = signs.FindAllString(pattern, -1)
	if err := r.checkSigns(); err != nil {
		return r, err
	}

	r.literals = slices.DeleteFunc(slices.Clone(r.parts), func(part string) bool { return strings.ContainsAny(part, "{*") })
	slices.SortFunc(r.literals, func(a, b string) int { return len(b) - len(a) })
	r.compiled = new(atomic.Pointer[regexp.Regexp])

	return r, r.checkSample()
}

func (r rule) isName() bool { return slices.Contains(san.Kinds, san.Kind(r.kind)) }

// inPath reports whether a part of a rule is in the path of a URI.
func (r rule) inPath(at int) bool {
	return r.kind == string(san.URI) && strings.Count(strings.Join(r.parts[:at], ""), "/") >= 3
}

// checkSigns refuses a rule in which a value has no fixed place: with {namespace}-* the namespace a would get the names of a-b.
func (r rule) checkSigns() error {
	values, others := 0, 0 // in the current label or segment
	for at, part := range r.parts {
		switch {
		case variable.MatchString(part):
			values++
		case part == "*":
			others++
		case part == "**":
			others++
			if !r.fitsAnyDepth(at) {
				return errors.New("** must be the first label of a host, the last segment of a path, or the whole value of an attribute")
			}
		case strings.ContainsAny(part, "{}*"):
			return errors.New("a rule's wildcards are *, ** and a name in braces, like {namespace}")
		case strings.ContainsAny(part, r.separators(at+1)):
			values, others = 0, 0
		}

		if values > 0 && values+others > 1 {
			return errors.New("a name in braces cannot share its label or segment with * or another one, as two requesters could match")
		}
	}

	return nil
}

// separators are what no value at that place contains.
func (r rule) separators(at int) string {
	if r.inPath(at) || !r.isName() {
		return "/:@ "
	}
	return "./:@"
}

func (r rule) fitsAnyDepth(at int) bool {
	before, after := strings.Join(r.parts[:at], ""), strings.Join(r.parts[at+1:], "")
	switch {
	case !r.isName():
		return before+after == ""
	case r.inPath(at):
		return strings.HasSuffix(before, "/") && after == ""
	}
	firstLabel := before == "" && r.kind == string(san.DNS) || strings.HasSuffix(before, "@") || strings.HasSuffix(before, "://")
	return firstLabel && strings.HasPrefix(after, ".")
}

// checkSample refuses a rule that no name in canonical form can match.
func (r rule) checkSample() error {
	if !r.isName() {
		return nil
	}

	var sample strings.Builder
	for _, part := range r.parts {
		if strings.ContainsAny(part, "{*") {
			part = "x"
		}
		if part == "x" && r.kind == string(san.SID) {
			part = "1"
		}
		sample.WriteString(part)
	}

	n, err := san.ParsePrivate(san.Kind(r.kind), sample.String())
	if err != nil {
		return fmt.Errorf("it matches no valid name: %s", refusal.As(err).Detail)
	}
	if n.Value != sample.String() {
		return fmt.Errorf("write it as certificates do, like %s", refusal.Clip(n.Value))
	}

	return nil
}

// matches reports whether a text fits the rule, for a requester with these values.
func (r rule) matches(text string, values map[string]string) bool {
	// Most rules are for other names, which this shows at a small part of the cost of an expression.
	for _, literal := range r.literals {
		if !strings.Contains(text, literal) {
			return false
		}
	}

	compiled := r.compile(values)
	return compiled != nil && compiled.MatchString(text)
}

// compile returns the rule as it applies to a requester with these values, or nil if it allows that requester nothing.
func (r rule) compile(values map[string]string) *regexp.Regexp {
	var expression strings.Builder
	expression.WriteString("^")
	for at, part := range r.parts {
		one, ok := r.expressionOf(at, values)
		if !ok {
			return nil
		}
		if one == "" {
			one = regexp.QuoteMeta(part)
		}
		expression.WriteString(one)
	}
	expression.WriteString("$")

	if last := r.compiled.Load(); last != nil && last.String() == expression.String() {
		return last
	}

	compiled, err := regexp.Compile(expression.String())
	if err != nil {
		return nil
	}
	r.compiled.Store(compiled)
	return compiled
}

// expressionOf returns the regular expression for a sign, or "" for a literal. In a path, nothing matches an escape or a dot segment,
// by which it could stand for another.
func (r rule) expressionOf(at int, values map[string]string) (expression string, ok bool) {
	const segment = `[\w~:@=+-][\w~:@=+.-]*`
	switch part := r.parts[at]; {
	case variable.MatchString(part):
		value, form := values[strings.Trim(part, "{}")], inHost
		if r.inPath(at) || !r.isName() && !strings.Contains(strings.Join(r.parts, ""), ".") && r.kind != dn.CN {
			form = elsewhere
		}
		return regexp.QuoteMeta(value), form.MatchString(value)
	case part == "**" && !r.isName():
		return `.+`, true
	case part == "**" && r.inPath(at):
		return segment + `(/` + segment + `)*`, true
	case part == "**":
		return `[\w*-]+(\.[\w-]+)*`, true
	case part != "*":
		return "", true
	case r.inPath(at):
		return segment, true
	case !r.isName():
		return `[^.*/:@,=]*`, true
	case r.kind == string(san.SID):
		return `\d*`, true
	case r.kind == string(san.UPN) && strings.Contains(strings.Join(r.parts[at:], ""), "@"):
		return `[^@]*`, true
	case r.kind == string(san.Email) && strings.Contains(strings.Join(r.parts[at:], ""), "@"):
		return `[\w.+'-]*`, true
	}

	return `[\w*-]*`, true
}

func (all Rules) allowName(n san.Name, values map[string]string) bool {
	return slices.ContainsFunc(all.named, func(r rule) bool {
		if n.Kind == san.IP {
			return r.network.Holds(n)
		}
		return r.kind == string(n.Kind) && r.matches(n.Value, values)
	})
}

// allowAttribute also allows a common name or mailbox that would be allowed as a name.
func (all Rules) allowAttribute(a dn.Attribute, values map[string]string) bool {
	if n, err := san.Typed(a.Value); err == nil && (a.Type == dn.CN || a.Type == dn.Email) && strings.EqualFold(n.Value, a.Value) {
		if all.allowName(n, values) {
			return true
		}
	}

	asHost := a.Value // clients may read dots into it
	if a.Type == dn.CN && strings.Count(san.AsHost(a.Value), ".") != strings.Count(a.Value, ".") {
		asHost = san.AsHost(a.Value)
	}

	return slices.ContainsFunc(all.named, func(r rule) bool {
		return r.kind == a.Type && r.matches(a.Value, values) && r.matches(asHost, values)
	})
}

// Refused returns the first name or attribute that no rule allows, as a rule would write it, or "".
func (all Rules) Refused(names []san.Name, subject dn.Name, values map[string]string) string {
	if all.any {
		return ""
	}

	for _, n := range names {
		if !all.allowName(n, values) {
			return n.String()
		}
	}

	for _, a := range subject {
		if !all.allowAttribute(a, values) {
			return "subject:" + a.Type + "=" + a.Value
		}
	}

	return ""
}

// For returns the rules as they apply to one requester, for users.
func (all Rules) For(values map[string]string) string {
	return signs.ReplaceAllStringFunc(strings.Join(all.texts, ", "), func(part string) string {
		if !variable.MatchString(part) {
			return part
		}

		value, there := values[strings.Trim(part, "{}")]
		if !there {
			return strings.TrimSuffix(part, "}") + ": you have none}"
		}
		if !inHost.MatchString(value) {
			return strings.TrimSuffix(part, "}") + ": " + refusal.Clip(value) + " is not one label in lower case}"
		}

		return value
	})
}

// Variables lists the names in braces that the rules use.
func (all Rules) Variables() (names []string) {
	for _, one := range all.named {
		for _, part := range one.parts {
			if variable.MatchString(part) {
				names = append(names, strings.Trim(part, "{}"))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// CheckProfile refuses a profile under which one of the rules has no effect.
func (all Rules) CheckProfile(p *certprofile.Profile) error {
	for i, one := range all.named {
		if one.isName() && !slices.Contains(p.Names.Kinds, san.Kind(one.kind)) || !one.isName() && !p.Takes(one.kind) && p.Template == "" {
			return fmt.Errorf("profile %s takes no %s from requests, so the rule %s has no effect", p.Name, one.kind, all.texts[i])
		}
	}
	return nil
}
