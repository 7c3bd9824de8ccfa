package certificates

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"net"
	"slices"
	"strings"

	"chancery/ca/san"
	"chancery/web/console/kit"
)

// Extension is an extension of a certificate in words. Names are taken from RFC 5280, in any language.
type Extension struct {
	Name     string
	Critical bool
	Values   []kit.Untrusted
}

// keyUsages are the bits of keyUsage in their order (RFC 5280 §4.2.1.3).
var keyUsages = []string{
	"digitalSignature", "nonRepudiation", "keyEncipherment", "dataEncipherment", "keyAgreement", "keyCertSign", "cRLSign",
	"encipherOnly", "decipherOnly",
}

var extKeyUsages = map[x509.ExtKeyUsage]string{
	x509.ExtKeyUsageAny:             "anyExtendedKeyUsage",
	x509.ExtKeyUsageServerAuth:      "serverAuth",
	x509.ExtKeyUsageClientAuth:      "clientAuth",
	x509.ExtKeyUsageCodeSigning:     "codeSigning",
	x509.ExtKeyUsageEmailProtection: "emailProtection",
	x509.ExtKeyUsageTimeStamping:    "timeStamping",
	x509.ExtKeyUsageOCSPSigning:     "OCSPSigning",
}

// extensionNames are the names from RFC 5280 §4.2, RFC 6960 §4.2.2.2.1, RFC 7633 and RFC 9608.
var extensionNames = map[string]string{
	"2.5.29.14":            "subjectKeyIdentifier",
	"2.5.29.15":            "keyUsage",
	"2.5.29.17":            "subjectAltName",
	"2.5.29.18":            "issuerAltName",
	"2.5.29.19":            "basicConstraints",
	"2.5.29.30":            "nameConstraints",
	"2.5.29.31":            "cRLDistributionPoints",
	"2.5.29.32":            "certificatePolicies",
	"2.5.29.33":            "policyMappings",
	"2.5.29.35":            "authorityKeyIdentifier",
	"2.5.29.36":            "policyConstraints",
	"2.5.29.37":            "extKeyUsage",
	"2.5.29.46":            "freshestCRL",
	"2.5.29.54":            "inhibitAnyPolicy",
	"2.5.29.56":            "noRevAvail",
	"1.3.6.1.5.5.7.1.1":    "authorityInfoAccess",
	"1.3.6.1.5.5.7.1.24":   "tlsFeature",
	"1.3.6.1.5.5.7.48.1.5": "ocsp-nocheck",
}

// Extensions are the extensions of a certificate, in their order.
func Extensions(x *x509.Certificate) (out []Extension) {
	for _, e := range x.Extensions {
		id := e.Id.String()
		p := Extension{Name: extensionNames[id], Critical: e.Critical}
		if p.Name == "" {
			p.Name = id
		}

		add := func(list ...string) {
			for _, s := range list {
				p.Values = append(p.Values, kit.Untrusted(s))
			}
		}

		switch p.Name {
		case "keyUsage":
			for bit, name := range keyUsages {
				if x.KeyUsage&(1<<bit) != 0 {
					add(name)
				}
			}
		case "extKeyUsage":
			for _, u := range x.ExtKeyUsage {
				add(extKeyUsages[u])
			}
			for _, u := range x.UnknownExtKeyUsage {
				add(u.String())
			}
		case "basicConstraints":
			add(fmt.Sprintf("cA: %t", x.IsCA))
			if x.MaxPathLen > 0 || x.MaxPathLenZero {
				add(fmt.Sprintf("pathLenConstraint: %d", x.MaxPathLen))
			}
		case "subjectAltName":
			add(altNames(x)...)
		case "subjectKeyIdentifier":
			add(hex.EncodeToString(x.SubjectKeyId))
		case "authorityKeyIdentifier":
			add(hex.EncodeToString(x.AuthorityKeyId))
		case "cRLDistributionPoints":
			add(x.CRLDistributionPoints...)
		case "authorityInfoAccess":
			for _, u := range x.OCSPServer {
				add("OCSP: " + u)
			}
			for _, u := range x.IssuingCertificateURL {
				add("caIssuers: " + u)
			}
		case "certificatePolicies":
			for _, o := range x.Policies {
				add(o.String())
			}
		case "nameConstraints":
			add(nameConstraints(x)...)
		}

		if len(p.Values) == 0 && !slices.Equal(e.Value, asn1.NullBytes) {
			add(hex.EncodeToString(e.Value))
		}
		out = append(out, p)
	}

	return out
}

func altNames(x *x509.Certificate) (out []string) {
	for _, n := range x.DNSNames {
		out = append(out, "dNSName: "+n)
	}
	for _, n := range x.IPAddresses {
		out = append(out, "iPAddress: "+n.String())
	}

	for _, n := range x.EmailAddresses {
		out = append(out, "rfc822Name: "+n)
	}
	for _, n := range x.URIs {
		out = append(out, "uniformResourceIdentifier: "+n.String())
	}

	for _, n := range san.Of(x) {
		if n.IsOtherName() {
			out = append(out, strings.ToUpper(string(n.Kind))+": "+n.Value)
		}
	}

	return out
}

func nameConstraints(x *x509.Certificate) (out []string) {
	for _, side := range []struct {
		word  string
		names [][]string
		nets  []*net.IPNet
	}{
		{"permitted", [][]string{x.PermittedDNSDomains, x.PermittedEmailAddresses, x.PermittedURIDomains}, x.PermittedIPRanges},
		{"excluded", [][]string{x.ExcludedDNSDomains, x.ExcludedEmailAddresses, x.ExcludedURIDomains}, x.ExcludedIPRanges},
	} {
		for _, n := range slices.Concat(side.names...) {
			out = append(out, side.word+": "+n)
		}
		for _, n := range side.nets {
			out = append(out, side.word+": "+n.String())
		}
	}

	return out
}
