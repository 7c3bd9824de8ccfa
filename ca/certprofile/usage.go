package certprofile

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"chancery/internal/refusal"
)

// OID is an object identifier that is written with dots: "1.3.6.1.5.5.7.3.1".
type OID asn1.ObjectIdentifier

func (o OID) String() string { return asn1.ObjectIdentifier(o).String() }

// MarshalText implements [encoding.TextMarshaler].
func (o OID) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (o *OID) UnmarshalText(text []byte) error {
	id, err := parseOID(string(text))
	*o = OID(id)
	return err
}

func parseOID(s string) (asn1.ObjectIdentifier, error) {
	bad := fmt.Errorf("%q is not an OID; use e.g. 1.3.6.1.4.1.99999.1", refusal.Clip(s))
	var id asn1.ObjectIdentifier
	for part := range strings.SplitSeq(s, ".") {
		n, err := strconv.ParseUint(part, 10, 31)
		if errors.Is(err, strconv.ErrRange) {
			return nil, fmt.Errorf("%q has a number above 2147483647, which many programs refuse in an OID", refusal.Clip(s))
		}
		if err != nil {
			return nil, bad
		}

		canonical := strconv.FormatUint(n, 10) == part
		if !canonical || len(id) == 32 {
			return nil, bad
		}
		id = append(id, int(n))
	}

	// DER writes the first two arcs as one number, 40 times the first plus the second.
	if len(id) < 2 || id[0] > 2 {
		return nil, bad
	}
	if id[0] < 2 && id[1] > 39 {
		return nil, bad
	}

	return id, nil
}

// Extensions of certificates (RFC 5280 §4.2).
var (
	OIDSAN               = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidIssuerAltName     = asn1.ObjectIdentifier{2, 5, 29, 18}
	OIDBasicConstraints  = asn1.ObjectIdentifier{2, 5, 29, 19}
	OIDKeyUsage          = asn1.ObjectIdentifier{2, 5, 29, 15}
	OIDExtKeyUsage       = asn1.ObjectIdentifier{2, 5, 29, 37}
	OIDSKI               = asn1.ObjectIdentifier{2, 5, 29, 14}
	oidAKI               = asn1.ObjectIdentifier{2, 5, 29, 35}
	oidNameConstraints   = asn1.ObjectIdentifier{2, 5, 29, 30}
	oidCDP               = asn1.ObjectIdentifier{2, 5, 29, 31}
	oidPolicies          = asn1.ObjectIdentifier{2, 5, 29, 32}
	oidPolicyMappings    = asn1.ObjectIdentifier{2, 5, 29, 33}
	oidPolicyConstraints = asn1.ObjectIdentifier{2, 5, 29, 36}
	oidFreshest          = asn1.ObjectIdentifier{2, 5, 29, 46}
	oidInhibitAny        = asn1.ObjectIdentifier{2, 5, 29, 54}
	oidNoRevAvail        = asn1.ObjectIdentifier{2, 5, 29, 56} // RFC 9608 §2
	oidAIA               = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 1}
	oidTLSFeature        = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 24} // must-staple, RFC 7633
	oidCPS               = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 2, 1}
)

// usages are the key usages by their names in RFC 5280 §4.2.1.3.
var usages = map[string]x509.KeyUsage{
	"digitalSignature":  x509.KeyUsageDigitalSignature,
	"contentCommitment": x509.KeyUsageContentCommitment,
	"nonRepudiation":    x509.KeyUsageContentCommitment,
	"keyEncipherment":   x509.KeyUsageKeyEncipherment,
	"dataEncipherment":  x509.KeyUsageDataEncipherment,
	"keyAgreement":      x509.KeyUsageKeyAgreement,
	"keyCertSign":       x509.KeyUsageCertSign,
	"cRLSign":           x509.KeyUsageCRLSign,
	"encipherOnly":      x509.KeyUsageEncipherOnly,
	"decipherOnly":      x509.KeyUsageDecipherOnly,
}

func keyUsage(names []string) (u x509.KeyUsage, err error) {
	for _, n := range names {
		bit, ok := usages[n]
		if !ok {
			return 0, fmt.Errorf("key_usage: %q is unknown; allowed: %s",
				refusal.Clip(n), strings.Join(slices.Sorted(maps.Keys(usages)), ", "))
		}
		u |= bit
	}
	return u, nil
}

// extUsages are the extended key usages by name (RFC 5280 §4.2.1.12, RFC 9336 §3.1).
var extUsages = map[string]asn1.ObjectIdentifier{
	"any":             {2, 5, 29, 37, 0},
	"serverAuth":      {1, 3, 6, 1, 5, 5, 7, 3, 1},
	"clientAuth":      {1, 3, 6, 1, 5, 5, 7, 3, 2},
	"codeSigning":     {1, 3, 6, 1, 5, 5, 7, 3, 3},
	"emailProtection": {1, 3, 6, 1, 5, 5, 7, 3, 4},
	"timeStamping":    {1, 3, 6, 1, 5, 5, 7, 3, 8},
	"OCSPSigning":     {1, 3, 6, 1, 5, 5, 7, 3, 9},
	"smartcardLogon":  {1, 3, 6, 1, 4, 1, 311, 20, 2, 2},
	"documentSigning": {1, 3, 6, 1, 5, 5, 7, 3, 36},
}

func usageID(name string) (asn1.ObjectIdentifier, error) {
	if id, ok := extUsages[name]; ok {
		return id, nil
	}
	id, err := parseOID(name)
	if err != nil {
		return nil, fmt.Errorf("%q is unknown; allowed: an OID, %s",
			refusal.Clip(name), strings.Join(slices.Sorted(maps.Keys(extUsages)), ", "))
	}
	return id, nil
}

// goEKU are the usages that crypto/x509 has constants for.
var goEKU = map[string]x509.ExtKeyUsage{
	"any":             x509.ExtKeyUsageAny,
	"serverAuth":      x509.ExtKeyUsageServerAuth,
	"clientAuth":      x509.ExtKeyUsageClientAuth,
	"codeSigning":     x509.ExtKeyUsageCodeSigning,
	"emailProtection": x509.ExtKeyUsageEmailProtection,
	"timeStamping":    x509.ExtKeyUsageTimeStamping,
	"OCSPSigning":     x509.ExtKeyUsageOCSPSigning,
}

func knownEKU(id asn1.ObjectIdentifier) (x509.ExtKeyUsage, bool) {
	for name, u := range goEKU {
		if extUsages[name].Equal(id) {
			return u, true
		}
	}
	return 0, false
}

// isWebAddress reports whether s can appear in a certificate as an http URL (an IA5String).
func isWebAddress(s string) bool {
	u, err := url.Parse(s)
	if err != nil {
		return false
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return false
	}

	printable := !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
	fits := printable && len(s) <= 1024
	return u.Host != "" && fits
}
