package server

import (
	"slices"
	"testing"
)

// The CA remembers at which addresses it gave out accounts, and is certified for those alone that
// the configuration says lead to it.
func TestEarlierURLs(t *testing.T) {
	s := startDev(t)
	for _, step := range []struct {
		url  string
		want []string
	}{
		{"https://a.lab", nil},
		{"https://a.lab", nil},
		{"https://b.lab:8443", []string{"https://a.lab"}},
		{"https://a.lab", []string{"https://b.lab:8443"}},
		{"https://c.lab", []string{"https://a.lab", "https://b.lab:8443"}},
	} {
		s.cfg.PublicURL = step.url
		if got, err := s.earlierURLs(t.Context()); err != nil || !slices.Equal(got, step.want) {
			t.Errorf("at %s: %q, %v; want %q", step.url, got, err, step.want)
		}
	}

	s.cfg.EarlierURLs = []string{"https://b.lab:8443", "https://before.lab"}
	if got, err := s.earlierURLs(t.Context()); err != nil ||
		!slices.Equal(got, []string{"https://b.lab:8443", "https://before.lab", "https://a.lab"}) {
		t.Errorf("earlierURLs = %q, %v; want the two that are configured, then https://a.lab", got, err)
	}

	own, err := s.ownCertificate(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for host, named := range map[string]bool{"c.lab": true, "b.lab": true, "before.lab": true, "a.lab": false} {
		if err := own.cur.Load().Leaf.VerifyHostname(host); (err == nil) != named {
			t.Errorf("VerifyHostname(%s) = %v, want the host in the server's certificate: %t", host, err, named)
		}
	}
}
