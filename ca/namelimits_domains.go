package ca

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/refusal"
)

// privateNetworks are those of RFC 1918 §3 and RFC 4193 §3.1.
var privateNetworks = []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"}

// NameLimitsOf returns the limits of an organization with some domains and networks. A domain covers its hosts, mailboxes, accounts and
// URIs, and those of its subdomains. If no network is among them, the private networks are allowed.
func NameLimitsOf(domains []string) (l NameLimits, err error) {
	for _, domain := range domains {
		if err := l.addDomain(domain); err != nil {
			return l, err
		}
	}

	if slices.ContainsFunc(l.Permit, func(r certprofile.NameRule) bool { return r.Kind == san.IP }) {
		return l, nil
	}
	for _, network := range privateNetworks {
		if err := l.addDomain(network); err != nil {
			return l, err
		}
	}
	return l, nil
}

func (l *NameLimits) addDomain(text string) error {
	if _, err := netip.ParseAddr(strings.Split(text, "/")[0]); err == nil {
		return l.add("ip:" + text)
	}

	// People write a domain as a wildcard, or with the root's dot.
	domain := strings.Trim(strings.TrimPrefix(strings.ToLower(text), "*."), ".")
	if isShared(domain) {
		return fmt.Errorf("%s is shared by many organizations; name your own domain below it", domain)
	}

	for _, kind := range []string{"dns:", "email:", "email:.", "upn:", "upn:.", "uri:", "uri:."} {
		if l.add(kind+domain) != nil {
			return fmt.Errorf("%q is neither a domain such as example.internal nor a network such as 10.0.0.0/8", refusal.Clip(text))
		}
	}
	return nil
}

// isShared reports whether a domain is a public suffix, such as com or co.uk. So are some short host names, such as ca and dev.
func isShared(domain string) bool {
	suffix, icann := publicsuffix.PublicSuffix(domain)
	return icann && suffix == domain
}

// opensSharedDomain reports whether a rule allows the hosts of other organizations.
func opensSharedDomain(r certprofile.NameRule) bool {
	return r.Kind == san.DNS && isShared(strings.TrimPrefix(r.Value, "."))
}

// SharedRule returns a rule that allows a whole public suffix, if the limits have one.
func (l NameLimits) SharedRule() (rule certprofile.NameRule, has bool) {
	at := slices.IndexFunc(l.Permit, opensSharedDomain)
	if at < 0 {
		return rule, false
	}
	return l.Permit[at], true
}

func (l *NameLimits) add(text string) error {
	rule, err := certprofile.ParseNameRule(text)
	if err != nil {
		return err
	}
	if !slices.Contains(l.Permit, rule) {
		l.Permit = append(l.Permit, rule)
	}
	return nil
}

// Including returns limits that also allow some DNS names and IP addresses. A rule covers the subdomains too, so a name that is a public
// suffix is left out.
func (l NameLimits) Including(hosts []san.Name) NameLimits {
	l.Permit = slices.Clone(l.Permit)
	for _, host := range hosts {
		if _, isOutside := l.Outside([]san.Name{host}); !isOutside || isShared(host.Value) {
			continue
		}

		rule := "dns:" + host.Value
		if host.Kind == san.IP {
			rule = "ip:" + netip.PrefixFrom(host.Addr(), host.Addr().BitLen()).String()
		}
		_ = l.add(rule) // a valid name makes a valid rule
	}
	return l
}

// DomainOf returns the domain that a CA's host most likely serves: its parent, unless other organizations share that.
func DomainOf(host string) string {
	_, parent, _ := strings.Cut(host, ".")
	suffix, _ := publicsuffix.PublicSuffix(host)
	if _, err := netip.ParseAddr(host); err == nil || len(parent) <= len(suffix) {
		return host
	}
	return parent
}
