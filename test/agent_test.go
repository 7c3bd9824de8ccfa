package test

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"chancery/audit"
	"chancery/test/kit/await"
)

// pkcs11Page is docs/signing/pkcs11.md, as it is done on this machine: without root all users are us.
type pkcs11Page struct {
	*site
	dir     string // for sockets and files that other users reach
	worker  string // user of nginx's workers
	text    string
	replace *strings.Replacer
	env     []string
	used    map[string]bool
}

func newPKCS11Page(s *site) *pkcs11Page {
	t := s.t
	dir, err := os.MkdirTemp("", "p11-") // the path of a socket is short
	if err == nil {
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	page, err := os.ReadFile("../docs/signing/pkcs11.md")
	if err != nil {
		t.Fatal(err)
	}
	for pattern, from := range map[string]string{
		"/usr/lib/*/pkcs11/p11-kit-client.so": "p11-kit-modules", "/usr/lib/*/engines-3/pkcs11.so": "libengine-pkcs11-openssl",
		"/usr/bin/pkcs11-tool": "opensc",
		"/usr/sbin/nginx":      "nginx-light", "/usr/bin/jarsigner": "default-jdk-headless", "/usr/bin/osslsigncode": "osslsigncode",
	} {
		if found, err := filepath.Glob(pattern); err != nil || len(found) == 0 {
			t.Fatalf("there is no %s; apt-get install %s", pattern, from)
		}
	}
	modules, err := filepath.Glob("/usr/lib/*/pkcs11/p11-kit-client.so")
	if err != nil {
		t.Fatal(err)
	}
	me := strconv.Itoa(os.Getuid())
	p := &pkcs11Page{site: s, dir: dir, worker: "www-data", text: string(page), used: map[string]bool{}}
	if me != "0" {
		p.worker = me
	}
	p.env = []string{
		"PATH=" + filepath.Dir(chancery) + ":/usr/sbin:" + os.Getenv("PATH"), "P11_KIT_SERVER_ADDRESS=unix:path=" + dir + "/agent.sock",
		"PKCS11_MODULE_PATH=" + modules[0],
	}
	p.replace = strings.NewReplacer("/run/chancery", dir, "/etc/chancery/root.pem", filepath.Join(s.dir, "root.pem"), "/etc/chancery", dir,
		"/etc/nginx", dir, "https://ca.example.internal", s.url(""),
		"/usr/lib/x86_64-linux-gnu/pkcs11/p11-kit-client.so", modules[0], "--group www-data",
		"--group "+map[bool]string{true: "www-data", false: strconv.Itoa(os.Getgid())}[me == "0"],
		"www-data=", p.worker+"=", "build=", me+"=")
	return p
}

// block returns a block of the page.
func (p *pkcs11Page) block(name string) string {
	p.t.Helper()
	for _, m := range tested.FindAllStringSubmatch(p.text, -1) {
		if m[1] == name {
			p.used[name] = true
			return p.replace.Replace(m[2])
		}
	}
	p.t.Fatalf("pkcs11.md has no block %q", name)
	return ""
}

func (p *pkcs11Page) shell(text string) *exec.Cmd {
	cmd := exec.CommandContext(p.t.Context(), "sh", "-ec", text)
	cmd.Dir, cmd.Env = p.dir, append(os.Environ(), p.env...)
	return cmd
}

func (p *pkcs11Page) do(text string) string {
	p.t.Helper()
	out, err := p.shell(text).CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s: %v\n%s", text, err, out)
	}
	return string(out)
}

// serve runs a program until the test, or the returned function, ends it.
func (p *pkcs11Page) serve(text, ready string) (log *lockedBuffer, end func()) {
	p.t.Helper()
	cmd := p.shell("exec " + text)
	log = &lockedBuffer{}
	cmd.Stdout, cmd.Stderr = log.file(), log.file()
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { _ = cmd.Wait(); close(ended) }()
	end = func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // one that has ended does not mind
		<-ended
	}
	p.t.Cleanup(end)
	await.Until(p.t, "the program is ready", func() bool {
		select {
		case <-ended:
			p.t.Fatalf("%s has ended\n%s", text, log)
		default:
		}
		if ready == "" {
			return true
		}
		if network, addr, ok := strings.Cut(ready, "="); ok {
			conn, err := net.Dial(network, addr)
			if err == nil {
				conn.Close()
			}
			return err == nil
		}
		return strings.Contains(log.String(), ready)
	})
	return log, end
}

// certify has the CA issue a certificate for a request that the key has signed.
func (p *pkcs11Page) certify(name, profile string) {
	p.t.Helper()
	csr, err := os.ReadFile(filepath.Join(p.dir, name+".csr"))
	if err != nil {
		p.t.Fatal(err)
	}
	var out issued
	if _, err := p.api(p.client(), p.token(), "POST", "/api/v1/certificates", map[string]string{"csr": string(csr), "profile": profile},
		&out); err != nil {
		p.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(p.dir, name+".pem"), []byte(out.Certificate+out.Chain), 0o644); err != nil {
		p.t.Fatal(err)
	}
}

// digests counts the signatures of bare digests in the ledger.
func (s *site) digests() (n int) {
	s.t.Helper()
	db := s.database()
	head, err := db.Head(s.t.Context())
	if err == nil {
		err = db.Leaves(s.t.Context(), 0, head.Size, func(_ uint64, b []byte) error {
			l, err := audit.DecodeLeaf(b)
			if err == nil && l.Op == audit.OpDigest && l.Kind == audit.KindDone {
				n++
			}
			return err
		})
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

// TestAgent has programs sign with keys of the cluster by PKCS #11, as docs/signing/pkcs11.md says.
func TestAgent(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.start()
	cli := commandLine{t, s}
	p := newPKCS11Page(s)
	cli.approve(nil, strings.Fields(strings.TrimPrefix(p.block("key"), "chancery "))...)
	cli.approve(nil, "key", "generate", "program", "--purpose", "digest", "--algorithm", "RSA-3072")
	cli.approve(nil, "key", "generate", "shop", "--purpose", "digest", "--algorithm", "RSA-PSS-2048")
	p.do(strings.TrimSpace(p.block("token")) + " --role signer,key=shop --dir " + s.dir)
	agent := strings.TrimSpace(p.block("agent")) + " --allow " + p.worker + "=shop"
	log, end := p.serve(agent, "Programs find it")
	p.do(p.block("environment"))

	t.Run("openssl", func(t *testing.T) {
		if out := p.do(p.block("list")); strings.Count(out, "Private Key Object") != 3 {
			t.Errorf("pkcs11-tool lists\n%s", out)
		}
		request := p.block("request")
		p.do(request + "openssl req -verify -noout -in web.csr")
		p.certify("web", "tls-server")
		p.do(strings.NewReplacer("web", "shop", "-subj", "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest -subj").
			Replace(request))
		p.certify("shop", "tls-server")
		p.do(strings.NewReplacer("web", "program", "-subj / ", "-subj /O=Example/CN=Build ",
			"-addext subjectAltName=DNS:www.example.internal ", "").Replace(request))
		p.certify("program", "code-signing")
		// pkcs11-tool signs in parts.
		p.do(`echo hello | openssl dgst -sha256 -binary > digest
			id=$(pkcs11-tool --module $PKCS11_MODULE_PATH --list-objects --type privkey | grep -A1 'label: *web' | sed -n 's/.*ID: *//p')
			pkcs11-tool --module $PKCS11_MODULE_PATH --sign --mechanism ECDSA --signature-format openssl --id $id -i digest -o signature
			openssl x509 -in web.pem -pubkey -noout > public.pem
			openssl pkeyutl -verify -pubin -inkey public.pem -in digest -sigfile signature`)
	})
	t.Run("nginx", func(t *testing.T) { p.nginx(t) })

	t.Run("refused", func(t *testing.T) {
		end()
		// A user without a rule reaches the socket and may use no key.
		log, end := p.serve(chancery+" agent --dir "+s.dir+" --socket "+p.dir+"/agent.sock --mode 0666 --allow 65533=web,program",
			"Programs find it")
		defer end()
		for _, key := range []string{"web", "program"} {
			cmd := p.shell("openssl req -new -engine pkcs11 -keyform engine -key 'pkcs11:object=" + key + ";type=private' -subj /")
			if os.Getuid() == 0 {
				cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
			}
			if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "User not logged in") {
				t.Errorf("%s: %v %s", key, err, out)
			}
			log.await(t, "key="+key+` err="refused: the user may not use this key`)
		}
	})
	t.Run("restarts", func(t *testing.T) { p.restarts(t, agent) })
	t.Run("unreachable", func(t *testing.T) {
		out, code := run(t, nil, chancery, "agent", "--dir", s.dir, "--socket", p.dir+"/other.sock",
			"--mode", "0600", "--allow", "65533=web")
		if code != 1 || !strings.Contains(out, "uid 65533 may use web but cannot reach the socket") {
			t.Errorf("a socket that a worker cannot reach: %d %s", code, out)
		}
	})
	t.Run("programs", func(t *testing.T) {
		_, end := p.serve(agent+" --cert program=program.pem --cert web=web.pem", "Programs find it")
		defer end()
		msi, err := filepath.Abs("../signing/artefact/authenticode/testdata/hello.msi")
		if err != nil {
			t.Fatal(err)
		}
		p.do("cp " + msi + " app.msi; jar cf app.jar app.msi")
		p.do(p.block("jarsigner") + `openssl x509 -in program.pem -out signer.pem
			keytool -importcert -noprompt -alias program -file signer.pem -keystore trust.p12 -storepass changeit
			keytool -importcert -noprompt -alias root -file ` + filepath.Join(s.dir, "root.pem") + ` -keystore trust.p12 -storepass changeit
			jarsigner -verify -strict -keystore trust.p12 -storepass changeit app.jar`)
		// with an EC key
		p.do(strings.NewReplacer("withRSA", "withECDSA", "app.jar program", "app.jar web").
			Replace(p.block("jarsigner")) + "jarsigner -verify app.jar")
		p.do(p.block("osslsigncode") + "osslsigncode verify -CAfile " + filepath.Join(s.dir, "root.pem") + " -in signed.msi")
	})
	t.Run("kernel module", func(t *testing.T) {
		if err := os.WriteFile(filepath.Join(p.dir, "hello.ko"), []byte("\x7fELF module"), 0o644); err != nil {
			t.Fatal(err)
		}
		command := strings.NewReplacer("chancery-sign sign", chancery+" sign --dir "+s.dir, "chancery-sign verify",
			chancery+" verify", "root.pem", filepath.Join(s.dir, "root.pem"))
		if out := p.do(command.Replace(p.block("module"))); !strings.Contains(out, "OK: hello.ko signed by CN=Build") {
			t.Error(out)
		}
	})
	t.Run("jsign", func(t *testing.T) { p.jsign(t) })
	for _, m := range tested.FindAllStringSubmatch(p.text, -1) {
		if !p.used[m[1]] && !t.Failed() {
			t.Errorf("no test does what stands in pkcs11.md: %s", m[1])
		}
	}
	if t.Failed() {
		t.Log(log)
	}
	s.auditVerify()
}

// nginx serves TLS with an ECDSA and an RSA key of the cluster from two workers: each handshake is one entry in the ledger.
func (p *pkcs11Page) nginx(t *testing.T) {
	addrs, servers := []string{freeAddr(t), freeAddr(t)}, ""
	for i, key := range []string{"web", "shop"} {
		servers += "server { listen " + addrs[i] + " ssl;\n" + strings.ReplaceAll(p.block("server"), "web", key) + "return 200 ok; }\n"
	}
	paths := ""
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		paths += kind + "_temp_path " + p.dir + "/temp;\n"
	}
	config := fmt.Sprintf("daemon off; worker_processes 2; error_log stderr; pid %s/pid;\n%s\nevents {}\nhttp { access_log off;\n%s%s}\n",
		p.dir, p.block("main"), paths, servers)
	if os.Getuid() == 0 {
		config = "user " + p.worker + ";\n" + config
	}
	if err := os.WriteFile(filepath.Join(p.dir, "nginx.conf"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	engine := filepath.Join(p.dir, "openssl.cnf")
	if err := os.WriteFile(engine, []byte(p.block("engine")), 0o644); err != nil {
		t.Fatal(err)
	}
	log, end := p.serve("env OPENSSL_CONF="+engine+" nginx -c "+p.dir+"/nginx.conf -p "+p.dir, "tcp="+addrs[1])
	defer end()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(p.read("root.pem")))
	before := p.digests()
	const handshakes = 20
	for i := range handshakes {
		conn, err := tls.Dial("tcp", addrs[i%2], &tls.Config{RootCAs: roots, ServerName: "www.example.internal"})
		if err != nil {
			t.Fatalf("%v\n%s", err, log)
		}
		fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
		_, _ = io.Copy(io.Discard, conn)
		conn.Close()
	}
	if n := p.digests() - before; n != handshakes {
		t.Errorf("%d handshakes left %d entries on the ledger", handshakes, n)
	}
}

// jsign sends the requests of jsign 7, written down from its source: Debian has no jsign.
func (p *pkcs11Page) jsign(t *testing.T) {
	digest := sha256.Sum256([]byte("signed attributes"))
	request := map[string]any{
		"data": digest[:], "encoding": "BASE64",
		"metaData": map[string]string{"USING_CLIENTSUPPLIED_HASH": "true", "CLIENTSIDE_HASHDIGESTALGORITHM": "SHA-256"},
	}
	var answer struct{ Data, SignerCertificate []byte }
	if _, err := p.api(p.client(), p.token(), "POST", "/signserver/rest/v1/workers/program/process", request, &answer); err != nil {
		t.Fatal(err)
	}
	c, err := x509.ParseCertificate(answer.SignerCertificate)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.CheckSignature(x509.SHA256WithRSA, []byte("signed attributes"), answer.Data); err != nil ||
		c.Subject.CommonName != "Build" {
		t.Errorf("%s: %v", c.Subject, err)
	}
	if status, _ := p.api(p.client(), p.token(), "POST", "/signserver/rest/v1/workers/web/process", request, nil); status != 403 {
		t.Errorf("a key without a certificate to sign programs with: %d", status)
	}
}
