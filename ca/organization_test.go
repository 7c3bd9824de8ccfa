package ca_test

import (
	"strings"
	"testing"

	"chancery/audit"
	"chancery/ca"
	"chancery/test/kit/expect"
)

func TestCommonNameOfAKeyHasTheIssuersOrganization(t *testing.T) {
	longKey := strings.Repeat("k", 50)
	for _, c := range []struct{ organization, ofIssuer, key, want string }{
		{"Example Corp", "Example Corp", "release", "Example Corp (release)"},
		{"Example Corp", "Other Corp", "release", "Code signing, key release"},
		{"", "Example Corp", "release", "Code signing, key release"},
		{"Example Corp", "Example Corp", longKey, "Code signing, key " + longKey},
	} {
		got := ca.Organization{Name: c.organization}.CommonNameOfKey([]string{c.ofIssuer}, audit.PurposeCode, c.key)
		expect.Equal(t, "the common name for "+c.organization+" below "+c.ofIssuer, got, c.want)
	}
}

func TestOrganizationMustFitIntoACommonName(t *testing.T) {
	for text, want := range map[string]string{
		`{}`:               "one line of plain text",
		`{"name": "A\nB"}`: "one line of plain text",
		`{"name": "` + strings.Repeat("ü", 49) + `"}`: "room for 48",
	} {
		expect.Error(t, "CheckServer("+text+")", ca.CheckServer(ca.OrganizationDocument, []byte(text)), want)
	}
	expect.ErrorIs(t, "a name in Japanese", ca.CheckServer(ca.OrganizationDocument, []byte(`{"name": "例示株式会社"}`)), nil)
}
