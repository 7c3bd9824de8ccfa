package certsearch_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/ca/certsearch"
	"chancery/test/kit/expect"
)

func TestSearchIsAcceptedUpToEachLimit(t *testing.T) {
	for _, c := range []struct {
		name   string
		limit  int
		search func(n int) string
	}{
		{"characters", certsearch.MaxLength, func(n int) string { return strings.Repeat("x", n) }},
		{"words", 12, func(n int) string { return strings.Repeat("www ", n) }},
		{"serials", 100, func(n int) string { return "serial:0a" + strings.Repeat(",0b", n-1) }},
		{"octets of a prefix", 20, func(n int) string { return "serial:" + strings.Repeat("1f", n) + "*" }},
		{"days", 100 * 365, func(n int) string { return fmt.Sprintf("expires:<%dd", n) }},
	} {
		expect.Boundary(t, c.name, c.limit, c.limit+1, func(n int) error {
			_, err := certsearch.Parse(c.search(n), time.Now())
			return err
		})
	}
}

func TestHexadecimalWordIsASerialFromItsSixteenthDigit(t *testing.T) {
	for word, want := range map[string]certsearch.Key{
		"abcdef123456789": certsearch.ByName, "abcdef1234567890": certsearch.BySerial,
		"ab:cd:ef:12": certsearch.BySerial,
	} {
		terms, err := certsearch.Parse(word, time.Now())
		if err != nil || terms[0].Key != want {
			t.Errorf("Parse(%q) = %+v, %v; want a term with the key %q", word, terms, err, want)
		}
	}
}

func TestMalformedSerialsAreRefused(t *testing.T) {
	for accepted, refused := range map[string]string{"serial:0a,0b": "serial:0a,xy", "serial:0001*": "serial:0000*"} {
		expect.Boundary(t, "a serial", accepted, refused, func(search string) error {
			_, err := certsearch.Parse(search, time.Now())
			return err
		})
	}
}
