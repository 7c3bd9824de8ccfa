package console_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	. "chancery/test/kit/consoletest"
)

// What the first page says to paste is what docs/clients says, whose lines are run by tests. For certbot and lego it has the commands
// of Connect, which TestConnectedServersRenew runs.
func TestClientLines(t *testing.T) {
	f := NewFixture(t, func(_ *Fixture, c *Backend) {
		c.ACMEDirectory, c.PublicHTTPURL, c.RootSHA256, c.PublicURL = "https://ca.example.internal/acme/directory",
			"http://ca.example.internal", "FINGERPRINT", "https://ca.example.internal"
	})
	page := Has(t, f.As(t, "ada").Get("/console/welcome"), 200)
	page = strings.NewReplacer("&#34;", `"`, "&#39;", "'", "\\u{9}", "\t").Replace(page)
	page = strings.ReplaceAll(page, `"$(hostname -f)"`, "www.example.internal")
	b, err := os.ReadFile("../../docs/clients/README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range []string{"sh trust", "caddyfile site", "yaml static"} {
		m := regexp.MustCompile("(?s)```" + block + "\n(.*?)\n```").FindSubmatch(b)
		if m == nil || !strings.Contains(page, string(m[1])) {
			t.Errorf("the page lacks the block %q of docs/clients/README.md", block)
		}
	}

	Has(t, f.As(t, "ada").Get("/console/welcome"), 200, "lego run --server", "chancery-renew-$name.timer")

	other := NewFixture(t, func(_ *Fixture, c *Backend) { c.HTTP01Port = 5002 })
	Has(t, other.As(t, "ada").Get("/console/welcome"), 200, "--http.address :5002", "http_port 5002", "&#34;:5002&#34;")
}
