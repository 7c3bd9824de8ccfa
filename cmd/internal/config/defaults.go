package config

import (
	"net"
	"net/url"
	"path/filepath"

	"chancery/hsmstore/hsmconfig"
)

// Default values. They match the Debian package, so that its configuration names only what differs from site to site.
const (
	defaultHTTPS    = "0.0.0.0:443"
	defaultHTTP     = "0.0.0.0:80"
	defaultNode     = "ca-1"
	defaultDatabase = "sqlite:/var/lib/chancery/chancery.db"
	defaultHTTPPort = 80 // RFC 8555 §8.3
)

// DefaultJournal is the default of ledger.journal.
const DefaultJournal = hsmconfig.DefaultJournal

// fillDefaults sets each omitted setting to its default.
func (c *Config) fillDefaults() {
	text := func(v *string, def string) {
		if *v == "" {
			*v = def
		}
	}

	text(&c.Listen.HTTPS, defaultHTTPS)
	text(&c.Listen.HTTP, defaultHTTP)
	text(&c.NodeID, defaultNode)
	text(&c.Database, defaultDatabase)
	text(&c.Ledger.Journal, DefaultJournal)

	if c.Ledger.Anchors == nil {
		c.Ledger.Anchors = []string{"file:" + filepath.Join(filepath.Dir(c.Ledger.Journal), "checkpoints")}
	}
	if c.ACME.Validation.HTTPPort == 0 {
		c.ACME.Validation.HTTPPort = defaultHTTPPort
	}
	text(&c.PublicHTTPURL, c.plainURL())
}

// plainURL is http:// at the host of public_url and the port of listen.http; "" if
// there is no public_url to take the host from.
func (c *Config) plainURL() string {
	u, err := url.Parse(c.PublicURL)
	if err != nil || u.Hostname() == "" {
		return ""
	}

	host := u.Hostname()
	if _, port, err := net.SplitHostPort(c.Listen.HTTP); err == nil && port != "80" {
		return "http://" + net.JoinHostPort(host, port)
	}
	if u.Port() == "" {
		return "http://" + u.Host // keeps the brackets of an IPv6 address
	}

	return "http://" + u.Host[:len(u.Host)-len(u.Port())-1]
}
