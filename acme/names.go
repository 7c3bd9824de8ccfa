package acme

import (
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"chancery/ca/san"
	"chancery/internal/refusal"
)

// Names says for which names certificates may be ordered. What is not permitted is denied; an empty Permit permits all. An
// entry is a domain ("corp.example": the name and its subdomains) or a network ("10.0.0.0/8": IP identifiers).
type Names struct {
	Permit []string `json:"permit,omitzero"`
	Deny   []string `json:"deny,omitzero"` // wins over Permit
	// PrivateOnly refuses names below a public top-level domain.
	PrivateOnly bool `json:"private_only,omitzero"`
}

// maxNames bounds an order; other CAs draw the line there, too.
const maxNames = 100

// wanted is an identifier of an order as a client sends it.
type wanted struct {
	Identifier
	// Ancestor is a parent domain, which the client can prove with all subdomains (RFC 9444 §4).
	Ancestor string `json:"ancestorDomain"`
	// Subdomains, in newAuthz, asks for an authorization that covers subdomains too (RFC 9444 §4.2).
	Subdomains bool `json:"subdomainAuthAllowed"`
}

// parseNames reads the identifiers of an order: canonical, each once, with their
// ancestors. Every bad one gets a subproblem (RFC 8555 §6.7.1).
func (pr *prover) parseNames(q *request, ids []wanted) (names []san.Name, ancestors map[san.Name]string, err error) {
	if len(ids) == 0 {
		return nil, nil, malformed("identifiers must contain at least one name, like {\"type\":\"dns\",\"value\":\"host.example\"}")
	}
	if len(ids) > maxNames {
		return nil, nil, problem(http.StatusBadRequest, RejectedIdentifier,
			"the order has %d identifiers; at most %d are allowed in one certificate: split it", len(ids), maxNames)
	}
	if len(ids) > 1 && q.at.Attestation != nil {
		return nil, nil, problem(http.StatusBadRequest, RejectedIdentifier,
			"this provisioner certifies only devices; order one permanent-identifier and nothing else")
	}

	var bad []*Problem
	ancestors = map[san.Name]string{}
	for _, id := range ids {
		n, p := pr.parseName(q, id.Identifier)
		if p == nil {
			p = checkAncestor(n, id.Ancestor)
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

func checkAncestor(n san.Name, ancestor string) *Problem {
	if ancestor == "" {
		return nil
	}

	a, err := san.Parse(san.DNS, ancestor)
	suffix, icann := publicsuffix.PublicSuffix(ancestor)
	if err != nil || a.Value != ancestor || a.Wildcard() || icann && suffix == ancestor || a == n ||
		!(Authz{Name: a, Subdomains: true}).covers(n) {
		return &Problem{
			Type:   Malformed,
			Detail: "ancestorDomain must be a lower-case domain above the name, and not a public suffix (RFC 9444 §4)",
		}
	}

	return nil
}

// safeIdentifier returns an identifier in a form that is safe to echo; a harmless one is unchanged.
func safeIdentifier(s string) string {
	plain := strings.IndexFunc(s, func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && !strings.ContainsRune("-.:*_", r)
	}) < 0
	if plain && len(s) <= 253 {
		return s
	}
	return strings.Trim(quote(s), `"`)
}

// WithoutKind lets a search take a name as lists print it, like device:LAB-7.
func WithoutKind(name string) string {
	kind, value, _ := strings.Cut(name, ":")
	if slices.Contains([]san.Kind{san.DNS, san.IP, san.Device}, san.Kind(kind)) {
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

func (pr *prover) parseName(q *request, id Identifier) (san.Name, *Problem) {
	if q.at.Attestation != nil {
		return parseDevice(q, id)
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

	granted := q.at.preapproved(q.account, n)
	switch {
	case kind == san.DNS:
		p = pr.checkDomain(q.at.Names, n)
	case !granted:
		p = pr.checkAddress(q.at, n)
	}

	switch {
	case p != nil:
		return n, p
	case !q.at.permits(q.account, n):
		return n, rejected("the policy of this CA does not permit this name")
	case !granted && len(q.at.methods(n, false)) == 0:
		return n, rejected(
			"no challenge of this provisioner can validate the name: a wildcard needs dns-01 (RFC 8555 §7.1.3), " +
				"an IP address needs http-01 or tls-alpn-01 (RFC 8738)")
	}

	return n, nil
}

func (pr *prover) checkAddress(at directory, n san.Name) *Problem {
	if why := pr.validator.In(at.Validation).Unreachable(n.Addr()); why != "" {
		return rejected("this server does not connect to " + why + ", so it cannot validate the address")
	}
	return nil
}

func (pr *prover) checkDomain(allowed Names, n san.Name) *Problem {
	d := host(n)
	if (d == "localhost" || strings.HasSuffix(d, ".localhost")) && !pr.cfg.Validation.LocalhostToLoopback {
		return rejected("names under localhost mean a different machine to every client (RFC 6761 §6.3) and cannot be certified")
	}

	suffix, icann := publicsuffix.PublicSuffix(d)
	switch {
	case n.Wildcard() && !strings.Contains(d, "."):
		return rejected("a wildcard cannot cover a whole top-level domain")
	case icann && d == suffix:
		return rejected("the name is a public suffix, under which others register names")
	case allowed.PrivateOnly && public(n):
		return rejected("the name is under a public top-level domain; this CA serves private names only")
	}

	return nil
}

// public reports whether a domain is below a public top-level domain.
func public(n san.Name) bool {
	_, icann := publicsuffix.PublicSuffix(host(n))
	return icann
}

func (p Names) limitsHosts() bool { return len(p.Permit) > 0 || len(p.Deny) > 0 || p.PrivateOnly }

func (p Names) permits(n san.Name) bool {
	if p.PrivateOnly && n.Kind == san.DNS && public(n) {
		return false
	}

	for _, e := range p.Deny { // a wildcard must not cover a denied name either
		if covers(e, n) || n.Wildcard() && strings.HasSuffix(e, "."+host(n)) {
			return false
		}
	}

	for _, e := range p.Permit {
		if covers(e, n) {
			return true
		}
	}

	return len(p.Permit) == 0
}

func covers(entry string, n san.Name) bool {
	if prefix, err := netip.ParsePrefix(entry); err == nil {
		return n.Kind == san.IP && prefix.Contains(n.Addr())
	}
	return n.Kind == san.DNS && (n.Value == entry || strings.HasSuffix(n.Value, "."+entry))
}

func (p Names) check() error {
	for _, e := range append(append([]string{}, p.Permit...), p.Deny...) {
		if net, err := netip.ParsePrefix(e); err == nil && !net.Addr().Is4In6() {
			continue
		}
		if n, err := san.Parse(san.DNS, e); err != nil || n.Value != e || n.Wildcard() { // "*.corp" would leave a.corp out
			return errors.New("acme: names: " + quote(e) +
				" is neither a lower-case domain like corp.example nor a network like 10.0.0.0/8")
		}
	}
	return nil
}
