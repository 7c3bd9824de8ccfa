package report

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// name is one name of a certificate.
type name struct {
	kind  string // dns, ip, email, upn, uri or cn
	value string
}

func (n name) String() string { return n.kind + ":" + n.value }

var (
	oidCommonName = asn1.ObjectIdentifier{2, 5, 4, 3}
	oidEmail      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
	oidAltName    = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidUPN        = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 20, 2, 3}
)

// namesOf returns the names under which somebody might accept a certificate. The names in the subject come last, unless they repeat others.
func namesOf(c *x509.Certificate) (names []name) {
	for _, host := range c.DNSNames {
		names = append(names, name{"dns", host})
	}
	for _, address := range c.IPAddresses {
		names = append(names, name{"ip", address.String()})
	}
	for _, address := range c.EmailAddresses {
		names = append(names, name{"email", address})
	}
	for _, uri := range c.URIs {
		names = append(names, name{"uri", uri.String()})
	}
	for _, e := range c.Extensions {
		if e.Id.Equal(oidAltName) {
			names = append(names, principalNames(e.Value)...)
		}
	}

	for _, attribute := range c.Subject.Names {
		value, _ := attribute.Value.(string)
		switch {
		case slices.ContainsFunc(names, func(n name) bool { return n.value == value }):
		case attribute.Type.Equal(oidCommonName):
			names = append(names, name{"cn", value})
		case attribute.Type.Equal(oidEmail):
			names = append(names, name{"email", value})
		}
	}
	return names
}

// principalNames returns the logon names of Windows, which crypto/x509 skips. Each is an otherName (RFC 5280 §4.2.1.6).
func principalNames(extension []byte) (names []name) {
	var all []asn1.RawValue
	if _, err := asn1.Unmarshal(extension, &all); err != nil {
		return nil
	}

	for _, raw := range all {
		var other struct {
			ID    asn1.ObjectIdentifier
			Value string `asn1:"explicit,tag:0"`
		}
		if _, err := asn1.UnmarshalWithParams(raw.FullBytes, &other, "tag:0"); err == nil && other.ID.Equal(oidUPN) {
			names = append(names, name{"upn", other.Value})
		}
	}
	return names
}

// Names are the names of a team. In doubt a name matches, because a needless report costs less than a missing report.
type Names struct {
	domains  []string
	mail     []string // addresses, and domains after an @
	networks []netip.Prefix
	uris     []string
	exact    []string
}

var domainPattern = regexp.MustCompile(`^[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$`)

// Add takes a domain, an IP address or network, an email address or @domain, a URI, or cn: and a common name.
func (all *Names) Add(text string) error {
	text = strings.ToLower(strings.TrimSpace(text))

	// Events print each name after its kind, and users paste that.
	if kind, value, _ := strings.Cut(text, ":"); slices.Contains([]string{"dns", "ip", "email", "upn", "uri"}, kind) {
		text = strings.TrimSpace(value)
	}

	if network, err := netip.ParsePrefix(text); err == nil {
		all.networks = append(all.networks, network)
		return nil
	}
	if address, err := netip.ParseAddr(text); err == nil {
		address = address.Unmap()
		all.networks = append(all.networks, netip.PrefixFrom(address, address.BitLen()))
		return nil
	}

	commonName, isCommonName := strings.CutPrefix(text, "cn:")
	commonName = strings.TrimSpace(commonName)
	mailbox, domain, isMail := strings.Cut(text, "@")
	if !isMail {
		domain = text
	}
	domain = strings.TrimSuffix(domain, ".")

	switch {
	case isCommonName && commonName != "":
		all.exact = append(all.exact, commonName)
	case strings.Contains(text, "://"), strings.HasPrefix(text, "urn:"):
		all.uris = append(all.uris, strings.TrimSuffix(text, "/"))
	case strings.HasPrefix(domain, "*.") || strings.HasPrefix(domain, "."):
		return errors.New("a domain includes its subdomains and wildcards, so leave out what precedes it")
	case !domainPattern.MatchString(domain) || strings.Trim(domain, "0123456789.") == "":
		return errors.New("it must be one domain (pay.example.com, with xn-- for other alphabets), address or network (10.1.0.0/16), " +
			"email address or domain (@example.com), URI (spiffe://example.com/pay) or common name (cn:Pay Team)")
	case strings.ContainsAny(mailbox, ": ,;<"):
		return errors.New("give one email address alone, as in ada@example.com")
	case isMail:
		all.mail = append(all.mail, mailbox+"@"+domain)
	default:
		all.domains = append(all.domains, domain)
	}
	return nil
}

// IsEmpty reports whether no name was added.
func (all *Names) IsEmpty() bool {
	return len(all.domains)+len(all.mail)+len(all.networks)+len(all.uris)+len(all.exact) == 0
}

// match goes by what a value looks like, and not by its kind, because a common name may hold any of them.
func (all *Names) match(n name) bool {
	value := strings.ToLower(strings.TrimSpace(n.value))
	if slices.Contains(all.exact, value) || all.matchHost(value) {
		return true
	}

	if at := strings.LastIndex(value, "@"); at >= 0 {
		address := strings.TrimSuffix(value, ".")
		if slices.Contains(all.mail, address) || slices.Contains(all.mail, address[at:]) || all.matchHost(address[at+1:]) {
			return true
		}
	}

	for _, prefix := range all.uris {
		rest, begins := strings.CutPrefix(value, prefix)
		if begins && (rest == "" || strings.ContainsAny(rest[:1], "/:?#")) {
			return true
		}
	}

	uri, err := url.Parse(value)
	return err == nil && all.matchHost(uri.Hostname())
}

func (all *Names) matchHost(host string) bool {
	if address, err := netip.ParseAddr(host); err == nil {
		return slices.ContainsFunc(all.networks, func(network netip.Prefix) bool { return network.Contains(address.Unmap()) })
	}

	host = strings.TrimSuffix(host, ".")
	label, parent, _ := strings.Cut(host, ".")
	return slices.ContainsFunc(all.domains, func(domain string) bool {
		_, domainsParent, _ := strings.Cut(domain, ".")
		isWithin := host == domain || strings.HasSuffix(host, "."+domain)
		coversIt := strings.Contains(label, "*") && parent == domainsParent
		return isWithin || coversIt
	})
}
