package sshca

import (
	"net/netip"
	"strings"

	"chancery/admin/signlimit"
	"chancery/feature"
	"chancery/internal/period"
)

// allowances derives the signing limit of each SSH CA, with one allowance for each role.
func allowances(stock feature.Stock) signlimit.Needs {
	needs := signlimit.Needs{}
	for _, c := range CAsOf(stock.Policies, stock.Dev) {
		name := PolicyKind + " " + c.Name
		for _, s := range c.Signers() {
			keys := stock.VersionsOf(s.Key, s.Type.Purpose())
			for _, r := range s.SortedRoles() {
				needs[name] = append(needs[name], signlimit.Allowance{Keys: keys, PerHour: s.SigningLimit.Rate(), SSH: r.bounds()})
			}
		}
	}
	return needs
}

// bounds returns the most that anybody can get by the role. A signer does not know who asks, so a name in braces stands for any text.
func (r *Role) bounds() *signlimit.SSH {
	b := &signlimit.SSH{
		Lifetime:   r.MaxTTL,
		Backdate:   period.Duration(backdate),
		Required:   optionBounds(r.CriticalOptions),
		Extensions: optionBounds(r.Extensions),
	}
	if r.ForceCommand != "" {
		b.Required = append(b.Required, signlimit.Option{Name: "force-command", Value: r.ForceCommand})
	}
	if r.SourceAddress != nil {
		b.Required = append(b.Required, signlimit.Option{Name: "source-address", Value: strings.Join(r.SourceAddress, ",")})
	}

	if r.Signer.Type == Host {
		b.Principals = r.hostBounds()
	} else {
		b.Principals = r.userBounds()
	}
	return b
}

func (r *Role) userBounds() (rules signlimit.Rules) {
	fillsIn := false
	for _, rule := range r.Principals {
		fillsIn = fillsIn || variable.MatchString(rule)
		rules.Permit = append(rules.Permit, variable.ReplaceAllString(rule, "*"))
	}

	// No value in braces gives root.
	rules.Deny = append(rules.Deny, r.Deny...)
	if fillsIn && !r.allowsUser(root, nil) {
		rules.Deny = append(rules.Deny, root)
	}
	return rules
}

func (r *Role) hostBounds() (rules signlimit.Rules) {
	for _, rule := range r.Principals {
		rules.Permit = append(rules.Permit, hostBound(rule))
	}

	// A single * stays within a label, and in an allowance it does not. So such a rule would deny more there than here.
	for _, rule := range r.Deny {
		if !strings.Contains(strings.ReplaceAll(rule, "**.", ""), "*") {
			rules.Deny = append(rules.Deny, hostBound(rule))
		}
	}
	return rules
}

func hostBound(rule string) string {
	kind, value, _ := strings.Cut(rule, ":")
	if kind == "dns" {
		return strings.ToLower(strings.ReplaceAll(variable.ReplaceAllString(value, "*"), "**", "*"))
	}
	if address, err := netip.ParseAddr(value); err == nil {
		return address.String()
	}
	return rule // a network, or *
}

func optionBounds(options []string) (bounds []signlimit.Option) {
	for _, option := range options {
		name, value, _ := strings.Cut(option, "=")
		bound := signlimit.Option{Name: name, Value: value}
		if variable.MatchString(value) {
			bound = signlimit.Option{Name: name, AnyValue: true}
		}
		bounds = append(bounds, bound)
	}
	return bounds
}
