package config

import (
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"chancery/admin/oidc"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/internal/egress"
	"chancery/internal/exit"
	"chancery/signing/signapi"
)

// Config is the configuration file. Unknown keys are errors.
type Config struct {
	// Features lists what the server offers besides X.509 certificates through its API and console: any of `acme`, `signing`,
	// `encryption`, `devices`, `ssh` and `vault`. With `[]`, none is on. Default: `all`.
	//
	//	features: [acme, signing]
	Features *[]string `yaml:"features,omitempty"`

	// Listen holds the addresses on which the server listens, each as HOST:PORT.
	//
	//	listen:
	//	  https: 10.0.0.10:443
	//	  metrics: 127.0.0.1:9190
	Listen struct {
		// HTTPS serves ACME, the API, the console and the manual. Default: `0.0.0.0:443`.
		HTTPS string `yaml:"https"`

		// HTTP serves CRLs, OCSP and CA certificates. These are signed, so they need no TLS. Default: `0.0.0.0:80`.
		HTTP string `yaml:"http"`

		// Metrics serves metrics for Prometheus. They need no authentication, so restrict who can reach this address.
		Metrics string `yaml:"metrics,omitempty"`

		// Admin serves the API to programs that authenticate with a client certificate.
		Admin string `yaml:"admin,omitempty"`

		// Programs serves the Vault-compatible API to programs that log in with a client certificate.
		Programs string `yaml:"programs,omitempty"`

		// EST serves EST to devices, which may present a client certificate. Devices need this listener to renew.
		EST string `yaml:"est,omitempty"`
	} `yaml:"listen"`

	// PublicURL is the address at which clients reach ACME, the API and the console, as `https://HOST[:PORT]`. Its host goes into the
	// server's own certificate. This setting is required.
	//
	//	public_url: https://ca.example.internal
	PublicURL string `yaml:"public_url"`

	// EarlierURLs lists previous values of `public_url` that still lead to this server. The server's certificate names their hosts too,
	// and CI tokens may have them as their audience. See docs/operating/high-availability.md.
	//
	//	earlier_urls: [https://pki.example.internal]
	EarlierURLs []string `yaml:"earlier_urls,omitempty"`

	// ServerNames lists further DNS names and IP addresses for the server's certificate, such as the name of a Kubernetes Service. The
	// REST API and the Vault-compatible API answer under any name. ACME and passkeys work only at `public_url`.
	//
	//	server_names: [chancery.pki.svc, 10.0.0.10]
	ServerNames []string `yaml:"server_names,omitempty"`

	// PublicHTTPURL is the base of the CRL and issuer URLs that are written into certificates, as `http://HOST[:PORT]`. By default it
	// has the host of `public_url` and the port of `listen.http`.
	//
	//	public_http_url: http://crl.example.internal
	PublicHTTPURL string `yaml:"public_http_url"`

	// NodeID is this server's name in the audit log, with at most 64 characters. Servers that share a database need different names.
	// Write `env:NAME` to read the name from an environment variable, so that they can share one file. Default: `ca-1`.
	//
	//	node_id: ca-east
	NodeID string `yaml:"node_id"`

	// Database is `sqlite:/PATH`, without parameters, or `postgres://USER@HOST/DATABASE`, with the password in `.pgpass`. See
	// docs/operating/high-availability.md. Default: `sqlite:/var/lib/chancery/chancery.db`.
	//
	//	database: postgres://ca@db.example.internal/ca
	Database string `yaml:"database"`

	// DatabaseWithout lists the PostgreSQL settings that may be off: `fsync`, `full_page_writes` or both. The server otherwise refuses
	// such a database. Use this only if the storage below PostgreSQL makes every commit durable without them.
	DatabaseWithout []string `yaml:"database_without,omitempty"`

	// Ledger configures the audit log.
	//
	//	ledger:
	//	  journal: /srv/disk2/chancery/intents
	//	  anchors: [file:/srv/disk2/chancery/checkpoints, syslog:tcp:logs.example.internal:514]
	//	  secret: credential:database-secret
	//	  witnesses:
	//	    - url: https://witness.example.org
	//	      public_key: witness.example.org+2117e12c+BFDYWOCYXsx/YEGKrwzFq1h/QsJXCohAlanozKzQ9lRc
	Ledger LedgerConfig `yaml:"ledger"`

	// Archive moves old history out of the database, so that the database stops growing. See docs/operating/archive.md.
	//
	//	archive:
	//	  after: 90d
	//	  folder: /srv/archive/chancery
	Archive ArchiveConfig `yaml:"archive,omitempty"`

	// Backup configures the daily backup of the database, the journals, the configuration file and the wrapped keys. See
	// docs/operating/backup.md.
	//
	//	backup:
	//	  encrypt_to: [/etc/chancery/recovery.key.pub]
	//	  to:
	//	    - {name: other-site, folder: /mnt/other-site/chancery}
	//	    - name: osaka
	//	      s3: {endpoint: "https://s3.ap-northeast-3.amazonaws.com", region: ap-northeast-3, bucket: ca-backups}
	Backup BackupConfig `yaml:"backup,omitempty"`

	// HSM configures the HSMs. At least one entry in `hsm.members` is required. See docs/operating/hsms.md.
	//
	//	hsm:
	//	  signer: /run/chancery-hsm/socket
	//	  members:
	//	    - name: alpha
	//	      uri: pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=ca-alpha
	//	      pin: credential:alpha-pin
	//	      so_pin: file:/run/chancery-hsm/so-pins/alpha-so-pin
	//	    - name: beta
	//	      module: /opt/vendor/lib/libpkcs11.so
	//	      token: ca-beta
	//	      pin: credential:beta-pin
	//	      replication: native
	//	  backups:
	//	    - name: far
	//	      uri: pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=ca-far
	//	      pin: credential:far-pin
	//	      so_pin: file:/run/chancery-hsm/so-pins/far-so-pin
	HSM struct {
		// Signer is the socket of the signer, a separate service that keeps the PINs from the server. With the value `child`, the server
		// starts the signer itself, under its own user, and `chancery status` reports that as a weakness. `chancery init` requires this
		// setting; for an existing CA that lacks it, `child` applies. See docs/operating/signer.md.
		Signer string `yaml:"signer,omitempty"`

		// SignerFolder is where a separate signer keeps its journals and its identity key. By default this is `/var/lib/chancery-hsm`.
		SignerFolder string `yaml:"signer_folder,omitempty"`

		// Members lists the HSMs that hold the keys.
		Members []HSMConfig `yaml:"members"`

		// Backups lists the backup HSMs: tokens outside the cluster for which every key is wrapped. They cannot have PIN shares,
		// `replication`, `role`, `sessions` or `weak_unwrap`. The list is read again on each use, so it needs no restart. See
		// docs/operating/backup.md.
		Backups []HSMConfig `yaml:"backups,omitempty"`

		// BackupDir is a directory that gets a backup manifest, the file with the wrapped keys, every day. The latest 30 are kept. The
		// server also tests every backed-up key once a day, if the backup HSM is connected. With `backup.to`, the default is the
		// directory `manifests` beside the journals.
		BackupDir string `yaml:"backup_dir,omitempty"`

		// BackupCopies lists other sites that get each daily manifest. Each copy is read back, a failed one is retried every ten
		// minutes, and none is deleted. `publish.allow_networks` applies to them.
		BackupCopies []PublishTargetConfig `yaml:"backup_copies,omitempty"`

		// ExportCAKeys lets the officers export the keys of CAs, OCSP responders and timestamp authorities. See docs/operating/keys.md.
		// Default: `false`.
		ExportCAKeys bool `yaml:"export_ca_keys,omitempty"`
	} `yaml:"hsm"`

	// ACME configures the ACME server. See docs/certificates/acme.md.
	//
	//	acme:
	//	  names:
	//	    permit: [example.internal, 10.0.0.0/8]
	//	    deny: [admin.example.internal]
	//	  validation:
	//	    resolvers: ["10.0.0.53:53", "10.0.1.53:53"]
	//	    deny_networks: [10.0.9.0/24]
	ACME struct {
		// Validation specifies how the server checks that a client controls a name.
		Validation ValidationConfig `yaml:"validation"`

		// Names restricts the names that ACME clients may order. A provisioner named `default` replaces this setting.
		Names NamesConfig `yaml:"names"`

		// NonceSecret is the name of a key with the purpose `secret`. The key that protects ACME nonces is then derived from it at each
		// start. Without this setting, that key is kept in the database.
		NonceSecret string `yaml:"nonce_secret,omitempty"`
	} `yaml:"acme"`

	// OIDC configures single sign-on (SSO) with an OpenID Connect provider. See docs/operating/users.md.
	//
	//	oidc:
	//	  issuer: https://idp.example.internal
	//	  client_id: chancery
	//	  client_secret: credential:oidc
	//	  scopes: [groups]
	//	  roles:
	//	    pki-desk: [registration-officer]
	//	    audit: [auditor]
	OIDC *OIDCConfig `yaml:"oidc,omitempty"`

	// CfsslAuth accepts cfssl auth keys, which are derived from API tokens, so that cfssl clients can get certificates. Default:
	// `false`.
	CfsslAuth bool `yaml:"cfssl_auth,omitempty"`

	// RevokeAlone is the largest number of certificates that one caller may revoke with a search, without the officers' approval. -1
	// means no limit. Default: `100`.
	RevokeAlone int `yaml:"revoke_alone,omitempty"`

	// Enrol configures EST and SCEP. The rules for devices are in provisioners. See docs/certificates/devices.md.
	//
	//	enrol:
	//	  est_url: https://est.example.internal
	//	  intune_secrets:
	//	    3f2b8c1e-7a54-4d09-9c66-0b1d5e8a2f47: credential:intune
	Enrol EnrolConfig `yaml:"enrol,omitempty"`

	// Proxy is the proxy for the server's own HTTP requests. See docs/operating/high-availability.md.
	//
	//	proxy:
	//	  url: http://proxy.example.internal:3128
	//	  direct: [example.internal, 10.0.0.0/8]
	Proxy ProxyConfig `yaml:"proxy,omitempty"`

	// Notices configures notifications about expiring certificates and other problems. See docs/operating/monitoring.md.
	//
	//	notices:
	//	  targets:
	//	    - name: ops
	//	      url: https://hooks.example.internal/chancery
	//	      secret: credential:ops-webhook
	//	      events: [certificate.expiring, ledger.alarm]
	//	    - {name: chat, url: "file:/etc/chancery/chat.url", format: slack}
	//	    - name: pay-team
	//	      smtp:
	//	        address: mail.example.internal:587
	//	        from: Chancery <ca@example.internal>
	//	        to: [pay@example.internal]
	Notices NotificationsConfig `yaml:"notices,omitempty"`

	// Signing configures timestamps and uploads. See docs/signing/keys.md.
	Signing SigningConfig `yaml:"signing,omitempty"`

	// Encryption configures encryption.
	Encryption EncryptionConfig `yaml:"sealing,omitempty"`

	// Publish uploads a copy of each CRL to other hosts. See docs/certificates/revocation.md.
	//
	//	publish:
	//	  targets:
	//	    - {name: web, url: "https://crl.example.internal/upload", bearer: "credential:crl-token"}
	//	    - {name: share, folder: /mnt/www/crl}
	Publish PublishConfig `yaml:"publish,omitempty"`

	// Owners lists who is responsible for which names. An owner is notified about the certificates for those names.
	//
	//	owners:
	//	  - names: [pay.example.internal, 10.20.0.0/16, "@pay.example.internal"]
	//	    target: pay-team
	Owners []OwnerConfig `yaml:"owners,omitempty"`

	files          []string // see [Config.Files]
	databaseSecret []byte   // see [Config.HoldDatabaseSecret]

	held map[string]hsmconfig.Secret // PINs that were read while the process still had access, see [Config.BecomeServiceUser]

	operator     *operator // set in an operator's command of an installation with a signer
	onlyTries    bool      // see [Config.LeaveSignerAlone]
	childRunning bool      // see [Config.ForServer]
}

// OIDCConfig is an OpenID provider with which users sign in at the console.
type OIDCConfig struct {
	// Issuer is the issuer URL of the provider.
	Issuer string `yaml:"issuer"`

	// ClientID is the client ID under which you registered Chancery with the provider.
	ClientID string `yaml:"client_id"`

	// ClientSecret is the client secret. It is a secret reference.
	ClientSecret string `yaml:"client_secret"`

	// GroupsClaim is the claim that lists a user's groups. Write a nested claim as a JSON pointer, such as Keycloak's
	// `/realm_access/roles`. Default: `groups`.
	GroupsClaim string `yaml:"groups_claim,omitempty"`

	// UserClaim is the claim with the name under which a user logs in by SSH, such as `email`. Users must not be able to change it.
	// Without this setting, single sign-on users have no such name.
	UserClaim string `yaml:"username_claim,omitempty"`

	// Scopes lists the scopes to request in addition to `openid`.
	Scopes []string `yaml:"scopes,omitempty"`

	// Roles lists, for each group, the roles that its members get.
	Roles map[string][]string `yaml:"roles"`

	// AllowNetworks lists the special-purpose networks, such as loopback or link-local, in which the provider may be.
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
	return c.newOIDCProvider(network, dev, text)
}

// CheckOIDC is [Config.OIDCProvider] for a command that may be unable to read the client's secret.
func (c *Config) CheckOIDC(network *egress.Network, dev bool) error {
	if c.OIDC == nil {
		return nil
	}
	if _, err := Secret(c.OIDC.ClientSecret); err != nil {
		return fmt.Errorf("oidc.client_secret: %w", err)
	}

	_, err := c.newOIDCProvider(network, dev, "not read")
	return err
}

func (c *Config) newOIDCProvider(network *egress.Network, dev bool, secret string) (*oidc.Provider, error) {
	o := c.OIDC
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
		ClientSecret: secret,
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

// LedgerConfig is where the audit log leaves traces outside the database.
type LedgerConfig struct {
	// Domain is the domain in the name of the audit log, which every signed checkpoint carries. It is fixed when the CA is created. By
	// default it is the host of `public_url`.
	Domain string `yaml:"domain"`

	// Journal is the file in which each use of a key is recorded before it happens, so that the server notices if the database loses
	// entries. Put it on a different disk from the database. Default: `/var/lib/chancery-journal/intents`.
	Journal string `yaml:"journal"`

	// Sweep is how often the server checks new entries of its audit log, from `100ms` to `1m`. Default: `10s`.
	Sweep string `yaml:"sweep,omitempty"`

	// Anchors lists where each signed checkpoint is copied, so that nobody can rewrite the audit log unnoticed: `file:/PATH` (at most
	// one), `syslog:unix:/dev/log`, `syslog:udp:HOST:PORT` or `syslog:tcp:HOST:PORT`. By default this is the file `checkpoints` beside
	// the journal.
	Anchors []string `yaml:"anchors"`

	// RetainPersonal is how long new entries keep personal data, such as client addresses: a whole number with `h`, `d` or `y`, from
	// `1h` to `100y`. Default: `7y`.
	RetainPersonal string `yaml:"retain_personal,omitempty"`

	// Secret is a reference to the database secret, which must be the same on all nodes. By default the secret is in the file whose
	// name is the journal's path followed by `.secret`. A new CA creates that file. See
	// docs/operating/database-secret.md.
	Secret string `yaml:"secret,omitempty"`

	// Witnesses lists other people's services that cosign each checkpoint. See docs/security/witnesses.md.
	Witnesses []WitnessConfig `yaml:"witnesses,omitempty"`

	// AllowNetworks lists the special-purpose networks, such as loopback or link-local, in which a witness may be.
	AllowNetworks []string `yaml:"allow_networks,omitempty"`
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
	// HTTPPort is the port to which the server connects for the http-01 challenge. Default: `80`.
	HTTPPort int `yaml:"http_port"`

	// TLSPort is the port for the tls-alpn-01 challenge. Default: `443`.
	TLSPort int `yaml:"tls_port,omitempty"`

	// Resolvers lists DNS servers, as HOST:PORT, to use instead of the system's. The next server is asked after 2 seconds, and the
	// first answer within 10 seconds counts. Waiting for them can add 20 seconds to the 10 seconds that a validation may take.
	Resolvers []string `yaml:"resolvers"`

	// AllowNetworks lists special-purpose networks that validation may reach, such as loopback, link-local or `100.64.0.0/10`. Public
	// and private addresses are always allowed, unless they are denied.
	AllowNetworks []string `yaml:"allow_networks"`

	// DenyNetworks lists networks that validation must not reach, such as those of HSMs and databases. The most specific match in the
	// two lists wins, and `deny_networks` wins a tie.
	DenyNetworks []string `yaml:"deny_networks"`
}

// NamesConfig says which names may be ordered. A domain stands for itself and its subdomains, a CIDR for its addresses.
type NamesConfig struct {
	// Permit lists the allowed domains, with their subdomains, and networks. If it is empty, every name that is not denied is allowed.
	Permit []string `yaml:"permit"`

	// Deny lists the forbidden domains and networks.
	Deny []string `yaml:"deny"`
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

// Domain returns the operator domain in the audit log's origin.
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
	DocumentName = signapi.DefaultKey
)
