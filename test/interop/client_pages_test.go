package interop

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"chancery/docs"
	"chancery/test/fake/nameserver"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
)

// enrolment is a CA that serves real ACME clients: with the lines of docs/clients/README.md, where a
// block of code with a second word ("sh enrol") is tested by that name within its section.
type enrolment struct {
	*site.Site
	dns *nameserver.Server
	tls int // port of tls-alpn-01

	mu    sync.Mutex
	hosts int
	used  map[string]bool // blocks of pages
}

const (
	clientPages = "../../docs/clients"
	acmeClients = "docs/clients/README.md"
)

// newEnrolment starts the CA. The provisioner guests requires an external account key; the default one lets clients choose a
// profile.
func newEnrolment(t *testing.T) *enrolment {
	e := &enrolment{Site: site.New(t), dns: nameserver.New(t), tls: ports.Free(t), used: map[string]bool{}}
	config := fmt.Sprintf("acme:\n  validation:\n    http_port: %d\n    tls_port: %d\n    resolvers: ['%s']\n",
		e.Challenge, e.tls, e.dns.Addr)
	if err := os.WriteFile(e.OverlayFile, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}

	e.Start()
	policies := filepath.Join(t.TempDir(), "provisioners")
	if err := os.Mkdir(policies, 0o755); err != nil {
		t.Fatal(err)
	}

	for name, text := range map[string]string{
		"default": "profiles: {tls-server: usual, short-lived: a few days}\n",
		"guests":  "external_account_required: true\n",
	} {
		if err := os.WriteFile(filepath.Join(policies, name+".yaml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	e.Decided("apply", "-f", filepath.Dir(policies))
	return e
}

// host is a machine with a client: its own address, names in a domain of its own, and a
// folder in the place of /etc, /var and the home.
type host struct {
	*site.Site // whose failures are this host's
	*enrolment
	name    string // and the anchor of its section in the page
	address string
	dir     string
	env     []string          // all that its programs get: no variable of the test reaches them
	profile string            // what the reader has typed into the shell before
	replace []string          // pairs, besides the usual ones
	binding map[string]string // in the place of KID and KEY
}

func (e *enrolment) host(t *testing.T, name string) *host {
	e.mu.Lock()
	defer e.mu.Unlock()

	e.hosts++
	own := *e.Site
	own.T = t
	h := &host{Site: &own, enrolment: e, name: name, address: fmt.Sprintf("127.0.1.%d", e.hosts), dir: t.TempDir()}
	for _, label := range []string{"www", "old", "apps"} {
		e.dns.Set(h.domain(label), h.address)
	}

	h.folder()
	h.env = []string{"HOME=" + h.dir, "XDG_CONFIG_HOME=" + h.dir, h.path()}
	h.install("systemctl", `echo "$*" >>`+h.write("systemctl.log", ""))
	return h
}

func (h *host) path() string { return "PATH=" + filepath.Join(h.dir, "bin") + ":" + os.Getenv("PATH") }

// install puts a shell script on the host's PATH.
func (h *host) install(name, script string) {
	h.T.Helper()
	if err := os.Chmod(h.write("bin/"+name, "#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		h.T.Fatal(err)
	}
}

// systemctl returns the calls of systemctl since it was last asked, one per line.
func (h *host) systemctl() string {
	calls := h.ReadFile(filepath.Join(h.dir, "systemctl.log"))
	h.write("systemctl.log", "")
	return calls
}

// enableTimer runs the page's block that installs the renewal script.
func (h *host) enableTimer() {
	h.T.Helper()
	h.do("timer")
	expect.Contains(h.T, "the calls of systemctl", h.systemctl(), "enable --now chancery-renew@"+h.name+".timer\n")
}

// runTimer runs the renewal script as systemd does: in /, without a terminal, and with no variable except PATH.
func (h *host) runTimer() (string, error) {
	cmd := exec.CommandContext(h.T.Context(), filepath.Join(h.dir, "bin", "chancery-renew-"+h.name))
	cmd.Dir = "/"
	cmd.Env = []string{h.path()}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// timerRenews checks that the timer leaves a certificate alone until makeDue is called, and then renews it and reloads the service.
func (h *host) timerRenews(file string, makeDue func()) {
	h.T.Helper()

	renews := func() bool {
		before := site.Certificate(h.T, file)
		if out, err := h.runTimer(); err != nil {
			h.T.Fatalf("the timer of %s: %v\n%s", h.name, err, out)
		}
		return site.Certificate(h.T, file).SerialNumber.Cmp(before.SerialNumber) != 0
	}

	h.systemctl()
	expect.Equal(h.T, "whether a fresh certificate is renewed", renews(), false)
	expect.Equal(h.T, "the calls of systemctl without a renewal", h.systemctl(), "")

	makeDue()
	expect.Equal(h.T, "whether a due certificate is renewed", renews(), true)
	expect.Equal(h.T, "the calls of systemctl after a renewal", h.systemctl(), "reload nginx\n")
}

// revoke makes a certificate due for clients that ask the CA about it.
func (h *host) revoke(c *x509.Certificate) {
	h.T.Helper()
	h.Command(0, "cert", "revoke", "--cause", "superseded", fmt.Sprintf("%x", c.SerialNumber.Bytes()))
}

func (h *host) domain(label string) string { return label + "." + h.name + ".internal" }

// text returns a block of the client's section, as it is on this host.
func (h *host) text(block string) string {
	h.T.Helper()

	section, _ := docs.Section(h.ReadFile(repo.Path(acmeClients)), h.name)
	for _, m := range tested.FindAllStringSubmatch(section, -1) {
		if m[1] != block {
			continue
		}

		h.mu.Lock()
		h.used[h.name+" "+block] = true
		h.mu.Unlock()
		ns, port, _ := strings.Cut(h.enrolment.dns.Addr, ":")
		text := strings.NewReplacer(append(h.replace,
			"https://ca.example.internal", h.URL(""), "http://ca.example.internal", "http://"+h.HTTP,
			"ns.example.internal 53", ns+" "+port, "ns.example.internal:53", h.enrolment.dns.Addr,
			"example.internal", h.name+".internal",
			"/etc/", h.dir+"/", "/var/", h.dir+"/", "/usr/local/sbin/", h.dir+"/bin/")...).Replace(m[2])
		return regexp.MustCompile(`\b(KID|KEY)\b`).ReplaceAllStringFunc(text, func(word string) string { return h.binding[word] })
	}

	h.T.Fatalf("the section %s has no block %q", h.name, block)
	return ""
}

// do runs blocks of the page in a shell and returns what they print.
func (h *host) do(blocks ...string) (out string) {
	h.T.Helper()

	for _, b := range blocks {
		cmd := exec.CommandContext(h.T.Context(), "sh", "-ec", h.profile+h.text(b))
		cmd.Dir, cmd.Env = h.dir, h.env
		text, err := cmd.CombinedOutput()
		if err != nil {
			h.T.Fatalf("%s, %s: %v\n%s", h.name, b, err, text)
		}
		out += string(text)
	}

	return out
}

func (h *host) write(name, text string) string {
	h.T.Helper()
	path := filepath.Join(h.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		h.T.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		h.T.Fatal(err)
	}
	return path
}

// binds gives the host an external account key.
func (h *host) binds() {
	h.T.Helper()
	var b struct {
		KID string
		Key string `json:"hmac_key"`
	}
	if err := json.Unmarshal([]byte(h.Command(0, "acme", "eab", "create", h.name, "--provisioner", "guests", "--json")), &b); err != nil {
		h.T.Fatal(err)
	}
	h.binding = map[string]string{"KID": b.KID, "KEY": b.Key}
}

// folder has what a web server of the host shows, and what its clients find in /etc.
func (h *host) folder() {
	root, err := os.ReadFile(filepath.Join(h.Site.Dir, "root.pem"))
	if err != nil {
		h.T.Fatal(err)
	}

	h.write("ssl/chancery-root.pem", string(root))
	h.write("www/html/index.html", "hello")
	h.write("www/html/.well-known/acme-challenge/x", "")
	h.write("tsig.key", fmt.Sprintf("key %q {\n\talgorithm hmac-sha256;\n\tsecret %q;\n};\n", nameserver.TSIGName, nameserver.TSIGSecret))
	for dir := h.dir; dir != os.TempDir(); dir = filepath.Dir(dir) { // servers that began as root read as someone else
		if err := os.Chmod(dir, 0o755); err != nil {
			h.T.Fatal(err)
		}
	}
}

func (h *host) at(port int) string { return fmt.Sprintf("%s:%d", h.address, port) }

// serves awaits a server on the host's TLS port that shows a certificate of the CA for a name.
func (h *host) serves(name string) (c *x509.Certificate) {
	h.T.Helper()

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(h.Read("root.pem")))

	await.Until(h.T, "the server of the name shows a certificate", func() bool {
		conn, err := tls.Dial("tcp", h.at(h.tls), &tls.Config{RootCAs: roots, ServerName: name})
		if err != nil {
			return false
		}
		defer conn.Close()
		c = conn.ConnectionState().PeerCertificates[0]
		return true
	})

	return c
}

// servesNewer awaits a server that has replaced a certificate.
func (h *host) servesNewer(old *x509.Certificate) {
	h.T.Helper()
	await.Until(h.T, "the server shows a renewed certificate", func() bool { return !h.serves(old.DNSNames[0]).Equal(old) })
}

// stopServer ends a server that [host.background] has started.
func stopServer(cmd *exec.Cmd) {
	_ = cmd.Process.Signal(syscall.SIGTERM)
	_ = cmd.Wait()
}

// background starts a server that ends with the test.
func (h *host) background(name string, args ...string) *exec.Cmd {
	h.T.Helper()

	cmd, log := exec.Command(name, args...), &program.Output{}
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = h.dir, h.env, log, log
	if err := cmd.Start(); err != nil {
		h.T.Fatal(err)
	}

	h.T.Cleanup(func() {
		stopServer(cmd)
		if h.T.Failed() {
			h.T.Logf("%s:\n%s", name, program.Tail(log.String(), 6000))
		}
	})

	return cmd
}
