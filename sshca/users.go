package sshca

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"chancery/admin/patterns"
	"chancery/internal/plaintext"
)

// sshd compares a user's principal with the name of an account byte by byte (OpenSSH, sshkey_cert_check_authority). Windows and
// winbind name the accounts of a domain like corp\jane doe.
const (
	maxUserName = 128 // bytes

	userWord = `[\pL\pN_][\pL\pM\pN_.@$+:=#'/-]*`
	userPart = userWord + `(?: [\pL\pM\pN_.@$+:=#'/-]+)*`
)

var (
	// userName is narrower than what OpenSSH takes: nothing in it separates or matches, and it cannot pass for an option.
	userName = regexp.MustCompile(`^(?:` + userPart + `\\)?` + userPart + `$`)
	// separator ends a domain. winbind can be set to write it as a slash.
	separator = regexp.MustCompile(`[\\/]`)
	// A value has none of the signs that could make it look like another domain's or group's principal.
	userValue = regexp.MustCompile(`^[\pL\pN_][\pL\pM\pN_.'-]*$`)
)

// isUserName also refuses what would look like another name in a list or a log.
func isUserName(name string) bool {
	hasOneSpelling := norm.NFC.IsNormalString(name)
	showsAsItIs := plaintext.Visible(name) == name && !strings.ContainsFunc(name, isIgnorable)
	return len(name) <= maxUserName && userName.MatchString(name) && hasOneSpelling && showsAsItIs
}

// isIgnorable reports whether a character counts as a letter or an accent although it is not drawn.
func isIgnorable(r rune) bool {
	return unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

// sharesLowerCase reports whether a capital has the lower case of another capital, as the Turkish İ has the lower case of I.
func sharesLowerCase(r rune) bool {
	lower := unicode.ToLower(r)
	return r != lower && r != unicode.ToUpper(lower)
}

// folded returns a name without case and accents, which some systems ignore when they look for an account.
func folded(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Mn, r) {
			return -1
		}
		return unicode.ToLower(unicode.ToUpper(r))
	}, norm.NFKD.String(name))
}

// filled returns a rule for users with the requester's value in it, or "". Only a rule that spells it out, or a *, gives root.
func filled(rule string, values map[string]string) string {
	sign := variable.FindString(rule)
	if sign == "" {
		return rule
	}

	value := values[strings.Trim(sign, "{}")]
	rule = strings.Replace(rule, sign, value, 1)
	if !userValue.MatchString(value) || folded(rule) == root {
		return ""
	}
	return rule
}

// gives reports whether a rule of principals matches a name. Only a * that stands alone reaches into domains: app-* must not give
// app-x\administrator.
func gives(rule, name string) bool {
	sameDepth := len(separator.FindAllString(rule, -1)) == len(separator.FindAllString(name, -1))
	return rule == "*" || sameDepth && patterns.Glob.Match(rule, name)
}

// denies reports whether a rule of deny matches a name, or its account in any domain. winbind can also be set to end the domain with
// a plus, and SSSD writes it after an @.
func denies(rule, name string) bool {
	withBackslash := strings.NewReplacer("/", `\`, "+", `\`)
	rule = withBackslash.Replace(folded(rule))
	name = withBackslash.Replace(folded(name))

	// A plus can also be a letter of the account, so the name is tried from after each separator.
	var forms []string
	for rest, more := name, true; more; _, rest, more = strings.Cut(rest, `\`) {
		beforeDomain, _, _ := strings.Cut(rest, "@")
		forms = append(forms, rest, beforeDomain)
	}

	matches := func(form string) bool { return patterns.Glob.Match(rule, form) || matchesInDomain(rule, form) }
	return slices.ContainsFunc(forms, matches)
}

// matchesInDomain reports whether a rule with a domain matches another spelling of a name: jane@corp.example, corp.example\jane and
// corp\jane are mostly the same account.
func matchesInDomain(rule, name string) bool {
	for _, denied := range readings(rule) {
		if slices.ContainsFunc(readings(name), denied.matches) {
			return true
		}
	}
	return false
}

// domainAccount is an account in a domain, or a pattern for some.
type domainAccount struct{ domain, account string }

// readings takes corp\jane or jane@corp.example apart. A name with both signs has two readings, because its backslash may have been
// the plus of jane+ops@corp.example.
func readings(name string) (all []domainAccount) {
	if domain, account, found := strings.Cut(name, `\`); found {
		all = append(all, domainAccount{domain, account})
	}
	if account, domain, found := strings.Cut(name, "@"); found {
		all = append(all, domainAccount{domain, account})
	}
	return all
}

func (rule domainAccount) matches(name domainAccount) bool {
	if !patterns.Glob.Match(rule.account, name.account) {
		return false
	}

	// The first label of *.lab.example is no short name: it would stand for every domain.
	ruleLabel, _, _ := strings.Cut(rule.domain, ".")
	if ruleLabel == "*" {
		return patterns.Glob.Match(rule.domain, name.domain)
	}

	label, _, _ := strings.Cut(name.domain, ".")
	return patterns.Glob.Match(ruleLabel, label)
}

func (r *Role) allowsUser(name string, values map[string]string) bool {
	given := slices.ContainsFunc(r.Principals, func(rule string) bool { return gives(filled(rule, values), name) })
	denied := slices.ContainsFunc(r.Deny, func(rule string) bool { return denies(rule, name) })
	return isUserName(name) && given && !denied
}

// usualPrincipals returns the principals of a user who names none: what the rules without * give.
func (r *Role) usualPrincipals(values map[string]string) (names []string) {
	for _, rule := range r.Principals {
		if name := filled(rule, values); r.allowsUser(name, values) {
			names = append(names, name)
		}
	}
	return names
}
