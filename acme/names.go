package acme

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/idna"
	"golang.org/x/net/publicsuffix"

	"chancery/ca/san"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Names specifies the names for which certificates may be ordered. An entry is a domain with its subdomains, such as "corp.example",
// or a network, such as "10.0.0.0/8".
type Names struct {
	// Permit lists the allowed domains and networks. An empty list allows all names. A public suffix such as co.uk is refused unless
	// it is listed; a short host name such as wiki passes in an order that also has the full name.
	Permit []string `json:"permit,omitzero"`

	// Deny lists domains and networks that are refused even if they are permitted. A wildcard that would cover a denied name is
	// refused too.
	Deny []string `json:"deny,omitzero"`

	// PrivateOnly refuses names below a public top-level domain.
	PrivateOnly bool `json:"private_only,omitzero"`
}

// maxNames bounds the names of an order. Other CAs have the same limit.
const maxNames = 100

// requestedIdentifier is an identifier of an order as a client sends it.
type requestedIdentifier struct {
	Identifier
	// Ancestor is a parent domain, which the client can prove with all subdomains (RFC 9444 §4).
	Ancestor string `json:"ancestorDomain"`
	// Subdomains, in newAuthz, asks for an authorization that covers subdomains too (RFC 9444 §4.2).
	Subdomains bool `json:"subdomainAuthAllowed"`
}

// parseNames checks the identifiers of an order against the policy, and returns them in canonical form and without duplicates.
// ancestors has the parent domain that the client offers to prove for each, or "". Every identifier that is refused gets a
// subproblem (RFC 8555 §6.7.1).
func (pr *prover) parseNames(req *request, ids []requestedIdentifier) (names []san.Name, ancestors map[san.Name]string, err error) {
	if len(ids) == 0 {
		return nil, nil, malformed("identifiers must contain at least one name, like {\"type\":\"dns\",\"value\":\"host.example\"}")
	}
	if len(ids) > maxNames {
		return nil, nil, problem(http.StatusBadRequest, RejectedIdentifier,
			"the order has %d identifiers; at most %d are allowed in one certificate: split it", len(ids), maxNames)
	}
	if len(ids) > 1 && req.dir.Attestation != nil {
		return nil, nil, problem(http.StatusBadRequest, RejectedIdentifier,
			"this provisioner certifies only devices; order one permanent-identifier and nothing else")
	}

	var bad []*Problem
	ancestors = map[san.Name]string{}
	for _, id := range ids {
		n, p := pr.parseName(req, id.Identifier, ids)
		if p == nil {
			p = req.dir.Names.checkAncestor(n, id.Ancestor)
		}

		_, seen := ancestors[n]
		switch {
		case p != nil:
			p.Status = 0
			p.Identifier = &Identifier{Type: safeIdentifier(id.Type), Value: safeIdentifier(id.Value)}
			bad = append(bad, p)
		case !seen:
			ancestors[n] = id.Ancestor
			names = append(names, n)
		}
	}

	if len(bad) == 0 {
		return names, ancestors, nil
	}

	all := &Problem{Type: bad[0].Type, Status: http.StatusBadRequest, Detail: bad[0].Detail, Subproblems: bad}
	if len(bad) > 1 {
		all.Detail = "several identifiers are refused; the subproblems give the reasons"
		for _, p := range bad {
			if p.Type != all.Type {
				all.Type = Compound
			}
		}
	}

	return nil, nil, all
}

// checkAncestor checks the ancestorDomain of an identifier, which may be "".
func (p Names) checkAncestor(n san.Name, ancestor string) *Problem {
	if ancestor == "" {
		return nil
	}

	a, canonical := parseCanonicalDomain(ancestor)
	above := canonical && a != n
	covering := above && Authz{Name: a, Subdomains: true}.covers(n)
	if !covering || p.isPublicSuffix(ancestor) {
		return &Problem{
			Type:   Malformed,
			Detail: "ancestorDomain must be a lower-case domain above the name, and not a public suffix (RFC 9444 §4)",
		}
	}

	return nil
}

// parseCanonicalDomain parses a domain, and reports whether it is written as in a certificate and is not a wildcard.
func parseCanonicalDomain(s string) (san.Name, bool) {
	n, err := san.Parse(san.DNS, s)
	if err != nil {
		return n, false
	}
	return n, n.Value == s && !n.Wildcard()
}

// homeNetworks is the domain of RFC 8375, which is private although its top-level domain is not.
const homeNetworks = "home.arpa"

// isPublicSuffix reports whether a domain is listed in the ICANN section of the Public Suffix List, like com or co.uk. The CA's own
// rules come first: a domain that they permit by name, such as prod, is its own.
func (p Names) isPublicSuffix(domain string) bool {
	if domain == homeNetworks || slices.Contains(p.Permit, domain) {
		return false
	}
	suffix, icann := publicsuffix.PublicSuffix(domain)
	return icann && suffix == domain
}

// plainCharacters are the characters that an identifier can have and still be echoed as it is.
const plainCharacters = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-.:*_"

// safeIdentifier returns an identifier in a form that is safe to echo; a harmless identifier is unchanged.
func safeIdentifier(s string) string {
	plain := strings.TrimLeft(s, plainCharacters) == ""
	if plain && len(s) <= 253 {
		return s
	}
	return strings.Trim(quote(s), `"`)
}

// WithoutKind removes the prefix with which lists print a name, as in device:LAB-7, so that the name can be pasted into a search.
func WithoutKind(name string) string {
	kind, value, hasPrefix := strings.Cut(name, ":")
	if hasPrefix && slices.Contains([]san.Kind{san.DNS, san.IP, san.Device}, san.Kind(kind)) {
		return value
	}
	return name
}

func rejected(detail string) *Problem { return &Problem{Type: RejectedIdentifier, Detail: detail} }

// parseValue reads the value of an identifier.
func parseValue(kind san.Kind, value string) (san.Name, *Problem) {
	n, err := san.Parse(kind, value)
	if r := refusal.As(err); r != nil {
		return n, rejected(stripMarkup(r.Detail))
	}
	if err != nil {
		return n, rejected("the identifier is not a valid name")
	}
	return n, nil
}

// parseName reads one identifier of an order, and checks that the account may order it and could prove it.
func (pr *prover) parseName(req *request, id Identifier, order []requestedIdentifier) (san.Name, *Problem) {
	if req.dir.Closed {
		return san.Name{}, rejected(req.dir.closedMessage())
	}
	if req.dir.Attestation != nil {
		return parseDevice(req, id)
	}
	if id.Type == permanentIdentifier {
		return san.Name{}, &Problem{
			Type:   UnsupportedIdentifier,
			Detail: "this provisioner certifies no devices; use the directory of one that has attestation",
		}
	}

	kind := san.Kind(id.Type)
	if kind != san.DNS && kind != san.IP {
		return san.Name{}, &Problem{Type: UnsupportedIdentifier, Detail: "the type of the identifier is not supported; allowed: dns, ip"}
	}

	n, p := parseValue(kind, id.Value)
	if p != nil {
		return n, p
	}

	// A pre-approved name is never validated, so it needs neither a reachable address nor a challenge that fits it.
	granted := req.dir.preapproved(req.account, n)
	switch {
	case kind == san.DNS:
		p = pr.checkDomain(req.dir.Names, n, order)
	case !granted:
		p = pr.checkAddress(req.dir, n)
	}

	switch {
	case p != nil:
		return n, p
	case req.dir.reservedFor(req.account, n) != "":
		return n, rejected(fmt.Sprintf("%s is reserved for the directory /acme/%s/directory; ask an administrator for its external "+
			"account key", n.Value, req.dir.reservedFor(req.account, n)))
	case !req.dir.permits(req.account, n):
		return n, rejected(fmt.Sprintf("the provisioner %s does not permit this name: %s", req.dir.name, n.Value))
	case !granted && len(req.dir.challengesFor(n, false)) == 0:
		return n, rejected(
			"no challenge of this provisioner can validate the name: a wildcard needs dns-01 (RFC 8555 §7.1.3), " +
				"an IP address needs http-01 or tls-alpn-01 (RFC 8738)")
	}

	return n, nil
}

func (d directory) closedMessage() string {
	return fmt.Sprintf("the provisioner %s is closed; ask an administrator for another directory URL", d.name)
}

func (pr *prover) checkAddress(dir directory, n san.Name) *Problem {
	if why := pr.validator.In(dir.Validation).Unreachable(n.Addr()); why != "" {
		return rejected("this server does not connect to " + why + ", so it cannot validate the address")
	}
	return nil
}

func isUnderLocalhost(domain string) bool {
	return domain == "localhost" || strings.HasSuffix(domain, ".localhost")
}

func (pr *prover) checkDomain(allowed Names, n san.Name, order []requestedIdentifier) *Problem {
	d := host(n)
	localhost := isUnderLocalhost(d)
	if localhost && !pr.cfg.Validation.LocalhostToLoopback {
		return rejected("names under localhost mean a different machine to every client (RFC 6761 §6.3) and cannot be certified")
	}

	// Hundreds of everyday words are top-level domains. Beside wiki.corp.example, wiki is that host's short name, and must only pass
	// its challenge like any other.
	short := !strings.Contains(d, ".")
	shortensAnother := short && slices.ContainsFunc(order, func(id requestedIdentifier) bool {
		return strings.HasPrefix(strings.ToLower(id.Value), d+".")
	})
	switch {
	case n.Wildcard() && short:
		return rejected("a wildcard cannot cover a whole top-level domain")
	case allowed.isPublicSuffix(d) && !shortensAnother:
		return rejected("the name is a public suffix, under which others register names; " +
			"order a short name together with the host's full one, or have officers list it in names.permit")
	case allowed.PrivateOnly && isPublicDomain(n):
		return rejected("the name is under a public top-level domain; this CA serves private names only")
	}

	return nil
}

// isPublicDomain reports whether a name is below a top-level domain of the ICANN section of the Public Suffix List.
func isPublicDomain(n san.Name) bool {
	domain := host(n)
	dot := strings.LastIndexByte(domain, '.')
	if n.Kind != san.DNS || dot < 0 {
		return false
	}
	if strings.HasSuffix("."+domain, "."+homeNetworks) {
		return false
	}

	// The list is asked about a made-up name, because for one like foo.dyndns.org it answers with an entry of its private section.
	_, icann := publicsuffix.PublicSuffix("x--x" + domain[dot:])
	return icann
}

func (p Names) limitsHosts() bool { return len(p.Permit)+len(p.Deny) > 0 || p.PrivateOnly }

// permits reports whether a domain or an address may be ordered.
func (p Names) permits(n san.Name) bool {
	if p.PrivateOnly && isPublicDomain(n) {
		return false
	}

	for _, e := range p.Deny {
		// A certificate for *.lab would be good for hsm.lab too, so a wildcard above a denied name is denied.
		wildcardAbove := n.Wildcard() && strings.HasSuffix(e, "."+host(n))
		if entryCovers(e, n) || wildcardAbove {
			return false
		}
	}

	for _, e := range p.Permit {
		if entryCovers(e, n) {
			return true
		}
	}

	return len(p.Permit) == 0
}

// entryCovers reports whether a name is in the network, or at or below the domain, of an entry of [Names].
func entryCovers(entry string, n san.Name) bool {
	if prefix, err := netip.ParsePrefix(entry); err == nil {
		return n.Kind == san.IP && prefix.Contains(n.Addr())
	}
	if n.Kind != san.DNS {
		return false
	}
	return n.Value == entry || strings.HasSuffix(n.Value, "."+entry)
}

// Check refuses an entry that could never match.
func (p Names) Check() error {
	if err := p.checkEntries(); err != nil {
		return fmt.Errorf("names: %w", err)
	}
	return nil
}

// checkEntries returns an error that a form can show beside its field.
func (p Names) checkEntries() error {
	for _, e := range append(append([]string{}, p.Permit...), p.Deny...) {
		if net, err := netip.ParsePrefix(e); err == nil && !net.Addr().Is4In6() {
			continue
		}

		// Entries are compared as text, so an entry in another spelling would never match. Nor would "*.corp" match a.corp.
		if _, canonical := parseCanonicalDomain(e); canonical {
			continue
		}

		if ascii, err := idna.Lookup.ToASCII(e); err == nil && ascii != strings.ToLower(e) {
			return phrase.Errorf("%.253q is an internationalized domain name; enter its ASCII (Punycode) form, %.253s", e, ascii)
		}
		return phrase.Errorf("%.253q is neither a lower-case domain like corp.example nor a network like 10.0.0.0/8", e)
	}
	return nil
}
