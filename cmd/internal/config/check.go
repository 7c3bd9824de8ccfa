package config

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"chancery/ca/san"
	"chancery/hsmstore/hsmconfig"
	"chancery/internal/dburl"
	"chancery/internal/exit"
)

// Check validates what the file's structure alone does not enforce.
func (c *Config) Check() error {
	bad := func(format string, args ...any) error {
		return exit.Errorf(exit.Config, "config: "+format, args...)
	}
	if _, err := c.FeaturesOn(); err != nil {
		return bad("%w", err)
	}

	if err := c.checkListeners(); err != nil {
		return bad("%w", err)
	}

	urls := map[string]string{"public_url": c.PublicURL, "public_http_url": c.PublicHTTPURL}
	if c.Enrol.ESTURL != "" {
		urls["enrol.est_url"] = c.Enrol.ESTURL
	}
	if err := c.Enrol.check(); err != nil {
		return bad("%w", err)
	}

	for i, v := range c.EarlierURLs {
		urls[fmt.Sprintf("earlier_urls[%d]", i)] = v
	}

	for name, v := range urls {
		u, err := url.Parse(v)
		want := "https"
		if name == "public_http_url" {
			want = "http"
		}
		if err != nil || u.Scheme != want || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil {
			return bad("%s: %q must be %s://host[:port] without a path", name, v, want)
		}
	}

	for i, host := range c.ServerNames {
		if _, err := HostName(host); err != nil {
			return bad("server_names[%d]: %q is neither a DNS name nor an IP address; write it without scheme, port or wildcard", i, host)
		}
	}

	switch kind, rest, _ := strings.Cut(c.Database, ":"); {
	case kind != "sqlite" && kind != "postgres" && kind != "postgresql":
		return bad("database: kind %q is unknown; allowed: sqlite:/path/to/file.db, postgres://user@host/database", kind)
	case rest == "":
		return bad("database: the location after %q is missing", kind+":")
	}

	if err := dburl.Check(c.Database, c.DatabaseWithout...); err != nil {
		return bad("database: %w", err)
	}
	if c.NodeID == "" || len(c.NodeID) > 64 {
		return bad("node_id is missing or longer than 64 characters; give each server a short, unique name")
	}

	if c.Ledger.Journal == "" {
		return bad("ledger.journal is missing; name a file on a different disk from the database")
	}
	if p := c.ACME.Validation.HTTPPort; p < 1 || p > 65535 {
		return bad("acme.validation.http_port: %d is not a port; the RFC's is 80", p)
	}
	if p := c.ACME.Validation.TLSPort; p < 0 || p > 65535 {
		return bad("acme.validation.tls_port: %d is not a port; the RFC's is 443, which is the default", p)
	}

	for key, list := range map[string][]string{
		"allow_networks": c.ACME.Validation.AllowNetworks,
		"deny_networks":  c.ACME.Validation.DenyNetworks,
	} {
		if _, err := ValidationNetworks(key, list); err != nil {
			return err
		}
	}

	if _, err := c.Backups(); err != nil {
		return err
	}
	if c.SweepInterval() == 0 {
		return bad("ledger.sweep: %q is not a duration between 100ms and 1m; use e.g. 10s", c.Ledger.Sweep)
	}
	if _, _, err := c.Anchors(); err != nil {
		return bad("%v", err)
	}

	if err := c.Ledger.checkWitnesses(); err != nil {
		return bad("%v", err)
	}
	if _, err := c.Ledger.Retention(); err != nil {
		return bad("%v", err)
	}
	if c.Ledger.Secret != "" {
		if _, err := Secret(c.Ledger.Secret); err != nil {
			return bad("ledger.secret: %v", err)
		}
	}
	if err := c.Archive.check(); err != nil {
		return bad("%v", err)
	}
	if err := c.Backup.check(); err != nil {
		return bad("%v", err)
	}
	if err := c.Encryption.check(); err != nil {
		return err
	}

	if err := c.checkSigner(); err != nil {
		return bad("%v", err)
	}
	if err := c.Signing.check(); err != nil {
		return bad("%v", err)
	}
	if err := c.checkNotifications(); err != nil {
		return bad("%v", err)
	}

	return nil
}

// checkListeners refuses an address that is malformed, or that another listener has.
func (c *Config) checkListeners() error {
	type listener struct {
		name, host string
		port       int
	}
	var earlier []listener

	for i, setting := range [][2]string{
		{"https", c.Listen.HTTPS}, {"http", c.Listen.HTTP}, {"metrics", c.Listen.Metrics},
		{"admin", c.Listen.Admin}, {"programs", c.Listen.Programs}, {"est", c.Listen.EST},
	} {
		this, address := listener{name: "listen." + setting[0]}, setting[1]
		if isOptional := i >= 2; isOptional && address == "" {
			continue
		}

		host, port, err := net.SplitHostPort(address)
		if err == nil {
			this.port, err = net.LookupPort("tcp", port)
		}
		if err != nil {
			return fmt.Errorf("%s: %q is not an address; write host:port, e.g. 127.0.0.1:8443", this.name, address)
		}
		if !net.ParseIP(host).IsUnspecified() {
			this.host = strings.Replace(host, "localhost", "127.0.0.1", 1) // net.Listen prefers IPv4
		}

		for _, other := range earlier {
			sharesHost := this.host == other.host || this.host == "" || other.host == ""
			if sharesHost && this.port == other.port && this.port != 0 {
				return fmt.Errorf("%s: %s has port %d too; choose another", this.name, other.name, this.port)
			}
		}
		earlier = append(earlier, this)
	}
	return nil
}

// StateFolders returns the folders of the journal and of an SQLite database. It leaves out the defaults, which systemd creates.
func (c *Config) StateFolders() (folders []string) {
	if path, isSQLite := strings.CutPrefix(c.Database, "sqlite:"); isSQLite && c.Database != defaultDatabase {
		folders = append(folders, filepath.Dir(path))
	}
	if c.Ledger.Journal != DefaultJournal {
		folders = append(folders, filepath.Dir(c.Ledger.Journal))
	}
	return folders
}

// HostName returns a DNS name or an IP address of this server as a certificate has it.
func HostName(host string) (san.Name, error) {
	if ip, err := netip.ParseAddr(host); err == nil && !ip.IsUnspecified() {
		return san.Parse(san.IP, host)
	}
	if strings.Contains(host, "*") {
		return san.Name{}, fmt.Errorf("%q is a wildcard", host)
	}
	return san.Parse(san.DNS, host)
}

// CheckProduction refuses what only dev may have (P5).
func (c *Config) CheckProduction() error {
	if err := c.Archive.CheckProduction(); err != nil {
		return err
	}

	for i, m := range slices.Concat(c.HSM.Members, c.HSM.Backups) {
		at := fmt.Sprintf("config: hsm.members[%d] (%s)", i, m.Name)
		if n := i - len(c.HSM.Members); n >= 0 {
			at = fmt.Sprintf("config: hsm.backups[%d] (%s)", n, m.Name)
		}

		if hsmconfig.ServerCredentials.Readable(m.SOPIN) {
			return exit.Errorf(exit.Config, "%s: the SO PIN %s can be read by the server; remove it: it is for ceremonies only",
				at, m.SOPIN)
		}
		if OfDev(m) {
			return exit.Errorf(exit.Config,
				"%s: the token was made by chancery dev, which stores the PINs next to it; create one for production", at)
		}
	}

	return c.CheckSeparation()
}

// OfDev reports whether chancery dev has made a token.
func OfDev(m HSMConfig) bool {
	return strings.Contains(m.Token, DevTokenLabel) || strings.Contains(m.URI, DevTokenLabel)
}

// DevTokenLabel is the label prefix of every token that chancery dev makes; serve refuses them.
const DevTokenLabel = "chancery-dev-"
