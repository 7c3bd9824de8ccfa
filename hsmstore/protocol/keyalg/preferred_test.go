package keyalg_test

import (
	"slices"
	"strings"
	"testing"

	"chancery/hsmstore/protocol/keyalg"
)

func TestPreferred(t *testing.T) {
	for allowed, want := range map[string]string{
		"P-256 P-384 P-521 RSA-4096": "P-384",
		"RSA-2048 P-256":             "P-256",
		"RSA-2048 RSA-3072":          "RSA-3072",
		"RSA-2048":                   "RSA-2048",
		"ML-DSA-44 ML-DSA-65":        "ML-DSA-65",
		"":                           "P-384",
	} {
		got := keyalg.Preferred(func(algorithm string) bool { return slices.Contains(strings.Fields(allowed), algorithm) })
		if got != want {
			t.Errorf("Preferred(%s) = %s, want %s", allowed, got, want)
		}
	}
}
