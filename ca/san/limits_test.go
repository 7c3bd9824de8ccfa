package san_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/ca/san"
	"chancery/test/kit/expect"
)

// padded returns a text of a length, with letters in place of its asterisk.
func padded(pattern string, length int) string {
	return strings.Replace(pattern, "*", strings.Repeat("a", length-len(pattern)+1), 1)
}

func TestNamesAreAcceptedUpToTheirLength(t *testing.T) {
	longLabels := strings.Repeat(strings.Repeat("a", 60)+".", 4)

	for _, c := range []struct {
		kind    san.Kind
		pattern string
		limit   int
	}{
		{san.DNS, longLabels + "*", 253},
		{san.DNS, "*.example", 63 + len(".example")},
		{san.Email, "*@corp.example", 64 + len("@corp.example")},
		{san.UPN, "*@corp.example", 256 + len("@corp.example")},
		{san.URI, "https://corp.example/*", san.MaxURI},
		{san.URI, "urn:plant:*", san.MaxURI},
		{san.URI, "ID:*", san.MaxURI},
		{san.Device, "*", 64},
	} {
		expect.Boundary(t, "the length of "+c.pattern, c.limit, c.limit+1, func(length int) error {
			_, err := san.ParsePrivate(c.kind, padded(c.pattern, length))
			return err
		})
	}
}

func TestNamesAreAcceptedAtTheEndsOfTheirAlphabet(t *testing.T) {
	for _, c := range []struct {
		kind              san.Kind
		accepted, refused string
	}{
		{san.DNS, "azAZ09.example", "a`.example"},
		{san.DNS, "ab-c.example", "ab--c.example"},
		{san.Email, "azAZ09@corp.example", "a:@corp.example"},
		{san.Email, "a!~b@corp.example", "a\"b@corp.example"},
		{san.Email, "a@corp.example", "@corp.example"},
		{san.Email, "a.b@corp.example", ".ab@corp.example"},
		{san.Email, "a.b@corp.example", "ab.@corp.example"},
		{san.URI, "https://corp.example/~a", "https://corp.example/\x7fa"},
		{san.URI, "https://corp.example/a", "https://corp.example/ a"},
		{san.URI, "https://corp.example/?q=%20", "https://corp.example/?q=%ZZ"},
		{san.URI, "https://corp.example/?q=a", `https://corp.example/?q="`},
		{san.URI, "urn:plant:~a", "urn:plant:\x7fa"},
		{san.URI, "urn:plant:!a", "urn:plant: a"},
	} {
		expect.Boundary(t, "a name of the kind "+string(c.kind), c.accepted, c.refused, func(text string) error {
			_, err := san.ParsePrivate(c.kind, text)
			return err
		})
	}
}

func TestANumberIsAnAddressFromTheFirstOctetOn(t *testing.T) {
	for text, want := range map[string]string{
		"16777215": "", "16777216": "1.0.0.0", "1.2.3.4": "1.2.3.4", "1.2.3.0x4": "1.2.3.4", "1.2.3.4.5": "",
	} {
		address, _ := san.AddressIn(text)
		expect.Equal(t, "AddressIn of "+text, address.Value, want)
	}
}

func TestASCIIEndsWithByte127(t *testing.T) {
	for last, reason := range map[string]string{"\x7f": "only letters, digits", "\x80": "not as Unicode"} {
		_, err := san.Parse(san.DNS, "host"+last)
		expect.Error(t, fmt.Sprintf("a host with %q", last), err, reason)
		expect.Equal(t, fmt.Sprintf("IsASCII(%q)", last), san.IsASCII(last), last == "\x7f")
	}
}

func TestOnlyACommonNameBeyondPrintableASCIIIsMappedToAHost(t *testing.T) {
	for text, want := range map[string]string{"Host~1": "Host~1", "Host\u3002example": "host.example"} {
		expect.Equal(t, "AsHost of "+text, san.AsHost(text), want)
	}
}
