// Package san parses subject alternative names (RFC 5280 §4.2.1.6) into one canonical form, so that two spellings of a name can never be
// evaluated differently. Requests, profiles, ACME orders and searches all use it. A name that programs could read in different ways is
// refused.
//
// Begin with [Name] and [Parse]. parse.go has hosts, mailbox.go mailboxes and URIs, and account.go and device.go the kinds that
// crypto/x509 cannot read or write. address.go finds the addresses and hosts that clients read into a common name, and spelling.go
// has the URIs of device managers, which are not written in canonical form.
package san

import (
	"crypto/x509"
	"net/netip"
)

// Kind is the kind of a subject alternative name (RFC 5280 §4.2.1.6).
type Kind string

// The kinds of names that profiles know.
const (
	DNS   Kind = "dns"
	IP    Kind = "ip"
	Email Kind = "email" // rfc822Name
	URI   Kind = "uri"   // uniformResourceIdentifier
	UPN   Kind = "upn"   // user principal name of Active Directory, an otherName
	SID   Kind = "sid"   // security identifier of such an account; it has an extension of its own

	Device Kind = "device" // permanentIdentifier of RFC 4043, an otherName
)

// Kinds lists all kinds.
var Kinds = []Kind{DNS, IP, Email, URI, UPN, SID, Device}

// Name is one subject alternative name in canonical form: lower-case A-labels without a trailing dot, the shortest text of an
// address, a mailbox with its host in lower case, a URI with scheme and host in lower case. [Parse] produces it.
type Name struct {
	Kind  Kind
	Value string
}

func (n Name) String() string { return string(n.Kind) + ":" + n.Value }

// Addr returns the address of an IP name.
func (n Name) Addr() netip.Addr { a, _ := netip.ParseAddr(n.Value); return a }

// Of returns the subject alternative names of a certificate as it has them. They are not checked, and may not be canonical.
func Of(c *x509.Certificate) (out []Name) {
	for _, n := range c.DNSNames {
		out = append(out, Name{Kind: DNS, Value: n})
	}
	for _, ip := range c.IPAddresses {
		out = append(out, Name{Kind: IP, Value: ip.String()})
	}

	for _, e := range c.EmailAddresses {
		out = append(out, Name{Kind: Email, Value: e})
	}
	for _, u := range c.URIs {
		out = append(out, Name{Kind: URI, Value: u.String()})
	}

	others, _ := OtherNames(c.Extensions) // the certificates of other CAs can have kinds that are unknown here
	return append(out, others...)
}
