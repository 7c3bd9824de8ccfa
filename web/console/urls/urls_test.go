package urls_test

import (
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/web/console/urls"
)

// A value cannot add a parameter to a URL or lead out of its segment.
func TestURLBuilder(t *testing.T) {
	got := urls.Certificates.Search(`x&role=admin#"'<>`, 7)
	expect.Equal(t, "the URL of a search", got, `/console/certificates?before=7&q=x%26role%3Dadmin%23%22%27%3C%3E`)
}

func TestFromPatternEscapesValues(t *testing.T) {
	got := urls.FromPattern("/console/keys/{name}/stop", func(string) string { return "../a?b" })
	expect.Equal(t, "the path", got, "/console/keys/..%2Fa%3Fb/stop")
}

func TestReturnAddressIsAlwaysAPage(t *testing.T) {
	var pages urls.ReturnPages
	pages.Add("/console/keys", true, "")
	pages.Add("/console/keys/live", false, "")
	pages.Add("/console/keys/{name}", true, "")
	pages.Add("/console/keys/search", true, urls.KeepSearch)
	pages.Add("/console/keys/revoke", true, urls.KeepTicked)

	const overview = "/console/"
	for address, want := range map[string]urls.Path{
		"keys": "/console/keys", "keys/a": "/console/keys/a",
		"keys/search:a&b=c": "/console/keys/search?q=a%26b%3Dc", "keys/search:" + strings.Repeat("a", 3000): overview,
		"keys/revoke:a,b": "/console/keys/revoke?id=a&id=b", "keys/revoke:a,b&c": "/console/keys/revoke",
		"keys/revoke:" + strings.Repeat("a,", urls.MaxTicked) + "a": "/console/keys/revoke",

		"": overview, "nothing": overview, "keys/live": overview, "keys/a:b": overview, "keys/": overview, "/console/keys": overview,
		"keys/..": overview, "keys/.": overview, "keys/%2e%2e": overview, "keys/a?b": overview, "keys/a#b": overview,
		"keys/a\r\nb": overview, `keys/\evil.example`: overview, "//evil.example": overview, "https://evil.example": overview,
		"keys:x/../y": overview, "javascript:alert(1)": overview,
	} {
		if got := pages.Parse(address).Path(); got != want {
			t.Errorf("Parse(%q) leads to %s, want %s", address, got, want)
		}
	}
}
