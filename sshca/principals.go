package sshca

import (
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"chancery/admin"
	"chancery/admin/patterns"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/ca/san"
	"chancery/enrol/namerules"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Caller is who asks.
type Caller struct {
	admin.Principal
	Address string
}

// values returns the values that rules can use: {user} of a person, {account} of a service account, and the claims of a pod or job.
func (r *Role) values(c Caller) map[string]string {
	values := map[string]string{}
	switch c.Kind {
	case admin.ByServiceAccount:
		values["account"] = c.Name
	case admin.ByOfficer:
		values[userVariable] = c.Name
	case admin.ByOIDC:
		user, domain, _ := strings.Cut(c.User, "@")
		// Two users must not get one name in lower case: the Kelvin sign would be a k.
		isDistinct := isUserName(c.User) && !strings.ContainsFunc(c.User, sharesLowerCase)
		inDomain := strings.EqualFold(domain, r.Domain) && len(domain) == len(r.Domain) // EqualFold alone takes ſ for s
		if isDistinct && inDomain {
			values[userVariable] = strings.ToLower(user)
		}
	case admin.ByLogin:
		for name, value := range c.Claims {
			if name != userVariable {
				values[name] = value
			}
		}
	}

	return values
}

// nobodyHas reports whether [Role.values] has a name in braces for none of the requesters.
func (r *Role) nobodyHas(sign string) bool {
	holders := []string{"login:"}
	switch sign {
	case "{" + userVariable + "}":
		holders = []string{"officer:", "oidc:", groupPrefix}
	case "{account}":
		holders = append(holders, "machine:")
	}

	return !slices.ContainsFunc(r.Requesters, func(pattern string) bool {
		return slices.ContainsFunc(holders, func(prefix string) bool { return patterns.CanBegin(pattern, prefix) })
	})
}

// Lists reports whether a role has a caller among its requesters.
func (r *Role) Lists(c Caller) bool {
	inGroup := func(group string) bool { return slices.Contains(r.Requesters, groupPrefix+group) }
	return workload.Matches(r.Requesters, c.Requester()) || slices.ContainsFunc(c.Groups, inGroup)
}

// VisibleTo reports whether a caller may see a role. Anyone who cannot read policies sees the roles that list them.
func (r *Role) VisibleTo(c Caller) bool {
	return c.May(rbac.ReadPolicies, rbac.Resource{}) || r.Lists(c)
}

const (
	root          = "root"
	userVariable  = "user"
	maxPrincipals = 32
)

var variable = regexp.MustCompile(`\{\w+\}`)

func (r *Role) checkPrincipals() (err error) {
	if len(r.Principals) == 0 {
		return errors.New("principals is empty; list rules like {user} for users, or dns:**.corp.example for hosts")
	}
	if err := r.checkVariables(); err != nil {
		return err
	}

	if r.Signer.Type == Host {
		if r.hosts, err = readHostRules(r.Principals); err == nil && len(r.Deny) > 0 {
			r.deniedHosts, err = readHostRules(r.Deny)
		}
		if err == nil && len(r.deniedHosts.Variables()) > 0 {
			return errDenyVariable
		}
		return err
	}

	for _, rule := range slices.Concat(r.Principals, r.Deny) {
		signs := len(variable.FindAllString(rule, -1))
		if signs > 0 && signs+strings.Count(rule, "*") > 1 {
			return phrase.Errorf("%q: a name in braces cannot share a rule with * or another one, as two requesters could match",
				refusal.Clip(rule))
		}
		if strings.ContainsFunc(rule, unicode.IsControl) {
			return phrase.Errorf("%q has a control character; put a name with a backslash in single quotes, or double the backslash",
				refusal.Clip(rule))
		}
		if !isUserName(strings.ReplaceAll(variable.ReplaceAllString(rule, "x"), "*", "x")) {
			return phrase.Errorf("%q is not a rule for users; write one name in each, like deploy, app-* or {user}", refusal.Clip(rule))
		}
	}

	if slices.ContainsFunc(r.Deny, variable.MatchString) {
		return errDenyVariable
	}

	return nil
}

// checkVariables refuses a value that none of the requesters has. Pods and jobs can have any.
func (r *Role) checkVariables() error {
	if slices.ContainsFunc(r.Requesters, func(who string) bool { return who == "*" || strings.HasPrefix(who, "login:") }) {
		return nil
	}
	for _, sign := range variable.FindAllString(strings.Join(r.Principals, " "), -1) {
		if sign != "{"+userVariable+"}" && sign != "{account}" {
			return phrase.Errorf("principals: no requester has %s; users have the value user, and service accounts the value account", sign)
		}
	}
	return nil
}

var errDenyVariable = errors.New("deny applies to all requesters, so it cannot have placeholders in braces")

func readHostRules(texts []string) (namerules.Rules, error) {
	for _, text := range texts {
		if text != "*" && !strings.HasPrefix(text, "dns:") && !strings.HasPrefix(text, "ip:") {
			return namerules.Rules{}, phrase.Errorf("%q is not a rule for hosts; write dns:**.corp.example or ip:10.0.0.0/8",
				refusal.Clip(text))
		}
	}
	return namerules.Read(texts)
}

// hostName returns a host in the form in which ssh compares it.
func hostName(text string) (san.Name, error) {
	kind := san.DNS
	if _, err := netip.ParseAddr(text); err == nil {
		kind = san.IP
	}
	name, err := san.ParsePrivate(kind, text)
	if err != nil || strings.Contains(name.Value, "*") {
		return name, refusal.New(refusal.BadName, "principals", "%q is not the name or address of one host", refusal.Clip(text))
	}
	return name, nil
}

// evaluate returns principals as the certificate has them, if the role allows each.
func (r *Role) evaluate(asked []string, values map[string]string) (names []string, err error) {
	if len(asked) == 0 || len(asked) > maxPrincipals {
		return nil, refusal.New(refusal.BadName, "principals", "name 1 to %d principals; role %s allows %s",
			maxPrincipals, r.Name, r.rulesFor(values))
	}

	for _, text := range asked {
		allowed := false
		if r.Signer.Type == Host {
			name, err := hostName(text)
			if err != nil {
				return nil, err
			}
			text = name.Value
			one := []san.Name{name}
			allowed = r.hosts.Refused(one, nil, values) == "" && r.deniedHosts.Refused(one, nil, nil) != ""
		} else if isUserName(text) {
			allowed = r.allowsUser(text, values)
		} else {
			return nil, refusal.New(refusal.BadName, "principals",
				`%q is not the name of one user, which has up to %d bytes: visible letters in Unicode's composed form, digits, `+
					`_ . - @ $ + : = # ' /, single spaces between words, and one \ after a domain`, refusal.Clip(text), maxUserName)
		}

		if !allowed {
			return nil, refusal.New(refusal.NotAllowed, "principals", "role %s does not give the principal %s; it allows %s",
				r.Name, text, r.rulesFor(values))
		}
		if !slices.Contains(names, text) {
			names = append(names, text)
		}
	}

	return names, nil
}

// rulesFor returns the rules as they apply to one requester, for users.
func (r *Role) rulesFor(values map[string]string) string {
	text := r.hosts.For(values)
	if r.Signer.Type == User {
		var rules []string
		for _, rule := range r.Principals {
			if own := filled(rule, values); own != "" {
				rule = own
			} else if strings.Contains(rule, "{"+userVariable+"}") {
				rule += " (you have none: it needs a person other than root, and with single sign-on an address in the role's domain)"
			} else {
				rule += " (you have none)"
			}
			rules = append(rules, rule)
		}

		text = strings.Join(rules, ", ")
	}

	if len(r.Deny) > 0 {
		text += ", except " + strings.Join(r.Deny, ", ")
	}

	return text
}

// HostPatterns returns the hosts that a signer can certify as patterns of known_hosts, which has none for networks (sshd(8)).
func (s *Signer) HostPatterns() (patterns []string) {
	for _, r := range s.SortedRoles() {
		for _, rule := range r.Principals {
			kind, value, _ := strings.Cut(rule, ":")
			switch kind {
			case "dns":
				patterns = append(patterns, strings.ReplaceAll(variable.ReplaceAllString(value, "*"), "**", "*"))
			case "ip":
				patterns = append(patterns, networkPattern(value))
			default:
				return []string{"*"}
			}
		}
	}

	slices.Sort(patterns)
	return slices.Compact(patterns)
}

// networkPattern covers a network of IPv4 with the next larger network that ends at a dot, and a network of IPv6 with all addresses.
func networkPattern(text string) string {
	network, err := netip.ParsePrefix(text)
	if err != nil { // the rule has been read, so it is one address
		address, _ := netip.ParseAddr(text)
		return address.String()
	}
	if network.IsSingleIP() {
		return network.Addr().String()
	}
	if !network.Addr().Is4() {
		return "*:*:*"
	}

	bytes := strings.Split(network.Addr().String(), ".")
	for i := network.Bits() / 8; i < len(bytes); i++ {
		bytes[i] = "*"
	}

	return strings.Join(bytes, ".")
}
