package interop

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/acme/autocert"

	"chancery/docs"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// TestClients has real clients do what docs/clients tells their users.
func TestClients(t *testing.T) {
	t.Parallel()

	e := newEnrolment(t)
	clients := map[string]func(h *host){
		"certbot": certbot, "lego": lego, "dehydrated": dehydrated, "caddy": caddy, "apache": apache, "acme-tiny": tiny,
		"autocert": auto, "trust-the-root": trust,
	}
	missing := map[string]bool{"traefik": true}
	if _, err := exec.LookPath("traefik"); err == nil { // make test-all gets it where micromamba is
		clients["traefik"] = traefik
		missing = nil
	}

	t.Run("clients", func(t *testing.T) {
		for name, run := range clients {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				run(e.host(t, name))
			})
		}
	})

	if e.hosts < len(clients) {
		return // a part of the tests was chosen
	}

	pages, err := filepath.Glob(filepath.Join(clientPages, "*.md"))
	if err != nil {
		t.Fatal(err)
	}

	for _, path := range pages {
		page := e.ReadFile(path)
		for _, heading := range docs.Headings(page) {
			if heading.Level != 2 || missing[heading.Anchor] {
				continue
			}

			section, _ := docs.Section(page, heading.Anchor)
			for _, m := range tested.FindAllStringSubmatch(section, -1) {
				name := heading.Anchor + " " + m[1]
				if !e.used[name] && !strings.HasPrefix(m[1], vaultBlocks) {
					t.Errorf("no test does what stands in docs/clients: %s", name)
				}
			}
		}
	}
}

// certbot has a variable in place of the system trust store. certbotPageRenews uses the real store, and the real timers.
func certbot(h *host) {
	h.env = append(h.env, "REQUESTS_CA_BUNDLE="+filepath.Join(h.dir, "ssl/chancery-root.pem"))
	h.write("letsencrypt/cli.ini", fmt.Sprintf(
		"non-interactive = true\nconfig-dir = %[1]s/letsencrypt\nwork-dir = %[1]s\nlogs-dir = %[1]s\nhttp-01-port = %[2]d\n"+
			"http-01-address = %[3]s\nno-random-sleep-on-renew = true\n",
		h.dir, h.Challenge, h.address))
	h.replace = []string{"/etc/letsencrypt/tsig.key", filepath.Join(h.dir, "tsig.key")}
	live := func(label string) string {
		return filepath.Join(h.dir, "letsencrypt/live", h.domain(label), "cert.pem")
	}

	h.do("enrol")
	first := site.Certificate(h.T, live("www")).SerialNumber.Text(16)
	h.do("reload", "renew", "revoke")
	expect.Equal(h.T, "the calls of systemctl after a renewal", h.systemctl(), "reload nginx\n")
	second := site.Certificate(h.T, live("www")).SerialNumber.Text(16)
	if first == second {
		h.T.Error("renewal gave the same certificate")
	}
	h.AwaitRevoked(second)
	h.do("rsa")
	if a := site.Certificate(h.T, live("old")).PublicKeyAlgorithm.String(); a != "RSA" {
		h.T.Errorf("--key-type rsa: %s", a)
	}
	h.do("hook", "dns")
	if n := site.Certificate(h.T, live("apps")).DNSNames; len(n) != 2 {
		h.T.Errorf("the certificate by dns-01 has the names %q, want two", n)
	}
	h.binds()
	h.do("account", "eab")
}

// lego is built from a module of its own (test/lego), with one provider of DNS.
func lego(h *host) {
	h.install("lego", "LEGO_HTTP_ADDRESS="+h.at(h.Challenge)+" exec "+program.Lego(h.T)+` "$@"`)
	h.profile = h.text("variables")
	h.replace = []string{"/etc/lego/tsig.key", filepath.Join(h.dir, "tsig.key")}
	h.env = append(h.env, "LEGO_TLS_ADDRESS="+h.at(h.tls),
		"LEGO_DNS_RESOLVERS="+h.enrolment.dns.Addr, "LEGO_DNS_PROPAGATION_DISABLE_ANS=true", "DNSUPDATE_POLLING_INTERVAL=1")

	file := func(label string) string {
		return filepath.Join(h.dir, "lib/lego/certificates", h.domain(label)+".crt")
	}
	h.do("enrol")
	first := site.Certificate(h.T, file("www"))
	h.enableTimer()
	h.timerRenews(file("www"), func() { h.do("revoke") }) // renewalInfo of a revoked certificate: now

	serial, err := asn1.Marshal(first.SerialNumber)
	if err != nil {
		h.T.Fatal(err)
	}

	// RFC 9773 §4.1
	id := base64.RawURLEncoding.EncodeToString(first.AuthorityKeyId) + "." + base64.RawURLEncoding.EncodeToString(serial[2:])
	if replaced, err := h.Database().ACME().ACMEReplaced(h.T.Context(), id); err != nil || !replaced {
		h.T.Errorf("the order did not say which certificate it replaces (%v)", err)
	}

	h.do("tls", "dns", "profile")
	if c := site.Certificate(h.T, file("apps")); c.NotAfter.Sub(c.NotBefore) > 8*24*time.Hour {
		h.T.Errorf("profile short-lived: %s to %s", c.NotBefore, c.NotAfter)
	}

	h.binds()
	h.do("eab")
}

// serve shows /var/www/html on the port of http-01.
func (h *host) serve() {
	srv := &http.Server{Addr: h.at(h.Challenge), Handler: http.FileServer(http.Dir(filepath.Join(h.dir, "www/html")))}
	l, err := net.Listen("tcp", srv.Addr)
	if err != nil {
		h.T.Fatal(err)
	}
	go func() { _ = srv.Serve(l) }()
	h.T.Cleanup(func() { srv.Close() })
}

func dehydrated(h *host) {
	h.serve()
	h.write("dehydrated/x", "")
	h.do("config", "enrol")

	cert := filepath.Join(h.dir, "dehydrated/certs", h.domain("www"), "cert.pem")
	h.enableTimer()
	h.timerRenews(cert, func() {
		h.write("dehydrated/config", h.ReadFile(filepath.Join(h.dir, "dehydrated/config"))+"RENEW_DAYS=91\n")
	})

	first := site.Certificate(h.T, cert).SerialNumber.Text(16)
	h.do("renew")
	second := site.Certificate(h.T, cert).SerialNumber.Text(16)
	if first == second {
		h.T.Error("renewal gave the same certificate")
	}

	h.do("revoke")
	h.AwaitRevoked(second)
	h.binds()
	h.do("eab", "enrol")
}

func tiny(h *host) {
	h.serve()
	h.do("keys")
	h.enableTimer()
	h.do("enrol")

	cert := filepath.Join(h.dir, "acme-tiny/www.pem")
	makeDue := func() {
		program.Must(h.T, nil, "openssl", "req", "-x509", "-days", "29", "-subj", "/CN=due", "-out", cert,
			"-key", filepath.Join(h.dir, "acme-tiny/www.key"))
	}
	h.timerRenews(cert, makeDue)

	makeDue()
	old := h.ReadFile(cert)
	h.write("ssl/chancery-root.pem", "")
	if out, err := h.runTimer(); err == nil {
		h.T.Errorf("the timer succeeded without the root:\n%s", out)
	}
	expect.Equal(h.T, "the certificate after a failed renewal", h.ReadFile(cert), old)
}

func trust(h *host) {
	root := filepath.Join(h.dir, "ssl/chancery-root.pem")
	sum := sha256.Sum256(site.Certificate(h.T, root).Raw)
	h.replace = []string{"FINGERPRINT", hex.EncodeToString(sum[:]), "chancery bootstrap", program.Chancery + " bootstrap"}
	if err := os.Remove(root); err != nil {
		h.T.Fatal(err)
	}
	h.do("trust")
	site.Certificate(h.T, root)
}

func caddy(h *host) { runCaddy(h, "caddy") }

// A current Caddy treats more names as local than Debian's does, and then never contacts the CA.
func TestNewestCaddyGetsItsCertificateFromTheCA(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	newest, err := filepath.EvalSymlinks(repo.Path("bin", "foreign-caddy", "bin", "caddy"))
	if err != nil {
		t.Skipf("the newest Caddy is missing (%v); make bin/foreign-caddy", err)
	}
	runCaddy(newEnrolment(t).host(t, "caddy"), newest)
}

func runCaddy(h *host, path string) {
	h.binds()
	confined := fmt.Sprintf("{\nhttp_port %d\nhttps_port %d\ndefault_bind %s\nadmin off\nskip_install_trust\n",
		h.Challenge, h.tls, h.address)
	for block, label := range map[string]string{"site": "www", "eab": "apps"} {
		file := h.write(block, strings.Replace(h.text(block), "{\n", confined, 1))
		cmd := h.background(path, "run", "--adapter", "caddyfile", "--config", file)
		first := h.serves(h.domain(label))
		stopServer(cmd)

		// The certificate is due if the renewal window is its whole lifetime. Caddy 2.6 has that setting only in JSON.
		adapted := must1(exec.Command(path, "adapt", "--adapter", "caddyfile", "--config", file).Output())
		due := strings.ReplaceAll(string(adapted), `"issuers":`, `"renewal_window_ratio":1,"issuers":`)
		cmd = h.background(path, "run", "--config", h.write(block+".json", due))
		h.servesNewer(first)
		stopServer(cmd)
	}
}

func traefik(h *host) {
	h.binds()
	h.replace = append(h.replace, ":80", h.at(h.Challenge), ":443", h.at(h.tls))

	for _, block := range []string{"static", "eab"} {
		dynamic := h.write(block+"-dynamic.yaml", h.text("dynamic"))
		static := h.text("static")
		if block == "eab" {
			static = strings.Replace(static, "      keyType", h.text("eab")+"      keyType", 1)
			static = strings.Replace(static, "/acme/directory", "/acme/guests/directory", 1)
			static = strings.Replace(static, "acme.json", "bound.json", 1)
		}

		h.write("lib/traefik/x", "")
		static += fmt.Sprintf("providers: {file: {filename: %s}}\n", dynamic)
		cmd := h.background("traefik", "--configfile="+h.write(block+".yaml", static))
		first := h.serves(h.domain("www"))
		stopServer(cmd)

		// If it expects certificates for a year, Traefik renews them four months before they expire.
		static = strings.Replace(static, "certificatesDuration: 2160", "certificatesDuration: 8760", 1)
		cmd = h.background("traefik", "--configfile="+h.write(block+".yaml", static))
		h.servesNewer(first)
		stopServer(cmd)
	}
}

func apache(h *host) {
	h.binds()
	base := fmt.Sprintf(`ServerRoot %[1]s
PidFile %[1]s/pid
ErrorLog /dev/stderr
LogLevel md:debug
ServerName localhost
User www-data
Group www-data
Listen %[2]s:%[3]d
Listen %[2]s:%[4]d
MDPortMap 80:%[3]d 443:%[4]d
`, h.dir, h.address, h.Challenge, h.tls)

	var modules strings.Builder
	for _, m := range []string{"mpm_event", "authz_core", "socache_shmcb", "ssl", "md"} {
		fmt.Fprintf(&modules, "LoadModule %s_module /usr/lib/apache2/modules/mod_%s.so\n", m, m)
	}

	h.replace = append(h.replace, "*:443", h.at(h.tls))
	h.enableTimer()
	site := h.text("site")
	authority, others, _ := strings.Cut(site, "\n")
	for store, text := range map[string]string{"usual": authority + "\n" + others, "bound": h.text("eab") + others} {
		file := h.write(store+".conf", modules.String()+base+"MDStoreDir "+store+"\n"+text)
		cmd := h.background("/usr/sbin/apache2", "-DFOREGROUND", "-f", file)
		loadStaged := func() {
			await.Until(h.T, "mod_md has finished its job", func() bool {
				job, _ := os.ReadFile(filepath.Join(h.dir, store, "staging", h.domain("www"), "job.json"))
				return strings.Contains(string(job), `"finished": true`)
			})
			if out, err := h.runTimer(); err != nil {
				h.T.Fatalf("the timer of apache: %v\n%s", err, out)
			}
			expect.Equal(h.T, "the calls of systemctl", h.systemctl(), "reload apache2\n")
			_ = cmd.Process.Signal(syscall.SIGUSR1) // the graceful restart that systemctl would cause
		}
		loadStaged()
		first := h.serves(h.domain("www"))
		stopServer(cmd)

		h.revoke(first)
		cmd = h.background("/usr/sbin/apache2", "-DFOREGROUND", "-f", file)
		loadStaged()
		h.servesNewer(first)
		stopServer(cmd)
	}
}

// auto is golang.org/x/crypto: autocert in a server, and package acme by hand.
func auto(h *host) {
	client := func() *acme.Client {
		k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			h.T.Fatal(err)
		}
		return &acme.Client{Key: k, DirectoryURL: h.URL("/acme/directory"), HTTPClient: h.Client()}
	}
	m := &autocert.Manager{
		Prompt: autocert.AcceptTOS, Client: client(), HostPolicy: autocert.HostWhitelist(h.domain("www")), Cache: autocert.DirCache(h.dir),
	}
	l, err := tls.Listen("tcp", h.at(h.tls), m.TLSConfig())
	if err != nil {
		h.T.Fatal(err)
	}
	srv := &http.Server{Handler: http.NotFoundHandler()}
	go func() { _ = srv.Serve(l) }()
	h.T.Cleanup(func() { srv.Close() })
	h.serves(h.domain("www"))

	ctx, c := h.T.Context(), client()
	check := func(what string, err error) {
		h.T.Helper()
		if err != nil {
			h.T.Fatalf("%s failed: %v", what, err)
		}
	}
	_, err = c.Register(ctx, &acme.Account{Contact: []string{"mailto:web@example.org"}}, acme.AcceptTOS)
	check("register", err)
	order, err := c.AuthorizeOrder(ctx, acme.DomainIDs(h.domain("old")))
	check("order", err)
	h.serve()
	for _, u := range order.AuthzURLs {
		z, err := c.GetAuthorization(ctx, u)
		check("authorization", err)

		for _, ch := range z.Challenges {
			if ch.Type == "http-01" {
				text, err := c.HTTP01ChallengeResponse(ch.Token)
				check("answer", err)
				h.write("www/html"+c.HTTP01ChallengePath(ch.Token), text)
				_, err = c.Accept(ctx, ch)
				check("accept", err)
			}
		}

		_, err = c.WaitAuthorization(ctx, u)
		check("authorization", err)
	}
	_, err = c.WaitOrder(ctx, order.URI)
	check("order", err)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check("key", err)
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{h.domain("old")}}, key)
	check("CSR", err)
	chain, _, err := c.CreateOrderCert(ctx, order.FinalizeURL, csr, true)
	check("certificate", err)
	next, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	check("key", err)
	check("key change", c.AccountKeyRollover(ctx, next))
	check("revocation", c.RevokeCert(ctx, crypto.Signer(nil), chain[0], acme.CRLReasonSuperseded))
	check("leaving", c.DeactivateReg(ctx))
}
