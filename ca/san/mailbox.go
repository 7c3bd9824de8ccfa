package san

import (
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// MaxURI bounds a URI in bytes.
const MaxURI = 1024

// parseMailbox checks an rfc822Name (RFC 5280 §4.2.1.6): a Mailbox of RFC 5321 without quotes, in ASCII. The host is lower-cased;
// the local part is unchanged.
func parseMailbox(s string) (Name, error) {
	bad := func(why string) (Name, error) {
		return Name{}, refusal.New(refusal.BadName, "name", "%q is not an email address: %s", refusal.Clip(s), phrase.Message(why))
	}
	local, host, ok := strings.Cut(s, "@")
	validLength := len(local) >= 1 && len(local) <= 64
	if !ok || !validLength {
		return bad("write local@host, with 1 to 64 characters before the @ (RFC 5321 §4.5.3.1)")
	}

	for i := range len(local) {
		c := local[i]
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', strings.IndexByte("!#$%&'*+-/=?^_`{|}~", c) >= 0:
		case c == '.' && isInnerDot(local, i):
		default:
			return bad(
				"the part before the @ may contain letters, digits, some symbols and single dots between them; quotes are not accepted")
		}
	}

	h, ok := plainHost(host, false)
	if !ok {
		return bad("the part after the @ must be a host in ASCII (A-labels)")
	}

	return Name{Email, local + "@" + h}, nil
}

// isInnerDot reports whether the dot at an index is neither the first nor the last character, and does not follow another.
func isInnerDot(s string, i int) bool {
	inner := i > 0 && i < len(s)-1
	return inner && s[i-1] != '.'
}

// plainHost returns the canonical form of a DNS name, and reports whether it is valid and not a wildcard.
func plainHost(s string, underscores bool) (string, bool) {
	host, err := dnsName(s, underscores)
	return host, err == nil && !strings.HasPrefix(host, "*.")
}

// usualPorts are the schemes' default ports (RFC 3986 §6.2.3).
var usualPorts = map[string]string{"http": "80", "https": "443"}

// parseURI checks a uniformResourceIdentifier (RFC 5280 §4.2.1.6): absolute, with a host, in ASCII. Dot segments, user names and
// fragments are refused, as parsers disagree about them; so is a comma, which separates names in lists.
func parseURI(s string, underscores bool) (Name, error) {
	bad := func(why string) (Name, error) {
		return Name{}, refusal.New(refusal.BadName, "name", "%q is not a URI that a certificate can have: %s", refusal.Clip(s),
			phrase.Message(why))
	}
	if len(s) > MaxURI {
		return bad("it has more than 1,024 characters")
	}

	for i := range len(s) {
		printable := s[i] > ' ' && s[i] <= '~'
		if !printable || strings.IndexByte(`"<>\^{|},`+"`", s[i]) >= 0 {
			return bad("it has a character that must be percent-encoded (RFC 3986 §2)")
		}
	}

	u, err := url.Parse(s)
	wellFormed := err == nil && isPlainURI(u, s)
	if !wellFormed {
		return bad("write scheme://host/path, without user name and fragment, e.g. spiffe://lab.internal/build")
	}

	host := u.Hostname()
	if a, err := netip.ParseAddr(host); err == nil {
		if a.Zone() != "" {
			return bad("its host is an address with a zone")
		}
	} else if _, ok := plainHost(host, underscores); !ok {
		return bad("its host is neither an ASCII DNS name nor an IP address")
	}

	// Rules compare URIs by their prefix. The checks from here on leave a URI only one spelling, so that none avoids a rule.
	for part := range strings.SplitSeq(u.EscapedPath(), "/") {
		segment, err := url.PathUnescape(part)
		dots := segment == "." || segment == ".."
		plain := err == nil && !dots
		if !plain {
			return bad("its path has a . or .. segment")
		}
	}

	if strings.Contains(u.EscapedPath(), "//") || hasNeedlessPort(u) {
		return bad("omit empty path segments and the scheme's default port")
	}

	_, rest, _ := strings.Cut(s, "://")
	end := strings.IndexAny(rest, "/?")
	if end < 0 {
		end = len(rest)
	}

	canonical := strings.ToLower(u.Scheme) + "://" + strings.ToLower(rest[:end]) + rest[end:]
	again, err := url.Parse(canonical)
	roundTrips := err == nil && again.String() == canonical
	if !roundTrips || hasNeedlessPercent(canonical) {
		return bad("write it with as little percent-encoding as it needs")
	}

	return Name{URI, canonical}, nil
}

// isPlainURI reports whether u, which was parsed from text, has a scheme and a host, and neither a user name nor a fragment.
func isPlainURI(u *url.URL, text string) bool {
	hasHost := u.Opaque == "" && u.Host != ""
	if u.Scheme == "" || !hasHost {
		return false
	}
	hasFragment := u.Fragment != "" || strings.HasSuffix(text, "#")
	return u.User == nil && !hasFragment
}

// hasNeedlessPort reports whether the port of a URI is empty, has a leading zero, or is the default of its scheme.
func hasNeedlessPort(u *url.URL) bool {
	if strings.HasSuffix(u.Host, ":") {
		return true
	}
	port := u.Port()
	isDefault := port != "" && port == usualPorts[u.Scheme]
	return isDefault || strings.HasPrefix(port, "0")
}

// unreserved are the characters that a URI never needs to percent-encode.
const unreserved = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~"

// hasNeedlessPercent reports whether a character is encoded that need not be, or in lower case: then two texts would be one URI,
// and a rule for names would match only one of them (RFC 3986 §6.2.2).
func hasNeedlessPercent(s string) bool {
	for i := range len(s) - 2 {
		if s[i] != '%' {
			continue
		}
		code := s[i+1 : i+3]
		c, err := strconv.ParseUint(code, 16, 8)
		if err != nil {
			return true
		}
		lowerCase := strings.ToUpper(code) != code
		if lowerCase || strings.IndexByte(unreserved, byte(c)) >= 0 {
			return true
		}
	}

	return false
}
