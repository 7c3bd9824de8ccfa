package oidc_test

import (
	"encoding/json"
	"strings"
	"testing"

	"chancery/admin/oidc"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
)

// tokenWith returns a verified token with further claims.
func tokenWith(t *testing.T, claims map[string]any) *oidc.Token {
	provider := idp.New(t)
	provider.Claims = claims
	return must(trusting(provider).Verify(t.Context(), provider.Token(), now))
}

func TestClaimsAreFoundByPointerAndReadAsText(t *testing.T) {
	token := tokenWith(t, map[string]any{
		"list":  []string{"a", "b"},
		"small": json.Number("9.007199254740991e15"),
		"large": json.Number("9007199254740993"),
	})

	for name, want := range map[string]string{
		"/list/1": "b",
		"/list/2": "",
		"/list/x": "",
		"small":   "9007199254740991",
		"large":   "9007199254740993",
	} {
		got, _ := token.Claim(name)
		expect.Equal(t, "the claim "+name, got, want)
	}
}

func TestClaimsForPoliciesAreLimitedInSize(t *testing.T) {
	// 16 claims of 256 bytes fill the limit. They sort before the provider's own.
	claims := map[string]any{"A": strings.Repeat("x", 256)}
	want := map[string]string{}
	for letter := range rune(16) {
		name := string('B' + letter)
		want[name] = strings.Repeat("x", 255)
		claims[name] = want[name]
	}

	expect.Equal(t, "ForPolicies", tokenWith(t, claims).ForPolicies(), want)
}

func TestTokenAndFlowAreLimitedInSize(t *testing.T) {
	expect.Boundary(t, "the token", 16<<10, 16<<10+1, func(size int) error {
		start := "e30." + idp.B64([]byte(`{"iss":"a"}`)) + "."
		_, err := oidc.IssuerOf(start + strings.Repeat("A", size-len(start)))
		return err
	})
	expect.Boundary(t, "the flow", 512, 513, func(size int) error {
		_, err := oidc.DecodeFlow(strings.Repeat("a", size-6) + ".b.c.1")
		return err
	})

	_, err := oidc.DecodeFlow("a.b.c.x")
	expect.ErrorIs(t, "a flow without a time", err, oidc.ErrRefused)
}
