package e2e

import (
	"bytes"
	"crypto/mldsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/fake/pqhsm"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// postQuantumCeremony is the file of the manual.
func postQuantumCeremony(t testing.TB) string {
	page := string(must1(os.ReadFile(repo.Path("docs", "certificates", "post-quantum.md"))))
	return regexp.MustCompile("(?s)```yaml\n(ceremony: .*?)```").FindStringSubmatch(page)[1]
}

// A new development CA certifies ML-DSA keys, though its HSMs have none, and says so when asked for such a key.
func TestPostQuantum_WithoutAnHSM(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()
	out := filepath.Join(t.TempDir(), "www")
	s.Command(0, "cert", "issue", "www.example.lab", "--key-type", "ml-dsa-65", "--out", out)
	pair := must1(tls.LoadX509KeyPair(out+".pem", out+".key"))
	if k, ok := pair.Leaf.PublicKey.(*mldsa.PublicKey); !ok || k.Parameters() != mldsa.MLDSA65() {
		t.Errorf("the key is a %T", pair.Leaf.PublicKey)
	}

	s.Command(0, "cert", "issue", "jo@example.lab", "--profile", "smime", "--key", out+".key", "--out", out+"-mail")
	if usage := site.Certificate(t, out+"-mail.pem").KeyUsage; usage != x509.KeyUsageDigitalSignature { // RFC 9881 §5
		t.Errorf("the key usage is %b, want digitalSignature alone", usage)
	}

	file := s.TempFile("pq.yaml", postQuantumCeremony(t))
	generate := func(more ...string) []string {
		return append([]string{"key", "create", "k", "--algorithm", "ML-DSA-44"}, more...)
	}
	for says, args := range map[string][]string{
		"it is missing on alpha, beta":            generate("--purpose", "code"),
		"HSM beta: the device has no ML-DSA-44":   generate("--purpose", "code", "--hsm", "beta"),
		"is only for the purposes issuer, ocsp":   generate("--purpose", "ssh-user"),
		"no HSM that could hold it has ML-DSA-87": {"ceremony", "run", file},
		"ML-DSA-87 is missing on alpha, beta":     {"ceremony", "plan", file},
		"post-quantum: no ML-DSA":                 {"doctor"},
	} {
		if out, code := s.Try(args...); code == 5 || !strings.Contains(out, says) {
			t.Errorf("%v: exit code %d, and it does not say %q:\n%s", args, code, says, out)
		}
	}

	if out := program.Must(t, nil, program.Chancery, "ceremony", "rehearse", file); !strings.Contains(out, "P-384 keys stand in") {
		t.Errorf("the rehearsal must say that P-384 keys stand in:\n%s", out)
	}

	shown := s.RunCeremony(s.TempFile("wider.yaml", `ceremony: Wider
steps:
- intermediate: {name: bound, issuer: root, subject: {CN: Bound}, permit: ["dns:example.lab"]}
- default_issuer: {issuer: bound}
- acme_profile: {name: free, issuer: issuing}
`))
	shown += s.RunCeremony(s.TempFile("back.yaml", "ceremony: Back\nsteps:\n- default_issuer: {issuer: issuing}\n"))
	for _, profile := range []string{"free", "tls-server"} {
		if !strings.Contains(shown, "issuer issuing lacks the name constraints of bound, so with profile "+profile) {
			t.Errorf("the officers are not told that %s gives more names:\n%s", profile, shown)
		}
	}

	for _, group := range []tls.CurveID{tls.X25519MLKEM768, tls.SecP256r1MLKEM768, tls.SecP384r1MLKEM1024} {
		config := s.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
		config.CurvePreferences, config.ServerName = []tls.CurveID{group}, "localhost"
		conn, err := tls.Dial("tcp", s.HTTPS, config)
		if err != nil {
			t.Fatalf("a handshake with %v: %v", group, err)
		}
		conn.Close()
	}
}

// A cluster in which some HSMs have ML-DSA gets a second root. OpenSSL checks all that it signs, and it is restored elsewhere.
func TestPostQuantum(whole *testing.T) {
	openssl := pqhsm.OpenSSL(whole)
	whole.Parallel()
	t := story.Of(whole)
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	says := func(out string, want ...string) {
		t.Helper()
		for _, w := range want {
			if !strings.Contains(out, w) {
				t.Errorf("it does not say %q:\n%s", w, out)
			}
		}
	}
	ssl := func(args ...string) string { t.Helper(); return program.Must(t, nil, openssl, args...) }
	old, far := site.NewBackupToken(t, "old"), site.WithMLDSA(t, site.NewBackupToken(t, "far"))
	s := site.New(t)
	s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	write(t, filepath.Dir(s.OverlayFile), "overlay.yaml",
		fmt.Appendf(nil, "%s  names: {permit: [example.lab, localhost]}\nhsm:\n  backups:\n%s%s", s.ReadFile(s.OverlayFile), old, far))
	s.Start()
	s.GainMLDSA()
	join := func(name, yaml string) map[string]any {
		t.Helper()
		member := strings.ReplaceAll("\n"+yaml, "\n  ", "\n")[1:]
		write(t, s.Dir, "chancery.yaml", []byte(strings.Replace(s.Read("chancery.yaml"), "acme:", member+"acme:", 1)))
		return s.Decided("hsm", "add", name)
	}
	classicalRoots := s.Published("/roots.pem")

	t.Step("a backup token without ML-DSA is named before the vote", func() {
		says(s.Command(0, "doctor"), "post-quantum: ML-DSA-44, ML-DSA-65, ML-DSA-87", "post-quantum: no ML-DSA")
		s.Decided("hsm", "backup", "old", "--designate")
		id := s.Asked("key", "create", "early", "--purpose", "code", "--algorithm", "ML-DSA-44")
		says(s.Command(0, "approve", "show", id), "backup recipient old has no ML-DSA-44")
		s.Command(0, "approve", "cancel", id)
		s.Decided("hsm", "backup", "old", "--remove")
		s.Decided("hsm", "backup", "far", "--designate")
		s.Decided("hsm", "backup", "far")
	})

	t.Step("one ceremony adds the root, and old clients see what they saw", func() {
		file := s.TempFile("pq.yaml", postQuantumCeremony(t))
		says(s.RunCeremony(file), "HSM beta has no ML-DSA-87", "issuer ML-DSA-65")
		transcript := strings.TrimSuffix(file, ".yaml") + ".transcript.json"
		says(program.Must(t, nil, program.Chancery, "audit", "verify", "--any-ledger", "--transcript", transcript), "OK")
		says(s.Command(0, "policy", "show", "provisioner", "default"), "example.lab", "tls-server-pq")
		if !bytes.Equal(s.Published("/roots.pem"), classicalRoots) {
			t.Error("/roots.pem has changed")
		}

		write(t, dir, "roots.pem", s.Published("/roots.pem?include=post-quantum"))
		write(t, dir, "classical.pem", classicalRoots)
		out, _ := s.Try("hsm", "backup", "old", "--designate")
		says(out, "has no ML-DSA-87, so key pq-root could not be restored there")
	})

	t.Step("HSMs join with and without ML-DSA, and the copies sign", func() {
		if steps := fmt.Sprint(join("delta", site.NewBackupToken(t, "delta"))); strings.Contains(steps, "pq-") {
			t.Errorf("delta joins with the steps %s, want none for pq- keys", steps)
		}
		says(fmt.Sprint(join("gamma", site.WithMLDSA(t, site.NewBackupToken(t, "gamma")))), "key pq-root passed its key proof")
		s.Command(0, "hsm", "drain", "alpha", "--reason", "the copy is to sign")
		s.Command(0, "cert", "issue", "localhost", "--profile", "tls-server-pq", "--key-type", "ML-DSA-44", "--out", in("www"))
		s.Command(0, "hsm", "admit", "alpha", "--reason", "back")
		s.Command(0, "hsm", "check")
	})

	t.Step("without its ML-DSA HSMs the node still serves all others", func() {
		for _, name := range []string{"alpha", "gamma"} {
			s.Command(0, "hsm", "fence", name, "--reason", "away")
		}

		await.Until(t, "status names the issuer", func() bool {
			out, _ := s.Try("status")
			return strings.Contains(out, "The issuer pq-issuing signs no") && strings.Contains(out, "need pq-root are refused")
		})
		if status, body := s.Get(s.Client(), "/readyz"); status != http.StatusOK {
			t.Errorf("/readyz = %d %s, want 200", status, body)
		}

		for _, name := range []string{"alpha", "gamma"} {
			s.Command(0, "hsm", "admit", name, "--reason", "back")
		}
	})

	t.Step("an HSM that gains ML-DSA gets the keys by being added again", func() {
		s.Command(0, "hsm", "drain", "beta", "--reason", "firmware")
		s.Stop()
		before, after, _ := strings.Cut(s.Read("chancery.yaml"), "name: beta")
		beta, others, _ := strings.Cut(after, "name: delta")
		write(t, s.Dir, "chancery.yaml", []byte(before+"name: beta"+site.WithMLDSA(t, beta)+"name: delta"+others))
		s.Start()
		expect.Lacks(t, "hsm list: output", s.Command(0, "hsm", "list"), "lacks keys")
		says(fmt.Sprint(s.Decided("hsm", "add", "beta")), "key pq-issuing passed its key proof")
	})

	verify := func(name string, more ...string) (string, int) {
		args := append([]string{"verify", "-x509_strict", "-CAfile", in("roots.pem"), "-untrusted", in(name)}, more...)
		return program.Run(t, nil, openssl, append(args, in(name))...)
	}
	t.Step("OpenSSL verifies what a copy has signed, and a revocation", func() {
		ssl("genpkey", "-algorithm", "ML-DSA-87", "-out", in("theirs.key"))
		s.Command(0, "cert", "issue", "gone.example.lab", "--issuer", "pq-issuing", "--key", in("theirs.key"), "--out", in("gone"))
		serial := serialIn(t, in("gone.pem"))
		s.Command(0, "cert", "revoke", serial, "--cause", "superseded")
		await.Until(t, "it is on the CRL", func() bool { return s.OnCRL("pq-issuing", serial) })
		write(t, dir, "crls.pem", s.Published("/crl/pq-issuing/all.pem"))

		for name, want := range map[string]string{"www.pem": ": OK", "gone.pem": "certificate revoked"} {
			out, _ := verify(name, "-crl_check_all", "-CRLfile", in("crls.pem"))
			says(out, want)
		}
	})

	t.Step("a handshake with such a certificate is post-quantum throughout", func() {
		l := must1(tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{
			must1(tls.LoadX509KeyPair(in("www.pem"), in("www.key"))),
		}}))
		defer l.Close()

		go func() {
			if conn, err := l.Accept(); err == nil {
				_, _ = io.Copy(io.Discard, conn)
				conn.Close()
			}
		}()

		connect := []string{"s_client", "-brief", "-verify_return_error", "-verify_hostname", "localhost", "-connect"}
		says(ssl(append(connect, l.Addr().String(), "-CAfile", in("roots.pem"))...), "Verification: OK", "mldsa44", "X25519MLKEM768")
		says(ssl(append(connect, s.HTTPS, "-CAfile", in("classical.pem"))...), "Verification: OK", "X25519MLKEM768")
	})

	t.Step("ACME clients choose by profile", func() {
		lego := func(path string, more ...string) *x509.Certificate {
			program.Must(t, []string{"LEGO_CA_CERTIFICATES=" + in("classical.pem")}, program.Lego(t), append([]string{
				"run", "--server", s.URL("/acme/directory"), "--accept-tos", "--email", "web@example.lab", "--path", in(path),
				"--http", "--http.address", fmt.Sprint("127.0.0.1:", s.Challenge), "--domains", "localhost",
			}, more...)...)
			return site.Certificate(t, in(path+"/certificates/localhost.crt"))
		}
		if c := lego("old"); c.SignatureAlgorithm != x509.ECDSAWithSHA384 {
			t.Errorf("without a profile it is signed with %v, want ECDSA with SHA-384", c.SignatureAlgorithm)
		}

		c := lego("new", "--profile", "tls-server-pq", "--key-type", "MLDSA65")
		if c.SignatureAlgorithm != x509.MLDSA65 || c.PublicKeyAlgorithm != x509.MLDSA {
			t.Errorf("with the profile: a key of %v, signed with %v", c.PublicKeyAlgorithm, c.SignatureAlgorithm)
		}
		if out, code := verify("new/certificates/localhost.crt"); code != 0 {
			t.Errorf("verifying lego's certificate exits with %d, want 0: %s", code, out)
		}
	})

	t.Step("a key of OpenSSL is imported, and no other in its place", func() {
		ssl("genpkey", "-algorithm", "ML-DSA-87", "-out", in("code.key"))
		imported := func(key string) string {
			session := strings.Fields(s.Command(0, "key", "import-session", "--hsm", "alpha", "--out", in("wrap.pem")))[1]
			ssl("rand", "-out", in("aes.bin"), "32")
			ssl("pkcs8", "-topk8", "-nocrypt", "-in", in(key), "-outform", "DER", "-out", in("key.der"))
			ssl("pkeyutl", "-encrypt", "-pubin", "-inkey", in("wrap.pem"), "-in", in("aes.bin"), "-out", in("head"),
				"-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:sha1")
			wrap := func(text string) string {
				ssl("enc", "-id-aes256-wrap-pad", "-iv", "A65959A6", "-K", fmt.Sprintf("%x", s.ReadFile(in("aes.bin"))),
					"-in", s.TempFile("clear", text), "-out", in("body"))
				return s.ReadFile(in("body"))
			}

			head, der := s.ReadFile(in("head")), s.ReadFile(in("key.der"))
			ssl("pkey", "-in", in("code.key"), "-pubout", "-out", in("public.pem"))
			args := []string{"key", "import", "release", "--session", session, "--public-key", in("public.pem"), "--purpose", "code"}
			out, _ := s.Try(append(args, "--blob", in("key.der"))...)
			says(out, "may be the key itself")

			out, _ = s.Try(append(args, "--blob", s.TempFile("blob", head+wrap(der[:4096])+wrap(der[4096:])))...) // as OpenSSL 3 does
			says(out, "in two pieces")
			return s.Asked(append(args, "--blob", s.TempFile("blob", head+wrap(der)))...)
		}

		wrong := imported("theirs.key")
		for _, officer := range []string{"officer-1", "officer-2"} {
			s.Try("approve", "sign", wrong, "--officer", officer, "--officer-key", filepath.Join(s.Dir, "officers", officer+".pem"))
		}

		await.Until(t, "another key is refused", func() bool {
			out, _ := s.Try("approve", "show", wrong)
			return strings.Contains(out, "failed")
		})
		s.Approve(imported("code.key"))
		says(s.Command(0, "key", "show", "release"), "ML-DSA-87", "gamma")
	})

	t.Step("the largest key is exported, and its rotation names the HSM that lacks it", func() {
		s.Decided("key", "create", "large", "--purpose", "document", "--algorithm", "ML-DSA-87")
		id := s.Asked("key", "export", "large", "--to", in("wrap.pem"))
		s.Approve(id)
		s.Command(0, "key", "export", "large", "--request", id, "--out", in("exported"))
		if size := len(s.ReadFile(in("exported"))); size < 4896 {
			t.Errorf("the exported key has %d bytes, want at least 4896", size)
		}

		for _, args := range [][]string{{"key", "rotate", "large"}, {"ca", "rotate", "pq-issuing", "--one-vote"}} {
			id := s.Asked(args...)
			says(s.Command(0, "approve", "show", id), "HSM delta has no ML-DSA")
			s.Command(0, "approve", "cancel", id)
		}
	})

	t.Step("OpenSSL verifies CMS with a timestamp", func() {
		s.Decided("key", "create", "tsa-pq", "--purpose", "timestamp", "--algorithm", "ML-DSA-65")
		write(t, dir, "notes.txt", []byte("a file"))
		s.Command(0, "sign", in("notes.txt"), "--key", "release", "--timestamp")
		says(ssl("cms", "-verify", "-binary", "-inform", "DER", "-in", in("notes.txt.p7s"), "-content", in("notes.txt"),
			"-CAfile", in("roots.pem"), "-purpose", "any", "-out", os.DevNull), "Verification successful")
		says(program.Must(t, nil, program.Signer(t), "verify", in("notes.txt"), "--roots", in("roots.pem")), "tsa-pq")
	})

	t.Step("the server keeps a classical certificate when the default issuer is post-quantum", func() {
		file := s.TempFile("default.yaml", "ceremony: Default\nsteps:\n- default_issuer: {issuer: pq-issuing}\n")
		says(s.RunCeremony(file), "clients without ML-DSA cannot check the certificates of pq-issuing")

		s.Command(0, "hsm", "backup", "far", "--out", in("backup"), "--verify")
		s.Stop()
		if err := os.Remove(filepath.Join(s.Dir, "journal", "tls", "cert.pem")); err != nil {
			t.Fatal(err)
		}

		s.Start()
		if c := site.Certificate(t, filepath.Join(s.Dir, "journal", "tls", "cert.pem")); c.SignatureAlgorithm != x509.ECDSAWithSHA384 {
			t.Errorf("it is signed with %v", c.SignatureAlgorithm)
		}
		s.Stop()
	})

	t.Step("both verifiers accept it all, and the root is restored elsewhere", func() {
		ledger := []string{"--ledger", s.AuditVerify().Ledger, "--manifest", must1(filepath.Glob(in("backup/far-*.manifest.json")))[0]}
		n := site.New(t)
		write(t, n.Dir, "chancery.yaml", fmt.Appendf(nil,
			"listen: {https: '%s', http: '%s'}\npublic_url: https://localhost%s\npublic_http_url: http://localhost%s\nnode_id: second\n"+
				"database: %s\nledger:\n  journal: %s\nhsm:\n  members:\n%s",
			n.HTTPS, n.HTTP, port(n.HTTPS), port(n.HTTP), n.DatabaseURL, filepath.Join(n.Dir, "journal", "intents"), far))

		restore := append([]string{"recover", "from-manifest"}, ledger...)
		program.Must(t, nil, program.Chancery, append(restore, "--request", in("warrant.json"))...)
		for _, officer := range []string{"officer-1", "officer-2"} {
			program.Must(t, nil, program.Chancery, "approve", "sign", "--file", in("warrant.json"), "--officer", officer,
				"--officer-key", filepath.Join(s.Dir, "officers", officer+".pem"))
		}

		program.Must(t, nil, program.Chancery, append(restore, "--config", filepath.Join(n.Dir, "chancery.yaml"),
			"--warrant", in("warrant.json"), "--admin-token", filepath.Join(n.Dir, "admin.token"))...)
		n.Start()
		n.Command(0, "cert", "issue", "after.example.lab", "--profile", "tls-server-pq", "--out", in("after"))
		write(t, dir, "crls.pem", n.Published("/crl/pq-issuing/all.pem"))
		for name, want := range map[string]string{"after.pem": ": OK", "gone.pem": "certificate revoked"} {
			out, _ := verify(name, "-crl_check_all", "-CRLfile", in("crls.pem"))
			says(out, want)
		}

		n.Stop()
		n.AuditVerify()
	})
}
