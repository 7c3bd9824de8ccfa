package config

import (
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"chancery/admin/oidc"
	"chancery/admin/rbac"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/internal/egress"
	"chancery/internal/exit"
)

// Config is the configuration file. Unknown keys are errors.
type Config struct {
	// Features lists those that are on; nil: all are. See [Config.FeaturesOn].
	Features *[]string `yaml:"features,omitempty"`

	Listen struct {
		HTTPS string `yaml:"https"` // ACME, API, console: host:port
		HTTP  string `yaml:"http"`  // CRLs, issuer certificates: host:port
		// Prometheus metrics: host:port; empty: off. For monitoring only.
		Metrics string `yaml:"metrics,omitempty"`
		Admin   string `yaml:"admin,omitempty"` // the API for client certificates; "": none
		// Vault's API for programs that log in with a client certificate; "": none.
		Programs string `yaml:"programs,omitempty"`
		EST      string `yaml:"est,omitempty"` // EST with client certificates; "": none
	} `yaml:"listen"`
	PublicURL string `yaml:"public_url"` // base of all ACME and API URLs
	// Previous values of public_url that still lead here: the server's certificate names these hosts too.
	EarlierURLs   []string `yaml:"earlier_urls,omitempty"`
	ServerNames   []string `yaml:"server_names,omitempty"` // further DNS names and addresses for the server's certificate
	PublicHTTPURL string   `yaml:"public_http_url"`        // base of the URLs in certificates (AIA, CDP)
	NodeID        string   `yaml:"node_id"`                // the file may say env:NAME, which [Load] resolves
	Database      string   `yaml:"database"`               // sqlite:PATH or postgres://…
	// PostgreSQL settings that may be off because its storage makes each commit durable: fsync, full_page_writes.
	DatabaseWithout []string      `yaml:"database_without,omitempty"`
	Ledger          LedgerConfig  `yaml:"ledger"`
	Archive         ArchiveConfig `yaml:"archive,omitempty"`
	Backup          BackupConfig  `yaml:"backup,omitempty"`
	HSM             struct {
		// Socket of the signer, the service chancery-hsm, which alone has the PINs and the modules; empty: the server has them.
		Signer string `yaml:"signer,omitempty"`
		// Folder of the signer's journals and keys; empty: /var/lib/chancery-hsm.
		SignerFolder string `yaml:"signer_folder,omitempty"`

		Members []MemberConfig `yaml:"members"`
		// Tokens outside the cluster that keys are wrapped to: designate each, hsm backup --designate.
		Backups []MemberConfig `yaml:"backups,omitempty"`
		// Folder for the daily manifest of each recipient; empty: off.
		BackupDir string `yaml:"backup_dir,omitempty"`
		// Other sites that get each daily manifest.
		BackupCopies []PublishTargetConfig `yaml:"backup_copies,omitempty"`
		// The officers may export the keys of issuers, OCSP responders and timestamps.
		ExportCAKeys bool `yaml:"export_ca_keys,omitempty"`
	} `yaml:"hsm"`
	ACME struct {
		Validation ValidationConfig `yaml:"validation"`
		Names      NamesConfig      `yaml:"names"`
		// Key of purpose secret from which the nonce key is derived; empty: it is in the database.
		NonceSecret string `yaml:"nonce_secret,omitempty"`
	} `yaml:"acme"`
	OIDC *OIDCConfig `yaml:"oidc,omitempty"` // nil: no OIDC sign-in
	// Clients of cfssl may authenticate with a key derived from their API token.
	CfsslAuth bool `yaml:"cfssl_auth,omitempty"`
	// How many certificates from a search one person may revoke at once: 100 (default); -1: unlimited. More need the
	// officers' approval.
	RevokeAlone int           `yaml:"revoke_alone,omitempty"`
	Enrol       EnrolConfig   `yaml:"enrol,omitempty"`
	Proxy       ProxyConfig   `yaml:"proxy,omitempty"`
	Notices     NoticesConfig `yaml:"notices,omitempty"`
	Signing     SigningConfig `yaml:"signing,omitempty"`
	Sealing     SealingConfig `yaml:"sealing,omitempty"`
	Publish     PublishConfig `yaml:"publish,omitempty"`
	Owners      []OwnerConfig `yaml:"owners,omitempty"` // name owners: each is notified of every certificate for their names

	files          []string // see [Config.Files]
	databaseSecret []byte   // see [Config.HoldDatabaseSecret]

	held map[string]hsmconfig.Secret // PINs that were read while the process still had access, see [Config.BecomeServiceUser]

	operator  *operator // set in an operator's command of an installation with a signer
	onlyTries bool      // see [Config.LeaveSignerAlone]
}

// OIDCConfig is an OpenID provider with which people sign in at the console.
type OIDCConfig struct {
	Issuer       string              `yaml:"issuer"` // as the provider names itself
	ClientID     string              `yaml:"client_id"`
	ClientSecret string              `yaml:"client_secret"` // file:PATH, env:NAME, credential:NAME
	GroupsClaim  string              `yaml:"groups_claim,omitempty"`
	UserClaim    string              `yaml:"username_claim,omitempty"`
	Scopes       []string            `yaml:"scopes,omitempty"`
	Roles        map[string][]string `yaml:"roles"` // by group
	// Special-purpose CIDRs (loopback, link-local) in which the provider is allowed.
	AllowNetworks []string `yaml:"allow_networks,omitempty"`
}

// OIDCProvider returns the typed form; nil if there is none. In dev it may be on this machine.
func (c *Config) OIDCProvider(network *egress.Network, dev bool) (*oidc.Provider, error) {
	o := c.OIDC
	if o == nil {
		return nil, nil
	}

	read, err := Secret(o.ClientSecret)
	if err != nil {
		return nil, fmt.Errorf("oidc.client_secret: %w", err)
	}
	text, err := read()
	if err != nil {
		return nil, fmt.Errorf("oidc.client_secret: %w", err)
	}

	roles := map[string][]rbac.Assignment{}
	for group, texts := range o.Roles {
		for _, t := range texts {
			a, err := rbac.ParseAssignment(t)
			if err != nil {
				return nil, fmt.Errorf("oidc.roles.%s: %w", group, err)
			}
			roles[group] = append(roles[group], a)
		}
	}

	g, err := Guard(network, "oidc.allow_networks", o.AllowNetworks)
	if err != nil {
		return nil, err
	}

	return oidc.New(oidc.Config{
		Client:       g.Client(10 * time.Second),
		Issuer:       o.Issuer,
		ClientID:     o.ClientID,
		ClientSecret: text,
		GroupsClaim:  o.GroupsClaim,
		UserClaim:    o.UserClaim,
		Scopes:       o.Scopes,
		Roles:        roles,
		RedirectURL:  strings.TrimSuffix(c.PublicURL, "/") + "/console/oidc/callback",
		Loopback:     dev,
	})
}

// RevokeAloneLimit returns the typed form of revoke_alone; 0: any number.
func (c *Config) RevokeAloneLimit() int {
	switch {
	case c.RevokeAlone == 0:
		return 100
	case c.RevokeAlone < 0:
		return 0
	}
	return c.RevokeAlone
}

// LedgerConfig is where the ledger leaves traces outside the database.
type LedgerConfig struct {
	Domain  string   `yaml:"domain"`          // operator domain; default: host of public_url
	Journal string   `yaml:"journal"`         // intent journal, on a different disk from the database
	Sweep   string   `yaml:"sweep,omitempty"` // how often the promises are checked: 10s (default); 100ms to 1m
	Anchors []string `yaml:"anchors"`         // file:PATH, append-only; syslog:unix:/dev/log, syslog:udp:HOST:PORT, syslog:tcp:HOST:PORT
	// How long clients' addresses and what they asked for are retained: 7y (default), 90d, 36h.
	RetainPersonal string `yaml:"retain_personal,omitempty"`
	// Source of the database secret, the same on all nodes; empty: the file beside the journal, which a server on SQLite creates.
	Secret string `yaml:"secret,omitempty"`

	Witnesses     []WitnessConfig `yaml:"witnesses,omitempty"`
	AllowNetworks []string        `yaml:"allow_networks,omitempty"` // special-purpose CIDRs allowed for witnesses: loopback, link-local
}

// Retention returns the typed form of retain_personal.
func (c *LedgerConfig) Retention() (time.Duration, error) {
	text := c.RetainPersonal
	if text == "" {
		return audit.DefaultRetain, nil
	}

	units := map[byte]time.Duration{'h': time.Hour, 'd': 24 * time.Hour, 'y': 365 * 24 * time.Hour}
	unit, known := units[text[len(text)-1]]
	n, err := strconv.ParseUint(text[:len(text)-1], 10, 32)
	const longest = 100 * 365 * 24 * time.Hour
	if !known || err != nil || n == 0 || n > uint64(longest/unit) {
		return 0, fmt.Errorf(
			"ledger.retain_personal: %q is not a duration from 1h to 100y; write a whole number with h, d or y, e.g. 7y or 90d",
			text)
	}

	return time.Duration(n) * unit, nil
}

// ValidationConfig says how ACME challenges are checked.
type ValidationConfig struct {
	HTTPPort      int      `yaml:"http_port"`
	TLSPort       int      `yaml:"tls_port,omitempty"` // of tls-alpn-01; 0: the RFC's, 443
	Resolvers     []string `yaml:"resolvers"`          // host:port; default: the system's
	AllowNetworks []string `yaml:"allow_networks"`     // CIDRs that may be reached besides public and private ones
	DenyNetworks  []string `yaml:"deny_networks"`      // CIDRs that may not: those of HSMs and databases
}

// NamesConfig says which names may be ordered. A domain stands for itself and its subdomains, a CIDR for its addresses.
type NamesConfig struct {
	Permit []string `yaml:"permit"` // empty: all
	Deny   []string `yaml:"deny"`
}

// ValidationNetworks returns the typed form of a list of networks.
func ValidationNetworks(key string, list []string) ([]netip.Prefix, error) {
	out, err := networksAt("acme.validation."+key, list)
	if err != nil {
		return nil, exit.Errorf(exit.Config, "config: %w", err)
	}
	return out, nil
}

func networksAt(key string, list []string) ([]netip.Prefix, error) {
	var out []netip.Prefix
	for i, s := range list {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return nil, fmt.Errorf("%s[%d]: %q is not a network; use e.g. 10.0.0.0/8", key, i, s)
		}
		out = append(out, p)
	}
	return out, nil
}

// Anchors returns the file of anchored checkpoints, or "", and the log systems that get each.
func (c *Config) Anchors() (file string, logs []*audit.Syslog, err error) {
	for i, a := range c.Ledger.Anchors {
		kind, where, _ := strings.Cut(a, ":")
		switch {
		case kind == "file" && where != "" && file == "":
			file = where
		case kind == "file" && where != "":
			return "", nil, fmt.Errorf("ledger.anchors[%d]: one file is supported; keep one", i)
		case kind == "syslog":
			l, err := audit.NewSyslog(where, egress.Dial)
			if err != nil {
				return "", nil, fmt.Errorf("ledger.anchors[%d]: %w", i, err)
			}
			logs = append(logs, l)
		default:
			return "", nil, fmt.Errorf(
				"ledger.anchors[%d]: %q is unknown; allowed: file:PATH, syslog:unix:/dev/log, syslog:udp:HOST:PORT, syslog:tcp:HOST:PORT",
				i, a)
		}
	}

	return file, logs, nil
}

// SweepInterval returns the time between sweeper runs, or 0 if the setting is invalid.
func (c *Config) SweepInterval() time.Duration {
	if c.Ledger.Sweep == "" {
		return 10 * time.Second
	}
	d, err := time.ParseDuration(c.Ledger.Sweep)
	if err != nil || d < 100*time.Millisecond || d > time.Minute {
		return 0
	}
	return d
}

// Host returns the host of public_url.
func (c *Config) Host() string { return HostOfURL(c.PublicURL) }

// HostOfURL returns the host name of a URL, or "" if it cannot be parsed.
func HostOfURL(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// Domain returns the operator domain in the ledger's origin.
func (c *Config) Domain() string {
	if c.Ledger.Domain != "" {
		return c.Ledger.Domain
	}
	return c.Host()
}

// Names of what genesis makes.
const (
	RootName     = "root"
	IssuingName  = "issuing"
	DocumentName = "document"
)
