package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/pprof"
	"strings"
	"syscall"
	"time"

	"github.com/goccy/go-yaml"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/dbstore/tables"
	"chancery/feature"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/softhsm"
	"chancery/hsmstore/softhsm/distro"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
	"chancery/internal/safefile"
	"chancery/web/landing"
)

// devHSMs are the HSMs that chancery dev makes, on SoftHSM.
var devHSMs = []string{"alpha", "beta"}

// devQuorum is M of the two officers that chancery dev makes.
const devQuorum = 2

// DevCA is a complete CA on SoftHSM and SQLite in one folder, for evaluation and for tests.
type DevCA struct {
	Dir         string
	HTTPS, HTTP string                 // addresses to listen on
	Overlay     string                 // configuration file that overrides the folder's own, or ""
	CPUProfile  string                 // file for a CPU profile, or ""
	Approve     bool                   // the development officers approve every request
	Program     string                 // how the banner spells this program in commands
	Out         io.Writer              // for the banner
	FlagGiven   func(flag string) bool // whether the user gave "https" or "http"; nil: neither
	// Progress shows a long step until done is called; nil: nothing is shown.
	Progress func(step string) (done func())
	// HTTPSSocket and HTTPSocket already listen on HTTPS and HTTP, and Run takes them over; nil: it opens its own.
	HTTPSSocket, HTTPSocket *os.File

	before []byte // the configuration before this start; nil: there was none
}

// Run makes the CA on the first start, and serves it until ctx is done.
func (d *DevCA) Run(ctx context.Context, o Options) error {
	dir, err := filepath.Abs(d.Dir)
	if err != nil {
		return err
	}
	d.Dir = dir
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("cannot create folder %s: %w; name one that this user may write to with --dir", dir, exit.RootCause(err))
	}
	unlock, err := LockFolder(dir)
	if err != nil {
		return err
	}
	defer unlock()
	if err := d.writeConfig(); err != nil {
		return err
	}
	cfg, err := config.Load(d.path("chancery.yaml"), d.Overlay)
	if err != nil {
		return err
	}
	if err := errors.Join(cfg.Check(), cfg.Signing.CheckNoWorkloads()); err != nil {
		return err
	}
	if err := checkSoftHSM(cfg); err != nil { // the next start must look for the module again
		return errors.Join(err, d.restoreConfig())
	}
	n, err := newNode(cfg, o)
	if err != nil {
		return err
	}

	l, err := n.listen(d.HTTPSSocket, d.HTTPSocket)
	if err != nil { // the next start must not reuse an unavailable address
		return errors.Join(err, d.restoreConfig())
	}
	if l.est == nil && n.on.Has(feature.Devices) {
		if l.est, err = d.listenForEST(cfg.Listen.HTTPS); err != nil {
			l.close()
			return err
		}
	}
	if l.admin == nil { // so that cert renew works; it asks the server for the port
		host, _, _ := net.SplitHostPort(cfg.Listen.HTTPS)
		if l.admin, err = listenOn("listen.admin", net.JoinHostPort(host, "0"), nil); err != nil {
			l.close()
			return err
		}
	}
	defer l.close()

	n.dev = true
	n.sockets = l
	n.settings = []string{d.path("chancery.yaml"), d.Overlay}
	n.reload = func() (*config.Config, error) { return config.Load(d.path("chancery.yaml"), d.Overlay) }
	if err := checkNoListsPending(cfg); err != nil {
		return err
	}
	s, err := n.awaitDatabase(ctx, func(ctx context.Context) (*openCA, error) { return d.open(ctx, n) })
	if err != nil {
		return err
	}

	page := landingPage(s.authority.Registry, d.certbot(cfg))
	if d.CPUProfile != "" {
		f, err := os.Create(d.CPUProfile)
		if err != nil {
			return errors.Join(err, s.close())
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return errors.Join(err, s.close())
		}
		defer pprof.StopCPUProfile()
	}
	link, err := s.firstLink(ctx)
	if err != nil {
		return errors.Join(err, s.close())
	}

	shortcuts := &devShortcuts{ca: s, approveAll: d.Approve, wantsBackup: make(chan struct{}, 1)}
	shortcuts.devOfficers = devOfficers{dir: d.Dir, log: s.log}
	err = s.serve(ctx, l, page, shortcuts, func() {
		shortcuts.start(ctx)
		d.banner(n, page, link)
	})
	return errors.Join(err, s.close())
}

func (d *DevCA) path(elem ...string) string {
	return filepath.Join(append([]string{d.Dir}, elem...)...)
}

// LockFolder lets one server at a time use a folder.
func LockFolder(dir string) (unlock func(), err error) {
	lock, err := safefile.TryLockFile(filepath.Join(dir, "lock"))
	if errors.Is(err, safefile.ErrLocked) {
		return nil, fmt.Errorf("another chancery is using %s; stop it first or name another folder with --dir", dir)
	}
	if err != nil {
		return nil, fmt.Errorf("folder %s is not writable: %w; make it writable for this user or name another with --dir",
			dir, exit.RootCause(err))
	}
	return func() { lock.Close() }, nil
}

// writeConfig writes DIR/chancery.yaml on the first start. Later it changes the addresses there that the caller names.
func (d *DevCA) writeConfig() (err error) {
	d.before, err = os.ReadFile(d.path("chancery.yaml"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	for name, addr := range map[string]string{"--https": d.HTTPS, "--http": d.HTTP} {
		if _, port, err := net.SplitHostPort(addr); err != nil || port == "0" {
			return exit.Errorf(exit.Usage, "%s %q is not an address; write host:port, e.g. 127.0.0.1:8443", name, addr)
		}
	}

	if d.before != nil {
		return d.readdress()
	}

	var c config.Config
	c.Listen.HTTPS, c.Listen.HTTP = d.HTTPS, d.HTTP
	c.PublicURL = "https://" + devHost(d.HTTPS)
	c.PublicHTTPURL = "http://" + devHost(d.HTTP)
	c.NodeID = "dev"
	c.Database = "sqlite:" + d.path("chancery.db")
	c.Ledger.Journal = d.path("journal", "intents")
	c.Ledger.Anchors = []string{"file:" + d.path("journal", "checkpoints")}

	for _, name := range devHSMs {
		c.HSM.Members = append(c.HSM.Members, devHSM(d.Dir, name))
	}

	c.ACME.Validation = config.ValidationConfig{HTTPPort: 5002, TLSPort: 5001, AllowNetworks: []string{"127.0.0.0/8", "::1/128"}}
	b, err := yaml.Marshal(c)
	if err != nil {
		return err
	}

	head := "# Written once by chancery dev; edit as you like. Keys: docs/reference/settings.md.\n"
	return safefile.Write(d.path("chancery.yaml"), append([]byte(head), b...), 0o600)
}

// devHSM returns the configuration of a SoftHSM token in a folder of chancery dev.
func devHSM(dir, name string) config.HSMConfig {
	base := filepath.Join(dir, "hsm", name)
	module, _ := distro.Module() // checkSoftHSM reports a missing module, unless an overlay names other HSMs
	return config.HSMConfig{
		Name:   name,
		Module: module,
		Token:  config.DevTokenLabel + name,
		PIN:    "file:" + filepath.Join(base, "pin"),
		SOPIN:  "file:" + filepath.Join(base, "so-pin"),
		Env:    map[string]string{"SOFTHSM2_CONF": filepath.Join(base, "softhsm2.conf")},
	}
}

// checkSoftHSM returns an error if an HSM needs a SoftHSM module that is missing.
func checkSoftHSM(cfg *config.Config) error {
	for _, m := range cfg.HSM.Members {
		if !distro.IsModule(m.Module) {
			continue
		}
		if _, err := os.Stat(m.Module); errors.Is(err, fs.ErrNotExist) {
			return exit.Errorf(exit.HSM, "HSM %s: %v", m.Name, protocol.CheckModule(m.Module))
		}
	}
	return nil
}

// readdress changes addresses in the configuration, and the URLs that follow from them. Other edits are preserved.
func (d *DevCA) readdress() error {
	c, err := config.Load(d.path("chancery.yaml"), "")
	if err != nil || d.FlagGiven == nil {
		return err
	}

	var pairs []string
	for _, one := range []struct{ flag, scheme, was, now string }{
		{"https", "https://", c.Listen.HTTPS, d.HTTPS}, {"http", "http://", c.Listen.HTTP, d.HTTP},
	} {
		if d.FlagGiven(one.flag) {
			pairs = append(pairs, one.scheme+devHost(one.was), one.scheme+devHost(one.now), one.was, one.now)
		}
	}

	text := strings.NewReplacer(pairs...).Replace(string(d.before)) // in one pass, as addresses can be swapped
	if text == string(d.before) {
		return nil
	}

	return safefile.Write(d.path("chancery.yaml"), []byte(text), 0o600)
}

// restoreConfig puts the configuration back as it was before this start; nil: there was none.
func (d *DevCA) restoreConfig() error {
	if d.before == nil {
		return os.Remove(d.path("chancery.yaml"))
	}
	now, err := os.ReadFile(d.path("chancery.yaml"))
	if err != nil || string(now) == string(d.before) {
		return err
	}
	return safefile.Write(d.path("chancery.yaml"), d.before, 0o600)
}

// devHost returns how a browser on this machine names an address: passkeys and certificates need a name, not 127.0.0.1.
func devHost(addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	if host == "127.0.0.1" || everyAddress(addr) {
		host = "localhost"
	}
	return net.JoinHostPort(host, port)
}

// everyAddress reports whether an address to listen on stands for all that this machine has.
func everyAddress(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "" || net.ParseIP(host).IsUnspecified()
}

// open opens the CA in the folder, and makes it first if there is none.
func (d *DevCA) open(ctx context.Context, n *node) (*openCA, error) {
	if err := os.MkdirAll(filepath.Dir(n.cfg.Ledger.Journal), 0o700); err != nil {
		return nil, err
	}

	token, err := LoadAdminToken(d.path("admin.token"))
	if err != nil {
		return nil, err
	}
	if err := d.tokens(ctx, n.cfg.ForOperator()); err != nil {
		return nil, err
	}
	if err := n.cfg.CheckSeparation(); err != nil {
		return nil, err
	}

	if err := d.create(ctx, *n, sha256.Sum256([]byte(token))); err != nil {
		return nil, err
	}

	opened, err := n.open(ctx, func(s *storage) (*openCA, error) { return s.openCA(ctx) })
	if err != nil {
		return nil, err
	}

	n.rootsFile = d.path("root.pem")
	return opened, nil
}

// create does what chancery init does, unless the CA is finished. The signer offers the server no genesis, so this is an operator's work.
func (d *DevCA) create(ctx context.Context, n node, tokenHash [32]byte) error {
	db, err := tables.Open(ctx, n.cfg.Database, n.cfg.DatabaseWithout...)
	if err != nil {
		return err
	}
	finished, err := GenesisFinished(ctx, db)
	if err := errors.Join(err, db.Close()); err != nil || finished {
		return err
	}

	n.serves = false
	n.cfg = n.cfg.ForOperator()
	created, err := n.open(ctx, func(s *storage) (*openCA, error) { return d.genesis(ctx, s, tokenHash) })
	if errors.Is(err, errGenesisWasOver) {
		return nil
	}
	if err != nil {
		return err
	}
	return created.close()
}

// genesis generates the officers' keys and then creates the CA. Later starts do not need the keys: officers may remove them.
func (d *DevCA) genesis(ctx context.Context, s *storage, tokenHash [32]byte) (*openCA, error) {
	userList, err := d.officers()
	if err != nil {
		return nil, err
	}
	if d.Progress != nil {
		done := d.Progress("generating keys, copying them to every HSM and verifying them")
		defer done()
	}
	return s.genesis(ctx, Founding{UserList: userList, TokenHash: tokenHash})
}

// tokens creates the SoftHSM tokens. While the audit log is empty nothing in them is of use: what a crash during the very first start left
// is recreated. The intent journal and the audit log are checked first, so that a lost database is not mistaken for an empty one.
func (d *DevCA) tokens(ctx context.Context, cfg *config.Config) error {
	empty, err := ledgerIsEmpty(ctx, cfg)
	if err != nil || !empty {
		return err
	}

	j, err := audit.OpenJournal(cfg.Ledger.Journal)
	if err != nil {
		return err
	}

	if err := j.Close(); err != nil {
		return err
	}
	if j.Base() > 0 {
		return fmt.Errorf(
			"the database %s is empty, but the intent journal records %d entries: the database was lost. Restore it; "+
				"or, to begin a new CA, name another folder with --dir", cfg.Database, j.Base())
	}

	if !cfg.HasChildSigner() {
		return exit.Errorf(exit.Config, "config: hsm.signer: chancery dev starts the signer of a new CA itself; remove the setting")
	}

	hsms, err := cfg.HSMs()
	if err != nil {
		return err
	}

	for i, m := range cfg.HSM.Members {
		if m.Env["SOFTHSM2_CONF"] != d.path("hsm", m.Name, "softhsm2.conf") {
			continue // a token of the user's own
		}
		if err := removeAll(ctx, d.path("hsm", m.Name)); err != nil {
			return fmt.Errorf("HSM %s: %w", m.Name, err)
		}

		if _, err := softhsm.WriteConfig(d.Dir, m.Name); err != nil {
			return fmt.Errorf("HSM %s: %w", m.Name, err)
		}
		if err := os.Remove(hsms[i].JournalPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := softhsm.InitToken(ctx, hsms[i], m.Token); err != nil {
			return fmt.Errorf("HSM %s: %w", m.Name, err)
		}
	}

	return nil
}

// removeAll removes a token's folder. A ceremony of a killed start may still write
// into it until its call into the module returns and it sees that its server is gone.
func removeAll(ctx context.Context, dir string) error {
	for end := time.Now().Add(15 * time.Second); ; {
		err := os.RemoveAll(dir)
		if !errors.Is(err, syscall.ENOTEMPTY) || time.Now().After(end) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// officers generates the two officers' keys on the first start and returns the user list. They vote on later sensitive operations.
func (d *DevCA) officers() (userList quorum.UserList, err error) {
	userList.Quorum = devQuorum
	for _, name := range devOfficerNames {
		path := d.path("officers", name+".pem")
		if info, err := os.Stat(path); err == nil && info.Size() == 0 { // a crash leaves this; see [safefile.WriteNew]
			if err := os.Remove(path); err != nil {
				return userList, err
			}
		}

		k, err := admin.LoadOfficerKey(name, path)
		if errors.Is(err, fs.ErrNotExist) {
			if k, err = admin.NewOfficerKey(name); err != nil {
				return userList, err
			}
			err = k.Save(path)
		}
		if err != nil {
			return userList, err
		}

		o, err := k.Officer()
		if err != nil {
			return userList, err
		}
		userList.Officers = append(userList.Officers, o)
	}

	return userList, nil
}

// certbot returns a ready-to-run command that gets a certificate, without root.
func (d *DevCA) certbot(c *config.Config) string {
	at := func(elem ...string) string { return plaintext.ShellQuote(d.path(elem...)) }
	return "REQUESTS_CA_BUNDLE=" + at("root.pem") + pastProxy(c.PublicURL) +
		" certbot certonly --non-interactive --agree-tos --register-unsafely-without-email --standalone" +
		fmt.Sprintf(" --http-01-port %d --server %s/acme/directory", c.ACME.Validation.HTTPPort, c.PublicURL) +
		" --config-dir " + at("certbot", "config") + " --work-dir " + at("certbot", "work") + " --logs-dir " + at("certbot", "logs") +
		" -d demo.localhost"
}

// pastProxy has certbot connect directly where the environment names a proxy, which could not reach it. Python's requests
// uses the proxy for localhost too, and honours the upper-case variable only if the lower-case one is unset
// (requests.utils.should_bypass_proxies).
func pastProxy(server string) string {
	u, err := url.Parse(server)
	if err != nil {
		return ""
	}
	for _, name := range []string{"https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"} {
		if os.Getenv(name) != "" {
			return " NO_PROXY=" + plaintext.ShellQuote(u.Hostname()) + " no_proxy=" + plaintext.ShellQuote(u.Hostname())
		}
	}
	return ""
}

func (d *DevCA) banner(n *node, l landing.Page, link string) {
	c := n.cfg
	directory := c.PublicURL + "/acme/directory"
	if !n.on.Has(feature.ACME) {
		directory = "none: the setting features is " + n.on.String()
	}

	fmt.Fprintf(d.Out, `Chancery is ready.
%s
  ACME directory    %s
  Root certificate  %s
  Root SHA-256      %s
  Start page        %s/
  Console           %s/console/
  Admin token       %s
  Data              %s
`, d.invitation(link), directory, d.path("root.pem"), l.RootFingerprint, c.PublicHTTPURL, c.PublicHTTPURL, d.path("admin.token"), d.Dir)

	if n.on.Has(feature.ACME) {
		install := ""
		if _, err := exec.LookPath("certbot"); err != nil {
			install = "   (certbot is not installed yet)"
		}

		fmt.Fprintf(d.Out, `
The first certificate, as this user:%s

  sudo apt-get install -y certbot
  %s
`, install, l.CertbotLine)
	}

	fmt.Fprintf(d.Out, `
Check the audit log at any time:

  %s audit verify --dir %s
`, d.Program, plaintext.ShellQuote(d.Dir))

	if everyAddress(c.Listen.HTTPS) {
		fmt.Fprintf(d.Out, `
The server listens on every address. If it runs in a container, the files above are in there, and its ports must be published
under the same numbers. On the host, with a copy of admin.token:

  curl -fsS -o root.pem %s/roots.pem
  chancery login %s --token-file admin.token --fingerprint %s
  chancery cert issue demo.localhost --out demo
`, c.PublicHTTPURL, c.PublicURL, l.RootFingerprint)
	}
}

// invitation tells the first user how to sign in to the console, and everybody if nothing waits for a vote.
func (d *DevCA) invitation(link string) (text string) {
	if link != "" {
		text = "\nOpen this link to sign in with a new passkey. It works once, within a day:\n\n  " + link + "\n"
	}
	if d.Approve {
		text += "\nThe development officers approve every request at once (--approve).\n"
	}
	return text
}

// firstLink returns a link for the first user at the console, while nobody has a passkey; "" when someone has. The secret from an earlier
// start is no longer known, so that link is revoked.
func (s *openCA) firstLink(ctx context.Context) (string, error) {
	e, err := s.offlineEnrolments(ctx)
	if err != nil {
		return "", err
	}
	userLists, err := e.Approvals.UserLists(ctx)
	if err != nil {
		return "", err
	}
	if userLists.Current().Enrolled() {
		return "", nil
	}

	before, err := e.List(ctx)
	if err != nil {
		return "", err
	}

	for _, old := range before {
		if old.Name == firstPerson && old.State == admin.EnrolmentOpen {
			err := e.Withdraw(ctx, old.ID, quorum.AdminToken, "")
			closedByAnotherNode := refusal.Is(err, refusal.Closed) // which starts at the same time
			if err != nil && !closedByAnotherNode {
				return "", err
			}
		}
	}

	var roles []rbac.Assignment
	for _, r := range rbac.Roles {
		if r != rbac.Auditor { // auditors change nothing
			roles = append(roles, rbac.Assignment{Role: r})
		}
	}

	secret, _, err := e.Open(ctx, firstPerson, roles, quorum.AdminToken, 0)
	if err != nil {
		return "", err
	}

	return s.cfg.PublicHTTPURL + "/console/enrol#" + secret, nil
}

// firstPerson is the name of the first console user in dev.
const firstPerson = "admin"
