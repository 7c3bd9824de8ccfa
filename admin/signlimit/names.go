package signlimit

import (
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"chancery/admin/patterns"
)

// The rules for names mean what they mean in a profile (NameRule of package certprofile). That package cannot be linked into the
// signer, and its test compares the two.

// nameKind is the kind of a subject alternative name, as rules spell it.
type nameKind string

const (
	kindDNS     nameKind = "dns"
	kindIP      nameKind = "ip"
	kindEmail   nameKind = "email"
	kindURI     nameKind = "uri"
	kindUPN     nameKind = "upn"
	kindSID     nameKind = "sid"
	kindDevice  nameKind = "device"
	kindUnknown nameKind = "unknown"
)

// name is a subject alternative name.
type name struct {
	kind    nameKind
	value   string
	address netip.Addr // of kindIP
}

// managedID is the one URI that may have spaces: Cisco ISE looks a device up by it (see package san).
var managedID = regexp.MustCompile(`^(?i:id):[\w.-]+([ :][\w.-]+)*$`)

// textName returns a name of the kind kindUnknown if programs could read it as a different name than the rules do.
func textName(kind nameKind, value string) name {
	isPlain := value != "" && !strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r == '\\' || r == 0x7f })
	switch kind {
	case kindDNS:
		value = strings.ToLower(value)
		isPlain = isHost(strings.TrimPrefix(value, "*."))
	case kindEmail, kindUPN:
		_, host, _ := strings.Cut(value, "@")
		isPlain = isPlain && isHost(host)
	case kindURI:
		isPlain = isPlain || managedID.MatchString(value)
	}

	if !isPlain {
		return name{kind: kindUnknown, value: value}
	}
	return name{kind: kind, value: value}
}

func addressName(address netip.Addr) name {
	if address.Is4In6() {
		return name{kind: kindUnknown, value: address.String()}
	}
	return name{kind: kindIP, value: address.String(), address: address}
}

// isHost reports whether a text has labels of lower-case letters, digits, hyphens and underscores, none of which is empty.
func isHost(text string) bool {
	for label := range strings.SplitSeq(text, ".") {
		if label == "" || strings.ContainsFunc(label, isNotInLabel) {
			return false
		}
	}
	return true
}

func isNotInLabel(r rune) bool {
	isLetter := 'a' <= r && r <= 'z'
	isDigit := '0' <= r && r <= '9'
	return !isLetter && !isDigit && r != '-' && r != '_'
}

func (n name) isWildcard() bool { return n.kind == kindDNS && strings.HasPrefix(n.value, "*.") }

// nameRule is a set of names of one kind.
type nameRule struct {
	kind    nameKind
	value   string
	network netip.Prefix // of kindIP
}

// everything is the value of a rule that holds all names of its kind.
const everything = "*"

func readNameRules(texts []string) (rules []nameRule, err error) {
	for _, text := range texts {
		kind, value, _ := strings.Cut(text, ":")
		r := nameRule{kind: nameKind(kind), value: value}
		if r.kind == kindIP && value != everything {
			r.network, err = netip.ParsePrefix(value)
		}

		isKnown := slices.Contains([]nameKind{kindDNS, kindIP, kindEmail, kindURI, kindUPN, kindSID, kindDevice}, r.kind)
		isRule := err == nil && isKnown && value != ""
		if !isRule {
			return nil, fmt.Errorf("%.100q is not a rule for names", text)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// holds reports whether a name is in the set. A wildcard is if every name that it covers is.
func (r nameRule) holds(n name) bool {
	if n.kind != r.kind {
		return false
	}
	if r.value == everything {
		return true
	}

	switch n.kind {
	case kindDNS:
		return inDomain(n.value, r.value)
	case kindIP:
		return r.network.Contains(n.address)
	case kindDevice:
		return patterns.FinalStar.Match(strings.ToLower(r.value), strings.ToLower(n.value))
	case kindSID:
		return n.value == r.value || strings.HasPrefix(n.value, r.value+"-")
	case kindEmail, kindUPN:
		return r.holdsMailbox(n)
	}
	return r.holdsURI(n.value)
}

func (r nameRule) holdsMailbox(n name) bool {
	if !strings.Contains(r.value, "@") {
		_, host, _ := strings.Cut(n.value, "@")
		return patterns.MatchHost(r.value, host)
	}
	if n.kind == kindUPN {
		return strings.EqualFold(n.value, r.value)
	}
	return n.value == r.value
}

func (r nameRule) holdsURI(uri string) bool {
	u, err := url.Parse(uri)
	if err != nil {
		return false
	}

	// A URI without a host is compared without regard to case, and by whole components.
	if u.Opaque != "" {
		prefix := strings.ToLower(strings.TrimSuffix(r.value, ":")) + ":"
		return strings.Contains(r.value, ":") && strings.HasPrefix(strings.ToLower(uri)+":", prefix)
	}
	if !strings.Contains(r.value, "://") {
		return patterns.MatchHost(r.value, strings.ToLower(u.Hostname()))
	}

	// A prefix ends where a segment does, and no later segment may lead back out of it.
	rest, hasPrefix := strings.CutPrefix(u.Scheme+uri[len(u.Scheme):], r.value)
	atBoundary := rest == "" || rest[0] == '/' || rest[0] == '?'
	return hasPrefix && atBoundary && !strings.Contains(u.Path+"/", "/../")
}

// overlaps reports whether a certificate with the name would be good for any name in the set.
func (r nameRule) overlaps(n name) bool {
	switch {
	case r.kind != n.kind:
		return false
	case r.holds(n):
		return true
	case n.kind == kindEmail:
		return strings.EqualFold(n.value, r.value)
	}
	return n.isWildcard() && inDomain(r.value, strings.TrimPrefix(n.value, "*."))
}

// inDomain reports whether a host is a domain or below it. A domain with a leading dot has only the hosts below it.
func inDomain(host, domain string) bool {
	above, inside := strings.CutSuffix(host, domain)
	atLabel := above == "" || strings.HasSuffix(above, ".") || strings.HasPrefix(domain, ".")
	return inside && atLabel
}
