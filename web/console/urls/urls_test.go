package urls_test

import (
	"net/http/httptest"
	"testing"

	"chancery/test/kit/expect"
	"chancery/web/console/urls"
)

// A value cannot add a parameter to a URL or lead out of its segment.
func TestURLBuilder(t *testing.T) {
	got := urls.Certificates.Search(`x&role=admin#"'<>`, 7)
	expect.Equal(t, "the URL of a search", got, `/console/certificates?before=7&q=x%26role%3Dadmin%23%22%27%3C%3E`)

	for in, want := range map[string]string{
		"": "/console/", "hsm": "/console/hsm", "certificate:4f2a": "/console/certificates/4f2a",
		"revoke:4f2a": "/console/certificates/4f2a/revoke", "entry:12": "/console/ledger/12",
		"//evil.example": "/console/", "https://evil.example": "/console/", "certificate:../../x": "/console/",
		"certificate:4F2A": "/console/", "entry:-1": "/console/", "entry:1/../..": "/console/", "hsm:x": "/console/hsm/x",
		"hsm:x drain": "/console/hsm/x/drain", "hsm:x y": "/console/", "hsm:../x": "/console/", "keys:x/../y": "/console/",
		"cas:x": "/console/", "backups:x": "/console/", "javascript:alert(1)": "/console/",
	} {
		if got := string(urls.ParseReturn(in).Path()); got != want {
			t.Errorf("%q leads to %s, want %s", in, got, want)
		}
	}
}

// Every page is its own return address, and what is not a page returns to the nearest one above it.
func TestReturnAddresses(t *testing.T) {
	for from, want := range map[string]string{
		"hsm/a/drain": "hsm/a/drain", "hsm/live": "hsm", "hsm/a/live": "hsm/a", "keys/k/describe": "keys/k",
		"cas/c/drill/begin": "cas/c/drill", "policies/profile/p/edit": "policies/profile/p/edit",
		"policies/profile/p/ask": "policies/profile/p", "ledger/7/proof": "ledger/7", "ledger/x": "ledger",
		"certificates/revoke?q=a+%2F%2Fb": "certificates/revoke?q=a+%2F%2Fb", "hsm/a%20b": "hsm", "nothing/at/all/here/either": "",
	} {
		address := urls.ReturnTo(httptest.NewRequest("GET", "/console/"+from, nil).URL).String()
		if got := string(urls.ParseReturn(address).Path()); got != "/console/"+want {
			t.Errorf("%s returns by %q to %s", from, address, got)
		}
	}
}
