package san

import (
	"net/netip"
	"strings"
	"unicode"

	"golang.org/x/net/idna"

	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// idnaStrict accepts what may be registered: IDNA2008 with STD3 and bidi rules
// (RFC 5891 §4, RFC 5280 §7.2).
var idnaStrict = idna.New(idna.ValidateForRegistration(), idna.StrictDomainName(true), idna.VerifyDNSLength(true), idna.CheckHyphens(false))

// Parse checks a name and returns its canonical form. DNS names are accepted as A-labels (RFC 5280 §7.2), in any case,
// optionally with a leading "*." (the profile decides whether wildcards are allowed). The error is a [*refusal.Error].
func Parse(kind Kind, s string) (Name, error) {
	switch kind {
	case DNS:
		v, err := DNSName(s)
		return Name{DNS, v}, err
	case Email:
		return parseMailbox(s)
	case URI:
		return parseURI(s, false)
	case UPN:
		return parseUPN(s)
	case SID:
		return parseSID(s)
	case Device:
		return parseDevice(s)
	case IP:
		a, err := netip.ParseAddr(s)
		valid := err == nil && a.Zone() == ""
		if !valid {
			return Name{}, refusal.New(refusal.BadName, "name", "%q is not an IP address; allowed: 192.0.2.1 or 2001:db8::1",
				refusal.Clip(s))
		}

		// In IPv6 form, an IPv4 address would avoid the rules for its network.
		if a.Is4In6() {
			return Name{}, refusal.New(refusal.BadName, "name", "%q is an IPv4 address in IPv6 form; write %s", refusal.Clip(s), a.Unmap())
		}
		return Name{IP, a.String()}, nil
	}

	return Name{}, refusal.New(refusal.BadName, "name", "kind %q is unknown; allowed: %v", refusal.Clip(string(kind)), Kinds)
}

// isNumber reports whether programs treat a label as part of an IPv4 address: digits, or 0x followed by any hexadecimal
// digits (https://url.spec.whatwg.org/#ends-in-a-number-checker).
func isNumber(label string) bool {
	digits := "0123456789"
	if rest, ok := strings.CutPrefix(label, "0x"); ok {
		label = rest + "0" // 0x alone is a number too
		digits = "0123456789abcdef"
	}
	return label != "" && strings.Trim(label, digits) == ""
}

// DNSName is [Parse] for a host.
func DNSName(s string) (string, error) { return dnsName(s, false) }

// dnsName checks a host or a wildcard, and returns it in lower case. underscores says whether it may have any.
func dnsName(s string, underscores bool) (string, error) {
	bad := func(why string) (string, error) {
		return "", refusal.New(refusal.BadName, "name", "%q is not a DNS name: %s", refusal.Clip(s), phrase.Message(why))
	}
	if len(s) == 0 || len(s) > 253 {
		return bad("it must have 1 to 253 characters (RFC 1035 §2.3.4)")
	}

	lower := make([]byte, len(s))
	for i := range len(s) {
		c := s[i]
		switch {
		case 'A' <= c && c <= 'Z':
			c += 'a' - 'A'
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9', c == '-', c == '.', c == '_' && underscores:
		case i == 0 && strings.HasPrefix(s, "*."):
		case c >= 0x80:
			return bad("write it as A-labels (xn--…), not as Unicode (RFC 5280 §7.2)")
		default:
			return bad("only letters, digits, hyphens, dots and one leading \"*.\" are allowed")
		}

		lower[i] = c
	}

	name := string(lower)
	host := strings.TrimPrefix(name, "*.")
	if _, err := netip.ParseAddr(host); err == nil {
		return bad("it is an IP address; ask for it as an identifier of type ip (RFC 8738)")
	}
	if last := host[strings.LastIndexByte(host, '.')+1:]; isNumber(last) {
		return bad("its last label is a number, so programs read it as an IPv4 address (URL Standard, \"ends in a number\")")
	}

	for label := range strings.SplitSeq(host, ".") {
		switch {
		case label == "":
			return bad("it has an empty label or a trailing dot")
		case len(label) > 63:
			return bad("a label has more than 63 characters")
		case label[0] == '-' || label[len(label)-1] == '-':
			return bad("a label begins or ends with a hyphen")
		case strings.HasPrefix(label, "xn--"):
			u, ok := decodeALabel(label)
			if !ok {
				return bad("an xn-- label is not a valid A-label (RFC 5891 §4)")
			}
			if !hasOnlyIDNALetters(u) {
				return bad("an xn-- label has a character that is not a letter, mark or digit (RFC 5892 §2)")
			}
			if mixesLookalikes(u) {
				return bad("an xn-- label mixes alphabets that look alike (UTS #39 §5)")
			}
		case len(label) > 3 && label[2:4] == "--":
			return bad("hyphens at positions 3 and 4 are reserved (RFC 5891 §4.2.3.1)")
		}
	}

	return name, nil
}

// decodeALabel returns the Unicode form of an xn-- label, and reports whether the label is the one encoding of that form. A label
// that decodes to plain ASCII, or that does not encode back to itself, would be a second spelling of another.
func decodeALabel(label string) (string, bool) {
	u, err := idnaStrict.ToUnicode(label)
	if err != nil {
		return "", false
	}
	if IsASCII(u) {
		return "", false
	}

	back, err := idnaStrict.ToASCII(u)
	return u, err == nil && back == label
}

// contextual are the characters that are not letters or digits but are allowed in certain contexts (RFC 5892 appendix A).
const contextual = "-\u00b7\u0375\u05f3\u05f4\u30fb\u200c\u200d"

// hasOnlyIDNALetters reports whether a label has nothing but what IDNA2008 allows. x/net/idna lets symbols pass, as UTS #46 does.
func hasOnlyIDNALetters(label string) bool {
	for _, r := range label {
		if !unicode.In(r, unicode.L, unicode.Mn, unicode.Mc, unicode.Nd) && !strings.ContainsRune(contextual, r) {
			return false
		}
	}
	return true
}

// lookalikes are the alphabets whose letters can pass for one another's.
var lookalikes = []*unicode.RangeTable{unicode.Latin, unicode.Cyrillic, unicode.Greek, unicode.Armenian, unicode.Cherokee}

// mixesLookalikes reports whether a label has letters of two alphabets that look alike, as a homograph of another name would.
func mixesLookalikes(label string) bool {
	var first *unicode.RangeTable
	for _, r := range label {
		for _, t := range lookalikes {
			if unicode.Is(t, r) {
				if first != nil && first != t {
					return true
				}
				first = t
			}
		}
	}

	return false
}

// IsASCII reports whether a text has only ASCII characters.
func IsASCII(s string) bool {
	for i := range len(s) {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}

// Wildcard reports whether the name begins with "*.", and so matches all names one label below its domain.
func (n Name) Wildcard() bool { return n.Kind == DNS && strings.HasPrefix(n.Value, "*.") }
