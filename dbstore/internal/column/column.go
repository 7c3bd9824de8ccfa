// Package column converts between the values of columns and Go values, where several stores do it alike.
package column

import (
	"crypto/x509"
	"math"
	"slices"
	"strings"

	"chancery/ca/san"
)

// JoinNames encodes the names of a certificate or an order.
func JoinNames(ns []san.Name) string {
	s := make([]string, len(ns))
	for i, n := range ns {
		s[i] = n.String()
	}
	return strings.Join(s, ",")
}

// SplitNames is the inverse of [JoinNames].
func SplitNames(s string) []san.Name {
	var out []san.Name
	for part := range strings.SplitSeq(s, ",") {
		if kind, value, ok := strings.Cut(part, ":"); ok {
			out = append(out, san.Name{Kind: san.Kind(kind), Value: value})
		}
	}
	return out
}

// NamesAgree reports whether the column names of a certificate has its host names, addresses, user principal names and devices.
func NamesAgree(column string, c *x509.Certificate) bool {
	counts := func(k san.Kind) bool { return k == san.DNS || k == san.IP || k == san.UPN || k == san.Device }
	var have, want []string
	for part := range strings.SplitSeq(column, ",") {
		if kind, value, ok := strings.Cut(part, ":"); ok && counts(san.Kind(kind)) {
			have = append(have, san.Name{Kind: san.Kind(kind), Value: value}.String())
		}
	}

	for _, n := range san.Of(c) {
		if counts(n.Kind) {
			want = append(want, n.String())
		}
	}

	slices.Sort(have)
	slices.Sort(want)
	return slices.Equal(have, want)
}

// UpTo returns the upper bound of a page that is newest first; 0 asks for the first page.
func UpTo(before int64) int64 {
	if before == 0 {
		return math.MaxInt64
	}
	return before
}

// Flag encodes a boolean in a column type that both databases have.
func Flag(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Hash32 returns a stored SHA-256 hash. NULL becomes the zero hash.
func Hash32(b []byte) (h [32]byte) {
	copy(h[:], b)
	return h
}
