package console_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"chancery/test/fake/fakeclients"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
)

func TestDownloadsListTheClients(t *testing.T) {
	f := Filled(t, func(_ *Fixture, b *Backend) { b.Clients = fakeclients.New(t) })
	v := f.SignedIn(t)

	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(fakeclients.Linux)))
	page := v.Get("/console/downloads")
	Has(t, page, 200, `href="/downloads/chancery_0.5.0-dev+b5f23ca3_windows-arm64.zip"`, "macOS arm64", "<code>"+hash+"</code>",
		"https://ca.example:8443/downloads/chancery-sign_0.5.0-dev", "sha256sum -c")
	wellFormed(t, "the downloads", page.Body.String())

	Has(t, v.Get("/console/"), 200, `id="downloads-link"`)
	expect.Equal(t, "where Ctrl-K leads", v.Get("/console/jump?q=downloads").Header().Get("Location"), "/console/downloads")
}

func TestDownloadsNameTheMissingPackage(t *testing.T) {
	Has(t, Filled(t).SignedIn(t).Get("/console/downloads"), 200, "install the package chancery-clients")
}
