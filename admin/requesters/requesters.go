// Package requesters checks the patterns by which policies name their callers.
//
// A pattern is a requester as the audit log names it, or the beginning of one followed by "*". A pattern that no caller can match is always
// a mistake. In a list of who may ask, it locks a program out. In a list of who is confined, it confines nobody.
//
// Each kind of policy only declares its lists, and which callers can reach them. Reading a policy does not check them, because a policy
// that an earlier release accepted must stay in force.
package requesters

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Kind is a kind of caller.
type Kind struct {
	hint    string                // how users write the requester
	form    func() *regexp.Regexp // of a whole requester
	samples []string              // requesters whose endings can complete every beginning of one; none: it takes no "*"
}

func kind(hint, form string, samples ...string) Kind {
	// Compiling Unicode classes is slow, and most commands need none of these.
	compile := func() *regexp.Regexp { return regexp.MustCompile(`^(?:` + form + `)$`) }
	return Kind{hint: hint, form: sync.OnceValue(compile), samples: samples}
}

// The parts of requesters. Names are the names that packages admin, policy and workload accept.
const (
	text        = `[^\pZ\pC](?:\PC*[^\pZ\pC])?`       // chosen by others: no spaces at its ends, and nothing invisible
	officerName = `[^\pZ\pC/](?:[^\pC/]*[^\pZ\pC/])?` // likewise, without a slash
	accountName = `[a-z0-9][a-z0-9._-]{0,62}`
	policyName  = `[A-Za-z0-9][\w.-]{0,63}`
	roleName    = `\w[\w.-]{0,63}`
)

// The kinds of callers.
var (
	Officer      = kind("officer:NAME", `officer:`+officerName, "officer:a")
	SingleSignOn = kind("oidc:SUBJECT", `oidc:`+text, "oidc:a")
	Login        = kind("login:LOGIN/ROLE/*", `login:`+policyName+`/`+roleName+`/`+text, "login:a/a/a")
	ACMEAccount  = kind("acme:*", `acme:[\w-]{16,}`, "acme:"+strings.Repeat("a", 16))
	Renewal      = kind("renewal:*", `renewal:[0-9a-f]+`, "renewal:a")
	Server       = kind("server:*", `server:`+text, "server:a")
	EST          = device("est")
	SCEP         = device("scep")

	// ServiceAccount ends with the name of its creator.
	ServiceAccount = kind("machine:NAME/*", `machine:`+accountName+`/(?:admin-token|officer:`+officerName+`)`,
		"machine:a/admin-token", "machine:a/officer:a")

	// AdminToken is named APIAdminToken in the entries of certificates and signatures, and by chancery whoami.
	AdminToken    = kind("admin-token", `admin-token`, "admin-token")
	APIAdminToken = kind("api:admin-token", `api:admin-token`, "api:admin-token")

	// Group stands for the members of a group at the OpenID provider.
	Group = kind("group:GROUP", `group:`+text)
	// Nobody closes a list on purpose.
	Nobody = kind("nobody", `nobody`)
)

// device returns the kind of the devices that enrol by a protocol.
func device(protocol string) Kind {
	ways := []string{"invitation", "renewal", "manufacturer", "intune", "account"}

	var samples []string
	for _, way := range ways {
		samples = append(samples, protocol+":a/"+way)
	}

	return kind(protocol+":NAME/*", protocol+`:`+policyName+`/(?:`+strings.Join(ways, "|")+`)`, samples...)
}

// Exactly returns the kind for a list that matches it only if it is written out.
func (k Kind) Exactly() Kind {
	k.samples = nil
	return k
}

// fits reports whether a caller of this kind can match a pattern.
func (k Kind) fits(pattern string) bool {
	beginning, open := strings.CutSuffix(pattern, "*")
	if strings.Contains(beginning, "*") {
		return false
	}
	if !open {
		return k.form().MatchString(pattern)
	}

	// A beginning is possible if some ending of a sample completes it to a well-formed requester.
	for _, sample := range k.samples {
		for i := range len(sample) + 1 {
			if k.form().MatchString(beginning + sample[i:]) {
				return true
			}
		}
	}
	return false
}

// List is one list of patterns in a policy.
type List struct {
	Member   string // where it is in the document, such as "roles.web.requesters"
	Patterns []string
	Callers  []Kind // the kinds of callers that are ever compared with the list
}

// Mistake is a pattern that matches nobody.
type Mistake struct {
	Member, Pattern string
	Hint            string // what can be written there
}

func (m Mistake) Error() string { return m.Phrase().String() }

// Phrase returns the text of the error.
func (m Mistake) Phrase() phrase.Phrase {
	return phrase.Of("%s: %q matches nobody; write one of %s; a * can only come at the end", m.Member, refusal.Clip(m.Pattern), m.Hint)
}

// Mistakes returns the patterns of some lists that no caller can match.
func Mistakes(lists ...List) (mistakes []Mistake) {
	for _, l := range lists {
		for _, pattern := range l.Patterns {
			if !slices.ContainsFunc(l.Callers, func(k Kind) bool { return k.fits(pattern) }) {
				mistakes = append(mistakes, Mistake{Member: l.Member, Pattern: pattern, Hint: l.hint()})
			}
		}
	}
	return mistakes
}

func (l List) hint() string {
	var hints []string
	for _, k := range l.Callers {
		hints = append(hints, k.hint)
	}
	return strings.Join(hints, ", ")
}
