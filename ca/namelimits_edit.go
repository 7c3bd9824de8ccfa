package ca

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

// AddNamesCommand requests that the limits allow a further domain or network.
const AddNamesCommand = "chancery names add"

// CommandToAdd returns the command that requests a name, with the other names of its domain.
func CommandToAdd(n san.Name) string {
	entry := neighbourhoodOf(n)
	if isShared(entry) {
		return AddNamesCommand + " DOMAIN"
	}
	if _, err := rulesOf(entry); err != nil {
		entry = string(n.Kind) + ":" + strings.TrimPrefix(n.Value, "*.")
	}
	return AddNamesCommand + " " + plaintext.ShellQuote(refusal.Clip(entry))
}

// rulesOf reads a domain, a network, or a single rule such as device:LAB-*.
func rulesOf(entry string) ([]certprofile.NameRule, error) {
	var l NameLimits
	add := l.addDomain
	if kind, _, isRule := strings.Cut(entry, ":"); isRule && slices.Contains(san.Kinds, san.Kind(kind)) {
		add = l.add
	}

	if err := add(entry); err != nil {
		return nil, err
	}
	return l.Permit, nil
}

// With returns limits that also allow some domains, networks or rules. A first list without a network allows the private networks.
func (l NameLimits) With(entries []string) (NameLimits, error) {
	isFirst := len(l.Permit) == 0
	l.Permit = slices.Clone(l.Permit)
	for _, entry := range entries {
		rules, err := rulesOf(entry)
		if err != nil {
			return l, err
		}
		l.addRules(rules)
	}

	hasNetwork := slices.ContainsFunc(l.Permit, func(r certprofile.NameRule) bool { return r.Kind == san.IP })
	if isFirst && !hasNetwork {
		return l.With(privateNetworks)
	}
	return l, nil
}

func (l *NameLimits) addRules(rules []certprofile.NameRule) {
	for _, rule := range rules {
		if !slices.Contains(l.Permit, rule) {
			l.Permit = append(l.Permit, rule)
		}
	}
}

// Without returns the limits without some domains, networks or rules. It refuses an entry whose names would still be allowed.
func (l NameLimits) Without(entries []string) (NameLimits, error) {
	var removed []certprofile.NameRule
	for _, entry := range entries {
		rules, err := rulesOf(entry)
		if err != nil {
			return l, err
		}
		if !slices.ContainsFunc(rules, func(r certprofile.NameRule) bool { return slices.Contains(l.Permit, r) }) {
			return l, fmt.Errorf("%s is not in the list; chancery names list shows it", refusal.Clip(entry))
		}
		removed = append(removed, rules...)
	}

	l.Permit = slices.DeleteFunc(slices.Clone(l.Permit), func(r certprofile.NameRule) bool { return slices.Contains(removed, r) })
	if len(l.Permit) == 0 {
		return l, errors.New("an empty list would allow any name; add another domain first")
	}
	for _, entry := range entries {
		if l.Covers(entry) {
			return l, fmt.Errorf("a wider entry of the list would still allow %s; remove that entry too", refusal.Clip(entry))
		}
	}
	return l, nil
}

// Covers reports whether the limits allow all hosts of a domain, or all addresses of a network.
func (l NameLimits) Covers(entry string) bool {
	network, err := netip.ParsePrefix(entry)
	if address, notAddress := netip.ParseAddr(entry); notAddress == nil {
		network = netip.PrefixFrom(address, address.BitLen())
	} else if err != nil {
		_, isOutside := l.Outside([]san.Name{{Kind: san.DNS, Value: "*." + entry}})
		return !isOutside
	}

	return len(l.Permit) == 0 || slices.ContainsFunc(l.Permit, func(r certprofile.NameRule) bool {
		allowed, err := netip.ParsePrefix(r.Value)
		return r.Kind == san.IP && err == nil && allowed.Bits() <= network.Bits() && allowed.Contains(network.Addr())
	})
}

// Entries returns the list as users write it: a domain in place of all its rules, a bare network, and other rules as they are.
func (l NameLimits) Entries() (entries []string) {
	var ofDomains []certprofile.NameRule
	for _, rule := range l.Permit {
		all, err := rulesOf(rule.Value)
		isWhole := err == nil && !slices.ContainsFunc(all, func(r certprofile.NameRule) bool { return !slices.Contains(l.Permit, r) })
		if isWhole && all[0] == rule {
			entries = append(entries, rule.Value)
			ofDomains = append(ofDomains, all...)
		}
	}

	for _, rule := range l.Permit {
		if !slices.Contains(ofDomains, rule) {
			entries = append(entries, rule.String())
		}
	}
	return entries
}

// Admit widens limits that are being derived from existing certificates, so that they allow a name and its likely neighbours.
func (l *NameLimits) Admit(n san.Name) {
	if len(l.Permit) == 0 {
		*l, _ = l.With(nil) // the private networks are valid
	}

	for _, entry := range []string{neighbourhoodOf(n), string(n.Kind) + ":" + strings.TrimPrefix(n.Value, "*.")} {
		if _, isOutside := l.Outside([]san.Name{n}); !isOutside {
			return
		}

		// Otherwise the request shows the name among those that it would stop.
		if rules, err := rulesOf(entry); err == nil && !slices.ContainsFunc(rules, opensSharedDomain) {
			l.addRules(rules)
		}
	}
}

// neighbourhoodOf returns the registrable domain of a name, or else a rule for the names that begin like it.
func neighbourhoodOf(n san.Name) string {
	host := n.Value
	switch n.Kind {
	case san.IP:
		return n.Value
	case san.SID:
		return "sid:" + n.Value[:max(0, strings.LastIndexByte(n.Value, '-'))]
	case san.Device:
		return "device:" + n.Value[:min(1, len(n.Value))] + "*"
	case san.Email, san.UPN:
		host = n.Value[strings.LastIndexByte(n.Value, '@')+1:]
	case san.URI:
		if n.IsHostless() {
			return "uri:" + n.Value[:max(0, strings.LastIndexByte(n.Value, ':'))]
		}
		if u, err := url.Parse(n.Value); err == nil {
			host = u.Hostname()
		}
	}

	host = strings.TrimPrefix(host, "*.")
	if domain, err := publicsuffix.EffectiveTLDPlusOne(host); err == nil {
		return domain
	}
	return host
}
