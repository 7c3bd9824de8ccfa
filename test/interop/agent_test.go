package interop

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// certify has the CA issue a certificate for a request that the key has signed.
func certify(p *site.PKCS11Page, name, profile string) {
	p.T.Helper()

	csr, err := os.ReadFile(filepath.Join(p.Dir, name+".csr"))
	if err != nil {
		p.T.Fatal(err)
	}

	var out site.Issued
	if _, err := p.API(p.Client(), p.Token(), "POST", "/api/v1/certificates", map[string]string{"csr": string(csr), "profile": profile},
		&out); err != nil {
		p.T.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(p.Dir, name+".pem"), []byte(out.Certificate+out.Chain), 0o644); err != nil {
		p.T.Fatal(err)
	}
}

// digests counts the signatures of bare digests in the ledger.
func digests(s *site.Site) (n int) {
	s.T.Helper()

	db := s.Database()
	head, err := db.Head(s.T.Context())
	if err == nil {
		err = db.Leaves(s.T.Context(), 0, head.Size, func(_ uint64, b []byte) error {
			l, err := audit.DecodeLeaf(b)
			if err == nil && l.Op == audit.OpDigest && l.Kind == audit.KindDone {
				n++
			}
			return err
		})
	}
	if err != nil {
		s.T.Fatal(err)
	}

	return n
}

// TestAgent has programs sign with keys of the cluster by PKCS #11, as docs/signing/pkcs11.md says.
func TestAgent(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	s.Start()
	cli := site.CommandLine{T: t, S: s}
	p := site.NewPKCS11Page(s)
	cli.Approve(nil, strings.Fields(strings.TrimPrefix(p.Block("key"), "chancery "))...)
	cli.Approve(nil, "key", "create", "program", "--purpose", "digest", "--algorithm", "RSA-3072")
	cli.Approve(nil, "key", "create", "shop", "--purpose", "digest", "--algorithm", "RSA-PSS-2048")
	p.Do(strings.TrimSpace(p.Block("token")) + " --role signer,key=shop --dir " + s.Dir)
	p.Do(p.Block("login"))
	agent := strings.TrimSpace(p.Block("agent")) + " --allow " + p.Worker + "=shop"
	log, end := p.Serve(agent, "Programs find it")
	p.Do(p.Block("environment"))

	t.Run("openssl", func(t *testing.T) {
		if out := p.Do(p.Block("list")); strings.Count(out, "Private Key Object") != 3 {
			t.Errorf("pkcs11-tool lists\n%s", out)
		}

		request := p.Block("request")
		p.Do(request + "openssl req -verify -noout -in web.csr")
		certify(p, "web", "tls-server")
		p.Do(strings.NewReplacer("web", "shop", "-subj", "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest -subj").
			Replace(request))
		certify(p, "shop", "tls-server")
		p.Do(strings.NewReplacer("web", "program", "-subj / ", "-subj /O=Example/CN=Build ",
			"-addext subjectAltName=DNS:www.example.internal ", "").Replace(request))
		p.IssueApproved(filepath.Join(p.Dir, "program.csr"), "code-signing", filepath.Join(p.Dir, "program"))

		// pkcs11-tool signs in parts.
		p.Do(`echo hello | openssl dgst -sha256 -binary > digest
			id=$(pkcs11-tool --module $PKCS11_MODULE_PATH --list-objects --type privkey | grep -A1 'label: *web' | sed -n 's/.*ID: *//p')
			pkcs11-tool --module $PKCS11_MODULE_PATH --sign --mechanism ECDSA --signature-format openssl --id $id -i digest -o signature
			openssl x509 -in web.pem -pubkey -noout > public.pem
			openssl pkeyutl -verify -pubin -inkey public.pem -in digest -sigfile signature`)
	})
	t.Run("nginx", func(t *testing.T) { nginx(p, t) })

	t.Run("refused", func(t *testing.T) {
		end()

		// A user without a rule reaches the socket and may use no key.
		log, end := p.Serve(program.Chancery+" agent --dir "+s.Dir+" --socket "+p.Dir+"/agent.sock --mode 0666 --allow 65533=web,program",
			"Programs find it")
		defer end()

		for _, key := range []string{"web", "program"} {
			cmd := p.Shell("openssl req -new -engine pkcs11 -keyform engine -key 'pkcs11:object=" + key + ";type=private' -subj /")
			if os.Getuid() == 0 {
				cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
			}
			if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "User not logged in") {
				t.Errorf("using the key %s = %v, want a failure with User not logged in: %s", key, err, out)
			}
			log.Await(t, "key="+key+` err="refused: the user may not use this key`)
		}
	})
	t.Run("restarts", func(t *testing.T) { restarts(p, t, agent) })
	t.Run("unreachable", func(t *testing.T) {
		out, code := program.Run(t, nil, program.Chancery, "agent", "--dir", s.Dir, "--socket", p.Dir+"/other.sock",
			"--mode", "0600", "--allow", "65533=web")
		if code != 1 || !strings.Contains(out, "uid 65533 may use web but cannot reach the socket") {
			t.Errorf("a socket that a worker cannot reach: %d %s", code, out)
		}
	})
	t.Run("programs", func(t *testing.T) {
		_, end := p.Serve(agent+" --cert program=program.pem --cert web=web.pem", "Programs find it")
		defer end()

		msi, err := filepath.Abs("../../formats/authenticode/testdata/hello.msi")
		if err != nil {
			t.Fatal(err)
		}

		p.Do("cp " + msi + " app.msi; jar cf app.jar app.msi")
		p.Do(p.Block("jarsigner") + `openssl x509 -in program.pem -out signer.pem
			keytool -importcert -noprompt -alias program -file signer.pem -keystore trust.p12 -storepass changeit
			keytool -importcert -noprompt -alias root -file ` + filepath.Join(s.Dir, "root.pem") + ` -keystore trust.p12 -storepass changeit
			jarsigner -verify -strict -keystore trust.p12 -storepass changeit app.jar`)

		// with an EC key
		p.Do(strings.NewReplacer("withRSA", "withECDSA", "app.jar program", "app.jar web").
			Replace(p.Block("jarsigner")) + "jarsigner -verify app.jar")
		p.Do(p.Block("osslsigncode") + "osslsigncode verify -CAfile " + filepath.Join(s.Dir, "root.pem") + " -in signed.msi")
	})
	t.Run("kernel module", func(t *testing.T) {
		if err := os.WriteFile(filepath.Join(p.Dir, "hello.ko"), []byte("\x7fELF module"), 0o644); err != nil {
			t.Fatal(err)
		}
		command := strings.NewReplacer("chancery-sign sign", program.Chancery+" sign --dir "+s.Dir, "chancery-sign verify",
			program.Chancery+" verify", "root.pem", filepath.Join(s.Dir, "root.pem"))
		expect.Contains(t, "signing a module", p.Do(command.Replace(p.Block("module"))), "OK: hello.ko signed by CN=Build")
	})
	t.Run("jsign", func(t *testing.T) { jsign(p, t) })
	for _, m := range tested.FindAllStringSubmatch(p.Text, -1) {
		if !p.Used[m[1]] && !t.Failed() {
			t.Errorf("no test does what stands in pkcs11.md: %s", m[1])
		}
	}
	if t.Failed() {
		t.Log(log)
	}
	s.AuditVerify()
}

// nginx serves TLS with an ECDSA and an RSA key of the cluster from two workers: each handshake is one entry in the ledger.
func nginx(p *site.PKCS11Page, t *testing.T) {
	addrs, servers := []string{ports.Addr(t), ports.Addr(t)}, ""
	for i, key := range []string{"web", "shop"} {
		servers += "server { listen " + addrs[i] + " ssl;\n" + strings.ReplaceAll(p.Block("server"), "web", key) + "return 200 ok; }\n"
	}

	paths := ""
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		paths += kind + "_temp_path " + p.Dir + "/temp;\n"
	}

	config := fmt.Sprintf("daemon off; worker_processes 2; error_log stderr; pid %s/pid;\n%s\nevents {}\nhttp { access_log off;\n%s%s}\n",
		p.Dir, p.Block("main"), paths, servers)
	if os.Getuid() == 0 {
		config = "user " + p.Worker + ";\n" + config
	}
	if err := os.WriteFile(filepath.Join(p.Dir, "nginx.conf"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}

	engine := filepath.Join(p.Dir, "openssl.cnf")
	if err := os.WriteFile(engine, []byte(p.Block("engine")), 0o644); err != nil {
		t.Fatal(err)
	}

	log, end := p.Serve("env OPENSSL_CONF="+engine+" nginx -c "+p.Dir+"/nginx.conf -p "+p.Dir, "tcp="+addrs[1])
	defer end()

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(p.Read("root.pem")))
	before := digests(p.Site)
	const handshakes = 20
	for i := range handshakes {
		conn, err := tls.Dial("tcp", addrs[i%2], &tls.Config{RootCAs: roots, ServerName: "www.example.internal"})
		if err != nil {
			t.Fatalf("a handshake with nginx: %v\n%s", err, log)
		}
		fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
		_, _ = io.Copy(io.Discard, conn)
		conn.Close()
	}

	if n := digests(p.Site) - before; n != handshakes {
		t.Errorf("%d handshakes left %d entries on the ledger", handshakes, n)
	}
}

// jsign sends the requests of jsign 7, written down from its source: Debian has no jsign.
func jsign(p *site.PKCS11Page, t *testing.T) {
	digest := sha256.Sum256([]byte("signed attributes"))
	request := map[string]any{
		"data": digest[:], "encoding": "BASE64",
		"metaData": map[string]string{"USING_CLIENTSUPPLIED_HASH": "true", "CLIENTSIDE_HASHDIGESTALGORITHM": "SHA-256"},
	}
	var answer struct{ Data, SignerCertificate []byte }
	if _, err := p.API(p.Client(), p.Token(), "POST", "/signserver/rest/v1/workers/program/process", request, &answer); err != nil {
		t.Fatal(err)
	}

	c, err := x509.ParseCertificate(answer.SignerCertificate)
	if err != nil {
		t.Fatal(err)
	}

	if err := c.CheckSignature(x509.SHA256WithRSA, []byte("signed attributes"), answer.Data); err != nil {
		t.Fatalf("the signature for jsign: %v", err)
	}
	expect.Equal(t, "the signature for jsign: the signer", c.Subject.CommonName, "Build")

	if status, _ := p.API(p.Client(), p.Token(), "POST", "/signserver/rest/v1/workers/web/process", request, nil); status != 403 {
		t.Errorf("a key without a certificate to sign programs with: %d", status)
	}
}
