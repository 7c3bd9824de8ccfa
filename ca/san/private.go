package san

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"chancery/internal/refusal"
)

// ParsePrivate is [Parse], but also accepts what only private networks have and a profile must allow: see [Name.IsURN] and
// [Name.HasUnderscore].
func ParsePrivate(kind Kind, s string) (Name, error) {
	switch {
	case kind == DNS:
		v, err := dnsName(s, true)
		return Name{DNS, v}, err
	case kind == URI && hasScheme(s, "urn"):
		return urn(s)
	case kind == URI:
		return uri(s, true)
	}
	return Parse(kind, s)
}

func hasScheme(s, scheme string) bool {
	before, _, found := strings.Cut(s, ":")
	return found && strings.EqualFold(before, scheme)
}

// IsURN reports whether the name is a URI of the scheme urn, which has no host.
func (n Name) IsURN() bool { return n.Kind == URI && hasScheme(n.Value, "urn") }

// HasUnderscore reports whether the name is a host with an underscore, or a URI at one.
func (n Name) HasUnderscore() bool {
	if n.Kind == URI {
		u, err := url.Parse(n.Value)
		return err == nil && strings.Contains(u.Host, "_")
	}
	return n.Kind == DNS && strings.Contains(n.Value, "_")
}

// urn checks a URN. It is laxer than RFC 8141 and keeps the case of the namespace: devices that speak OPC UA put host names
// there, and their peers compare the text.
func urn(s string) (Name, error) {
	rest := s[len("urn:"):]
	odd := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"<>\^{|},#?`+"`", r) }
	_, err := url.PathUnescape(rest)
	escaped := err == nil && !needlessPercent(rest)
	if rest == "" || rest[0] == '/' || rest[0] == ':' || len(s) > MaxURI || strings.ContainsFunc(rest, odd) || !escaped {
		return Name{}, refusal.New(refusal.BadName, "name",
			"%q is not a URN that a certificate can have; write it like urn:plant:Vendor:Server, with spaces and commas percent-encoded",
			refusal.Clip(s))
	}
	return Name{URI, "urn:" + rest}, nil
}

// Typed reads a name as a person types it: with its kind before it, as in upn:jane@corp.example, or in a form that tells
// the kind. It accepts what [ParsePrivate] does.
func Typed(s string) (Name, error) {
	if a, err := netip.ParseAddr(s); err == nil {
		return Parse(IP, a.Unmap().String())
	}

	prefix, value, found := strings.Cut(s, ":")
	kind := Kind(strings.ToLower(prefix))
	switch {
	case found && slices.Contains(Kinds, kind) && !strings.HasPrefix(value, "//"):
		return ParsePrivate(kind, value)
	case strings.Contains(s, "://") || hasScheme(s, "urn"):
		return ParsePrivate(URI, s)
	case strings.Contains(s, "@"):
		return Parse(Email, s)
	}

	return ParsePrivate(DNS, s)
}

// Typed returns the shortest text that the function [Typed] reads as this name.
func (n Name) Typed() string {
	if n.IsOtherName() {
		return n.String()
	}
	return n.Value
}
