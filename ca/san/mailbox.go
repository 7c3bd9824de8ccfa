package san

import (
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"chancery/internal/refusal"
)

// MaxURI bounds a URI in bytes.
const MaxURI = 1024

// mailbox checks an rfc822Name (RFC 5280 §4.2.1.6): a Mailbox of RFC 5321 without quotes, in ASCII. The host is lower-cased;
// the local part is unchanged.
func mailbox(s string) (Name, error) {
	bad := func(why string) (Name, error) {
		return Name{}, refusal.New(refusal.BadName, "name", "%q is not an email address: %s", refusal.Clip(s), why)
	}
	local, host, ok := strings.Cut(s, "@")
	if !ok || local == "" || len(local) > 64 {
		return bad("write local@host, with 1 to 64 characters before the @ (RFC 5321 §4.5.3.1)")
	}

	for i := range len(local) {
		c := local[i]
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', strings.IndexByte("!#$%&'*+-/=?^_`{|}~", c) >= 0:
		case c == '.' && i > 0 && i < len(local)-1 && local[i-1] != '.':
		default:
			return bad(
				"the part before the @ may contain letters, digits, some symbols and single dots between them; quotes are not accepted")
		}
	}

	h, err := DNSName(host)
	if err != nil || strings.HasPrefix(h, "*.") {
		return bad("the part after the @ must be a host in ASCII (A-labels)")
	}

	return Name{Email, local + "@" + h}, nil
}

// usualPorts are the schemes' default ports (RFC 3986 §6.2.3).
var usualPorts = map[string]string{"http": "80", "https": "443"}

// uri checks a uniformResourceIdentifier (RFC 5280 §4.2.1.6): absolute, with a host, in ASCII. Dot segments, user names and
// fragments are refused, as parsers disagree about them; so is a comma, which separates names in lists.
func uri(s string, underscores bool) (Name, error) {
	bad := func(why string) (Name, error) {
		return Name{}, refusal.New(refusal.BadName, "name", "%q is not a URI that a certificate can have: %s", refusal.Clip(s), why)
	}
	if len(s) > MaxURI {
		return bad("it has more than 1,024 characters")
	}

	for i := range len(s) {
		if c := s[i]; c <= ' ' || c > '~' || strings.IndexByte(`"<>\^{|},`+"`", c) >= 0 {
			return bad("it has a character that must be percent-encoded (RFC 3986 §2)")
		}
	}

	u, err := url.Parse(s)
	if err != nil || u.Scheme == "" || u.Opaque != "" || u.Host == "" || u.User != nil || u.Fragment != "" || strings.HasSuffix(s, "#") {
		return bad("write scheme://host/path, without user name and fragment, e.g. spiffe://lab.internal/build")
	}

	host := u.Hostname()
	if a, err := netip.ParseAddr(host); err == nil {
		if a.Zone() != "" {
			return bad("its host is an address with a zone")
		}
	} else if h, err := dnsName(host, underscores); err != nil || strings.HasPrefix(h, "*.") {
		return bad("its host is neither an ASCII DNS name nor an IP address")
	}

	for part := range strings.SplitSeq(u.EscapedPath(), "/") {
		if p, err := url.PathUnescape(part); err != nil || p == "." || p == ".." {
			return bad("its path has a . or .. segment")
		}
	}

	port := u.Port()
	if strings.Contains(u.EscapedPath(), "//") || strings.HasSuffix(u.Host, ":") || strings.HasPrefix(port, "0") ||
		port != "" && port == usualPorts[u.Scheme] {
		return bad("omit empty path segments and the scheme's default port")
	}

	_, rest, _ := strings.Cut(s, "://")
	end := strings.IndexAny(rest, "/?")
	if end < 0 {
		end = len(rest)
	}

	canonical := strings.ToLower(u.Scheme) + "://" + strings.ToLower(rest[:end]) + rest[end:]
	if again, err := url.Parse(canonical); err != nil || again.String() != canonical || needlessPercent(canonical) {
		return bad("write it with as little percent-encoding as it needs")
	}

	return Name{URI, canonical}, nil
}

// needlessPercent reports whether a character is encoded that need not be, or in lower case: then two texts would be one URI,
// and a rule for names would match only one of them (RFC 3986 §6.2.2).
func needlessPercent(s string) bool {
	for i := range len(s) - 2 {
		if s[i] != '%' {
			continue
		}
		code := s[i+1 : i+3]
		c, err := strconv.ParseUint(code, 16, 8)
		if err != nil || strings.ToUpper(code) != code || 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9' ||
			strings.IndexByte("-._~", byte(c)) >= 0 {
			return true
		}
	}

	return false
}
