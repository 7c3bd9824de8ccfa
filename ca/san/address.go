package san

import (
	"encoding/binary"
	"net/netip"
	"strconv"
	"strings"

	"golang.org/x/net/idna"
)

// AddressIn returns the address that clients can read into a text such as a common name, in any spelling: in brackets, with a zone or a
// trailing dot, IPv4 in IPv6 form, or as inet_aton(3) reads it (127.1, 0x7f.0.0.01). A small number alone is not an address.
func AddressIn(text string) (Name, bool) {
	text = strings.TrimSuffix(strings.ToLower(text), ".")
	if a, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		return Name{IP, a.WithZone("").Unmap().String()}, true
	}

	parts := strings.Split(text, ".")
	if len(parts) > 4 {
		return Name{}, false
	}

	var value uint64
	for i, part := range parts {
		bits := 8
		if i == len(parts)-1 { // the last part fills all bits that are left: 127.1 is 127.0.0.1
			bits = 32 - 8*i
		}

		n, err := strconv.ParseUint(part, 0, bits)
		if err != nil {
			return Name{}, false
		}
		if !isNumber(part) { // ParseUint also accepts 0b1 and 1_0, which inet_aton does not
			return Name{}, false
		}
		value = value<<bits | n
	}

	// A single number below 2^24 would be an address in 0.0.0.0/8. It is taken for a plain number.
	if len(parts) == 1 && value < 1<<24 {
		return Name{}, false
	}

	octets := binary.BigEndian.AppendUint64(nil, value)
	return Name{IP, netip.AddrFrom4([4]byte(octets[4:])).String()}, true
}

var idnaAsJava = idna.New(idna.MapForLookup(), idna.Transitional(true), idna.StrictDomainName(false))

// AsHost returns a common name as Java compares it with a host (sun.security.util.HostnameChecker): in ASCII by IDNA2003, which
// also turns U+3002 and similar characters into dots. Text with a space is returned as it is.
func AsHost(text string) string {
	if strings.Contains(text, " ") || !strings.ContainsFunc(text, func(r rune) bool { return r > '~' }) {
		return text
	}
	host, _ := idnaAsJava.ToASCII(text) // with an error it maps as much as it can, and Java is less strict
	return host
}
