package console_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"chancery/feature"
	. "chancery/test/kit/consoletest"
)

func TestFormsOfferNothingOfAFeatureThatIsOff(t *testing.T) {
	only := func(on ...feature.Name) func(*Fixture, *Backend) {
		return func(_ *Fixture, b *Backend) { b.Features = feature.Only(on...) }
	}
	ada := Filled(t, only(feature.Signing)).As(t, "ada")

	for _, c := range []struct{ page, has, lacks string }{
		{"keys/new", `value="code"`, `value="ssh-user"`},
		{"keys/new", `value="ocsp"`, `value="sealing"`},
		{"connect", "use=signing", "use=acme"},
		{"profiles", "profile/code-signing", "profile/network-device"},
		{"acme/provisioners", "provisioners", "provisioner/default"},
	} {
		if page := Has(t, ada.Get("/console/"+c.page), http.StatusOK, c.has); strings.Contains(page, c.lacks) {
			t.Errorf("%s offers %s", c.page, c.lacks)
		}
	}

	for _, page := range []string{"connect?use=acme", "policies/new?kind=ssh", "policies/sealing/orders/edit"} {
		Has(t, ada.Get("/console/"+page), http.StatusNotFound, "setting features")
	}

	for _, stays := range []string{"ssh", "devices", "acme/accounts", "acme/provisioners"} {
		Has(t, ada.Get("/console/"+stays), http.StatusOK, `id="feature-off"`, "setting features")
	}

	withoutPrograms := Filled(t, only(feature.SSH)).As(t, "ada")
	Lacks(t, Has(t, withoutPrograms.Get("/console/connect"), http.StatusOK, "use=ssh"), "use=encryption")
}

func TestTheMenuFitsTheInstallation(t *testing.T) {
	small := Filled(t, func(_ *Fixture, b *Backend) { b.Features = feature.Only(feature.ACME, feature.Signing) }).As(t, "ada")
	page := Has(t, small.Get("/console/keys"), http.StatusOK, `id="section-signing"`)
	menu := regexp.MustCompile(`(?s)<nav aria-label.*?</nav>`).FindString(page)
	if items := strings.Count(menu, "<li>"); items == 0 || items > 12 {
		t.Errorf("the menu has %d items, want at most 12:\n%s", items, menu)
	}
}
