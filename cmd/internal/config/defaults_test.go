package config

import (
	"os"
	"path/filepath"
	"testing"
)

// What every site has in common need not be written down.
func TestConfigDefaults(t *testing.T) {
	load := func(text string) *Config {
		t.Helper()

		path := filepath.Join(t.TempDir(), "chancery.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}

		c, err := LoadChecked(path)
		if err != nil {
			t.Fatalf("loading %q: %v", text, err)
		}

		return c
	}
	c := load("public_url: https://ca.lab\n")
	got := []string{c.Listen.HTTPS, c.Listen.HTTP, c.PublicHTTPURL, c.NodeID, c.Database, c.Ledger.Journal, c.Ledger.Anchors[0]}
	want := []string{"0.0.0.0:443", "0.0.0.0:80", "http://ca.lab", "ca-1", "sqlite:/var/lib/chancery/chancery.db",
		"/var/lib/chancery-journal/intents", "file:/var/lib/chancery-journal/checkpoints"}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("got %q, want %q", got[i], want[i])
		}
	}
	if p := c.ACME.Validation.HTTPPort; p != 80 {
		t.Errorf("challenges go to port %d", p)
	}

	for text, want := range map[string]string{
		"public_url: https://ca.lab:8443\nlisten: {http: ':8080'}":    "http://ca.lab:8080",
		"public_url: https://ca.lab:8443":                             "http://ca.lab",
		"public_url: 'https://[2001:db8::1]'":                         "http://[2001:db8::1]",
		"public_url: 'https://[2001:db8::1]:8443'":                    "http://[2001:db8::1]",
		"public_url: https://ca.lab\npublic_http_url: http://crl.lab": "http://crl.lab",
	} {
		if got := load(text).PublicHTTPURL; got != want {
			t.Errorf("%s\ngives %s, want %s", text, got, want)
		}
	}
	if c := load("public_url: https://ca.lab\nledger: {journal: /srv/j/intents, anchors: []}"); len(c.Ledger.Anchors) != 0 {
		t.Errorf("without anchors on purpose: %v", c.Ledger.Anchors)
	}
	if c := load("public_url: https://ca.lab\nledger: {journal: /srv/j/intents}"); c.Ledger.Anchors[0] != "file:/srv/j/checkpoints" {
		t.Errorf("the anchor is not beside the journal: %v", c.Ledger.Anchors)
	}
}
