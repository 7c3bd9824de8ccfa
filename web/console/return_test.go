package console_test

import (
	"net/http/httptest"
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestOtherAddressesReturnToTheOverview(t *testing.T) {
	pages := NewFixture(t).Returns()
	for _, address := range []string{
		"certificate:../../x", "entry:1/../..", "hsm:x y", "hsm:../x", "keys:x/../y", "cas:x", "backups:x",
		"oidc/start", "sign-in", "sign-out", "step-up", "events", "static/console.js", "certificates/4f2a/chain.pem", "ledger/7/proof",
	} {
		if got := pages.Parse(address).Path(); got != "/console/" {
			t.Errorf("%q leads to %s, want the overview", address, got)
		}
	}
}

// Every page is its own return address, and what is not a page returns to the nearest one above it.
func TestReturnAddresses(t *testing.T) {
	pages := NewFixture(t).Returns()
	for from, want := range map[string]string{
		"hsm/a/drain": "hsm/a/drain", "hsm/live": "hsm", "hsm/a/live": "hsm/a", "keys/k/describe": "keys/k",
		"cas/c/drill/begin": "cas/c/drill", "policies/profile/p/edit": "policies/profile/p/edit",
		"policies/profile/p/ask": "policies/profile/p", "ledger/7/proof": "ledger/7", "ledger/export?op=revoke": "ledger",
		"certificates/revoke?q=a+%2F%2Fb": "certificates/revoke?q=a+%2F%2Fb", "hsm/a%20b": "hsm", "nothing/at/all/here/either": "",
	} {
		address := pages.Of(httptest.NewRequest("GET", "/console/"+from, nil).URL).String()
		if got := string(pages.Parse(address).Path()); got != "/console/"+want {
			t.Errorf("%s returns by %q to %s", from, address, got)
		}
	}
}
