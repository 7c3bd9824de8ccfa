package notifications

import (
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"chancery/ca/san"
)

// Owner is the owner of some names: a target that gets notifications of every certificate for them.
type Owner struct {
	Names  []string // domains with their subdomains, networks, email domains as @example.com
	Target string
}

// owners finds who owns a name, in time that does not grow with the number of domains.
type owners struct {
	domains map[string][]string // targets by the domain that a subtree begins with
	below   map[string][]string // the same by the parent domain: a wildcard there covers them
	mail    map[string][]string // by the domain of a mail address
	nets    []ownedNet
}

type ownedNet struct {
	net    netip.Prefix
	target string
}

func newOwners(list []Owner) (*owners, error) {
	o := &owners{domains: map[string][]string{}, below: map[string][]string{}, mail: map[string][]string{}}
	for i, one := range list {
		for j, text := range one.Names {
			if err := o.add(text, one.Target); err != nil {
				return nil, fmt.Errorf("owners[%d].names[%d]: %w", i, j, err)
			}
		}
	}
	return o, nil
}

func (o *owners) add(text, target string) error {
	if net, err := netip.ParsePrefix(text); err == nil {
		o.nets = append(o.nets, ownedNet{net.Masked(), target})
		return nil
	}

	domain, mail := strings.CutPrefix(text, "@")
	n, err := san.Parse(san.DNS, domain)
	if err != nil || strings.HasPrefix(n.Value, "*") {
		return fmt.Errorf("%q is not a domain (pay.example.com), network (10.1.0.0/16) or email domain (@example.com)", text)
	}
	if mail {
		o.mail[n.Value] = append(o.mail[n.Value], target)
		return nil
	}

	o.domains[n.Value] = append(o.domains[n.Value], target)
	if _, above, ok := strings.Cut(n.Value, "."); ok {
		o.below[above] = append(o.below[above], target)
	}

	return nil
}

// targetsFor returns the targets of all who own one of the names, each once.
func (o *owners) targetsFor(names []san.Name) (out []string) {
	for _, n := range names {
		value := n.Value
		switch n.Kind {
		case san.IP:
			for _, own := range o.nets {
				if own.net.Contains(n.Addr()) {
					out = append(out, own.target)
				}
			}
			continue
		case san.Email, san.UPN:
			_, host, _ := strings.Cut(value, "@")
			out = append(out, o.mail[strings.ToLower(host)]...)
			continue
		case san.URI:
			u, err := url.Parse(value)
			if err != nil {
				continue
			}
			value = strings.ToLower(u.Hostname())
		}

		if above, wild := strings.CutPrefix(value, "*."); wild {
			out = append(out, o.below[above]...)
			value = above
		}

		for ok := true; ok; _, value, ok = strings.Cut(value, ".") {
			out = append(out, o.domains[value]...)
		}
	}

	slices.Sort(out)
	return slices.Compact(out)
}
