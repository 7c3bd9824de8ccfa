package e2e

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// oldCA is a CA that openssl ca runs, with its key in a file.
type oldCA struct {
	t   testing.TB
	dir string
}

const opensslConfig = `[ca]
default_ca = this
[this]
database = %[1]s/index.txt
new_certs_dir = %[1]s/newcerts
certificate = %[1]s/ca.pem
private_key = %[1]s/ca.key
serial = %[1]s/serial
crlnumber = %[1]s/crlnumber
default_md = sha256
default_days = 300
default_crl_days = 30
policy = any
copy_extensions = copy
x509_extensions = leaf
crl_extensions = crl
unique_subject = no
[any]
organizationName = optional
commonName = supplied
[req]
distinguished_name = none
prompt = no
[none]
[top]
basicConstraints = critical, CA:true
keyUsage = critical, keyCertSign, cRLSign
subjectKeyIdentifier = hash
[below]
basicConstraints = critical, CA:true, pathlen:0
keyUsage = critical, keyCertSign, cRLSign
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid
[leaf]
keyUsage = critical, digitalSignature
extendedKeyUsage = serverAuth
authorityKeyIdentifier = keyid
crlDistributionPoints = URI:http://old.example/pki/corp.crl
[crl]
authorityKeyIdentifier = keyid
`

func newOldCA(t testing.TB, name string) *oldCA {
	t.Helper()

	o := &oldCA{t, t.TempDir()}
	for file, text := range map[string]string{
		"openssl.cnf": fmt.Sprintf(opensslConfig, o.dir), "index.txt": "", "serial": "1000\n", "crlnumber": "2A\n",
	} {
		write(t, o.dir, file, []byte(text))
	}

	if err := os.Mkdir(o.in("newcerts"), 0o700); err != nil {
		t.Fatal(err)
	}

	program.Must(t, nil, "openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", o.in("ca.key"))
	program.Must(t, nil, "openssl", "req", "-x509", "-new", "-config", o.in("openssl.cnf"), "-extensions", "top", "-key", o.in("ca.key"),
		"-subj", "/O=Corp/CN="+name, "-days", "3000", "-out", o.in("ca.pem"))
	return o
}

func (o *oldCA) in(name string) string { return filepath.Join(o.dir, name) }

func (o *oldCA) ca(args ...string) {
	o.t.Helper()
	program.Must(o.t, nil, "openssl", append([]string{"ca", "-batch", "-config", o.in("openssl.cnf")}, args...)...)
}

// issue returns a certificate for a name, in a file.
func (o *oldCA) issue(name string) (file string) {
	o.t.Helper()
	csr, err := site.NewCSR(name)
	if err != nil {
		o.t.Fatal(err)
	}
	write(o.t, o.dir, name+".csr", []byte(csr))
	o.ca("-in", o.in(name+".csr"), "-subj", "/CN="+name, "-notext", "-out", o.in(name+".pem"))
	return o.in(name + ".pem")
}

// adoptKey puts the key on the first HSM, and has the officers adopt it as corp.
func (o *oldCA) adoptKey(s *site.Site) {
	t, cli := o.t, site.CommandLine{T: o.t, S: s}
	program.Must(t, nil, "openssl", "pkcs8", "-topk8", "-nocrypt", "-in", o.in("ca.key"), "-out", o.in("ca.p8"))
	bring := exec.Command("softhsm2-util", "--import", o.in("ca.p8"),
		"--token", "chancery-dev-alpha", "--label", "corp", "--id", "c0ffee", "--pin", strings.TrimSpace(s.Read("hsm", "alpha", "pin")))
	bring.Env = append(os.Environ(), "SOFTHSM2_CONF="+filepath.Join(s.Dir, "hsm", "alpha", "softhsm2.conf"))
	if out, err := bring.CombinedOutput(); err != nil {
		t.Fatalf("importing the key with softhsm2-util: %v\n%s", err, out)
	}

	key := []string{
		"key", "adopt", "corp", "--hsm", "alpha", "--cka-id", "c0ffee", "--purpose", "issuer", "--algorithm", "P-256",
		"--cert", o.in("ca.pem"),
	}
	var report struct{ Weak []string }
	if err := json.Unmarshal([]byte(cli.Run(0, append(key, "--dry-run")...)), &report); err != nil {
		t.Fatal(err)
	}
	cli.Approve(nil, append(key, "--accept", strings.Join(report.Weak, ","), "--reason", "ticket 4711")...)
}

func serialIn(t testing.TB, file string) string {
	t.Helper()

	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	block, _ := pem.Decode(b)
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}

	return fmt.Sprintf("%x", c.SerialNumber.Bytes())
}

// found: old certificates are found, held and released like others, and revoked by their key
// together with what has it here.
func (o *oldCA) found(cli site.CommandLine, s *site.Site, good, gone, late string) {
	t := o.t
	t.Helper()
	pasted, err := os.ReadFile(good)
	if err != nil {
		t.Fatal(err)
	}
	for search, want := range map[string][]string{
		"good.corp": {good}, "cn:good.corp.example": {good}, "corp.example issuer:corp": {good, gone, late},
		"issuer:corp expires:>200d": {good, gone, late},
		"issuer:corp state:good":    {good}, "issuer:corp state:revoked": {gone, late}, "serial:" + serialIn(t, late): {late},
		string(pasted): {good}, "issuer:corp state:overdue": nil,
	} {
		out := cli.Run(0, "cert", "list", " "+search) // a PEM looks like a flag
		for _, file := range []string{good, gone, late} {
			if has := strings.Contains(out, " "+serialIn(t, file)+"\n"); has != slices.Contains(want, file) {
				t.Errorf("the search %.40q finds %s: %v, want the opposite:\n%s", search, filepath.Base(file), has, out)
			}
		}
	}
	if out := cli.Run(0, "cert", "list", "--limit", "500"); !strings.Contains(out, "good.corp.example") {
		t.Errorf("the list of all lacks old ones:\n%s", out)
	}
	if out := cli.Run(0, "cert", "show", serialIn(t, good)); !strings.Contains(out, "another CA") ||
		!strings.Contains(out, strings.TrimSpace(string(pasted))) {
		t.Errorf("cert show must name another CA and print the certificate:\n%s", out)
	}
	cli.Run(0, "cert", "hold", serialIn(t, good))
	expect.Contains(t, "the list of held certificates: output", cli.Run(0, "cert", "list", "issuer:corp state:held"),
		"good.corp.example")
	cli.Run(0, "cert", "release", serialIn(t, good))
	expect.Lacks(t, "cert show after the release: output", cli.Run(0, "cert", "show", serialIn(t, good)), "revoked")

	// One key in an old certificate and in a new one.
	shared := o.issue("shared.corp.example")
	cli.Run(0, "ca", "import-certificates", "corp", "--from", "openssl", o.dir)
	csr, err := os.ReadFile(o.in("shared.corp.example.csr"))
	if err != nil {
		t.Fatal(err)
	}
	var fresh site.Issued
	if _, err := s.API(s.Client(), s.Token(),
		"POST", "/api/v1/certificates", map[string]string{"csr": string(csr), "profile": "tls-server"}, &fresh); err != nil {
		t.Fatal(err)
	}
	if out := cli.Run(0, "cert", "revoke", "--of-key", shared, "--cause", "keyCompromise"); !strings.Contains(out,
		"2 certificates revoked") {
		t.Errorf("revoked by key: %s", out)
	}
	for _, serial := range []string{fresh.Serial, serialIn(t, shared)} {
		if out := cli.Run(0, "cert", "show", serial); !strings.Contains(out, "revoked: keyCompromise") {
			t.Errorf("the key is revoked, and this certificate is not:\n%s", out)
		}
	}
}

// A CA that openssl ran continues here with its key in place: old certificates verify against the CRL
// all along, those that were revoked there and those that are revoked here are on it, and its number
// continues. The other way round, a root elsewhere signs an issuer of ours.
func TestAdoptCA(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	old := newOldCA(t, "Corp CA")
	good, gone, late := old.issue("good.corp.example"), old.issue("gone.corp.example"), old.issue("late.corp.example")
	old.ca("-revoke", gone, "-crl_reason", "superseded")
	old.ca("-gencrl", "-out", old.in("crl.pem"))

	s := site.New(t)
	s.Start()
	cli := site.CommandLine{T: t, S: s}

	t.Step("the key is adopted", func() { old.adoptKey(s) })

	t.Step("a shadow run compares the profile with the old certificates", func() {
		// Side by side: what the profile would have made of the same requests.
		if out := cli.Run(0, "ca", "shadow", "--profile", "tls-server", "--from", "openssl", old.dir); !strings.Contains(out,
			`validity "90d", was "300d"`) || !strings.Contains(out, "0 would be the same, 3 would differ, 0 would be refused") {
			t.Errorf("ca shadow must report three certificates that would differ in their validity:\n%s", out)
		}
	})

	t.Step("records may come before their issuer", func() {
		// The records may come before the issuer does; they are about nobody yet.
		if out := cli.Run(0, "ca", "import-certificates", "corp", "--from", "openssl", old.in("index.txt")); !strings.Contains(out,
			"3 records imported: 1 revocations are new") {
			t.Errorf("import before the adoption: %s", out)
		}
		s.AuditVerify()
	})

	var first *x509.RevocationList
	crl := func() *x509.RevocationList {
		t.Helper()
		der := s.Published("/crl/corp.crl")
		l, err := x509.ParseRevocationList(der)
		if err != nil {
			t.Fatal(err)
		}
		write(t, old.dir, "now.pem", pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
		return l
	}
	verifies := func(file string, want bool) {
		t.Helper()
		if out, code := program.Run(t, nil, "openssl", "verify", "-CAfile", old.in("ca.pem"), "-CRLfile", old.in("now.pem"),
			"-crl_check", file); (code == 0) != want {
			t.Errorf("openssl verify of %s exits with %d, want it valid: %t\n%s", filepath.Base(file), code, want, out)
		}
	}
	t.Step("the adopted issuer continues its CRL", func() {
		adopt := []string{
			"ca", "adopt", "corp", "--cert", old.in("ca.pem"), "--crl", old.in("crl.pem"), "--crl-url", "http://old.example/pki/corp.crl",
		}
		cli.Approve(nil, append(adopt, "--reason", "ticket 4711")...)
		cli.Run(2, "ca", "adopt", "corp", "--cert", old.in("ca.pem")) // without its CRL
		await.Until(t, "the adopted issuer has a CRL", func() bool {
			resp, err := await.Client.Get("http://" + s.HTTP + "/crl/corp.crl")
			return err == nil && resp.StatusCode == 200
		})

		first = crl()
		if first.Number.Uint64() != 0x2b || !site.Revokes(first, serialIn(t, gone)) || len(first.RevokedCertificateEntries) != 1 ||
			first.RevokedCertificateEntries[0].ReasonCode != 4 {
			t.Errorf("the first CRL is number %v with %+v", first.Number, first.RevokedCertificateEntries)
		}

		verifies(good, true)
		verifies(gone, false)
		verifies(late, true)
	})

	t.Step("old certificates are imported and revoked", func() {
		// What was issued comes in, twice without harm, and is revoked by its serial.
		bringAll := []string{"ca", "import-certificates", "corp", "--from", "openssl", old.dir}
		expect.Contains(t, "the dry run of the import: output", cli.Run(0, append(bringAll, "--dry-run")...),
			"3 records can be imported, 0 cannot")
		for range 2 {
			expect.Contains(t, "the import: output", cli.Run(0, bringAll...),
				"3 records imported: 0 revocations are new, 1 were known")
		}
		cli.Run(0, "cert", "revoke", serialIn(t, late), "--cause", "keyCompromise")
		await.Until(t, "the late certificate is on the CRL", func() bool { return site.Revokes(crl(), serialIn(t, late)) })
		verifies(good, true)
		verifies(late, false)
		if last := crl(); last.Number.Cmp(first.Number) <= 0 {
			t.Errorf("CRL %v follows %v, want a higher number", last.Number, first.Number)
		}

		old.found(cli, s, good, gone, late)
	})

	var csr string
	var fresh site.Issued
	t.Step("it issues as any other", func() {
		var err error
		csr, err = site.NewCSR("new.corp.example")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.API(s.Client(), s.Token(),
			"POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "tls-server", "issuer": "corp"}, &fresh); err != nil {
			t.Fatal(err)
		}

		write(t, old.dir, "new.pem", []byte(fresh.Certificate))
		verifies(old.in("new.pem"), true)
	})

	t.Step("the first shard serves the old URL", func() {
		// When its certificates are split among CRLs, the one for the earlier ones still counts for the URL that they name.
		policies := t.TempDir()
		write(t, policies, "issuers/corp.yaml", []byte("crl: {shard_size: 1}\n"))
		s.Decided("apply", "-f", policies)
		await.Until(t, "the second shard has a CRL", func() bool {
			resp, err := await.Client.Get("http://" + s.HTTP + "/crl/corp/1.crl")
			return err == nil && resp.StatusCode == 200
		})
		verifies(good, true)
		verifies(late, false)
		verifies(old.in("new.pem"), true)
	})

	t.Step("every shard lists a serial that is imported from the whole CRL", func() {
		lost := old.issue("lost.corp.example")
		old.ca("-revoke", lost, "-crl_reason", "superseded")
		old.ca("-gencrl", "-out", old.in("later.pem"))
		cli.Run(0, "ca", "import-crl", "corp", old.in("later.pem"))
		for _, name := range []string{"corp", "corp/1"} {
			await.Until(t, name+" lists it", func() bool { return s.OnCRL(name, serialIn(t, lost)) })
		}
	})

	var root *oldCA
	t.Step("an issuer is imported below an outside root", func() {
		root = newOldCA(t, "Outer Root")
		cli.Approve(nil, "key", "create", "inner", "--purpose", "issuer", "--subject", "O=Corp,CN=Inner CA")
		cli.Run(0, "ca", "csr", "inner", "--out", root.in("inner.csr"))
		root.ca("-in", root.in("inner.csr"), "-extensions", "below", "-notext", "-out", root.in("inner.pem"))
		if out := cli.Run(1, "ca", "import", "inner", "--cert", root.in("inner.pem")); !strings.Contains(out, "does not end with a root") {
			t.Errorf("without its chain: %s", out)
		}

		cli.Approve(nil, "ca", "import", "inner", "--reason", "ticket 4711",
			"--cert", root.in("inner.pem"), "--chain", root.in("ca.pem"))
		if _, err := s.API(s.Client(), s.Token(),
			"POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "tls-server", "issuer": "inner"}, &fresh); err != nil {
			t.Fatal(err)
		}

		write(t, root.dir, "leaf.pem", []byte(fresh.Certificate))
		write(t, root.dir, "between.pem", []byte(fresh.Chain))
		write(t, root.dir, "roots.pem", s.Published("/roots.pem"))
		program.Must(t, nil, "openssl", "verify", "-x509_strict", "-CAfile", root.in("roots.pem"), "-untrusted", root.in("between.pem"),
			root.in("leaf.pem"))
	})

	var newRoot *oldCA
	t.Step("its next certificate comes from another root", func() {
		// Its next certificate is by another root. Someone who trusts either finds a chain, for old leaves and new ones.
		newRoot = newOldCA(t, "Next Root")
		cli.Run(0, "ca", "csr", "inner", "--out", newRoot.in("inner.csr"))
		newRoot.ca("-in", newRoot.in("inner.csr"), "-extensions", "below", "-notext", "-out", newRoot.in("inner.pem"))
		cli.Approve(nil, "ca", "import", "inner", "--reason", "ticket 4711",
			"--cert", newRoot.in("inner.pem"), "--chain", newRoot.in("ca.pem"))
		if out := cli.Run(1, "ca", "import", "inner", "--cert", newRoot.in("inner.pem"),
			"--chain", newRoot.in("ca.pem")); !strings.Contains(out, "already has it") {
			t.Errorf("the same certificate again: %s", out)
		}

		program.Must(t, nil, "openssl", "verify", "-x509_strict", "-CAfile", newRoot.in("ca.pem"), "-untrusted", newRoot.in("inner.pem"),
			root.in("leaf.pem"))
	})

	t.Step("a restart keeps what was adopted", func() {
		s.Stop() // what is adopted is there after a start
		s.Start()
		if _, err := s.API(s.Client(), s.Token(),
			"POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "tls-server", "issuer": "inner"}, &fresh); err != nil {
			t.Fatal(err)
		}

		write(t, newRoot.dir, "leaf.pem", []byte(fresh.Certificate))
		write(t, newRoot.dir, "between.pem", []byte(fresh.Chain))
		program.Must(t, nil, "openssl", "verify", "-x509_strict", "-CAfile", newRoot.in("ca.pem"), "-untrusted", newRoot.in("between.pem"),
			newRoot.in("leaf.pem"))
		program.Must(t, nil, "openssl", "verify", "-x509_strict", "-CAfile", root.in("ca.pem"), "-untrusted", root.in("inner.pem"),
			newRoot.in("leaf.pem"))
		if n := strings.Count(string(s.Published("/roots.pem")), "BEGIN CERTIFICATE"); n != 4 {
			t.Errorf("%d roots, want ours, the adopted one and the two elsewhere", n)
		}
		s.AuditVerify()
	})

	t.Step("openssl continues from an export", func() {
		// And out again: openssl ca continues from what is exported, with the key in its file. An export
		// may be repeated into its folder.
		cli.Run(0, "cert", "hold", serialIn(t, good))
		await.Until(t, "the good certificate is on the CRL", func() bool { return site.Revokes(crl(), serialIn(t, good)) })
		last := crl()
		s.AwaitCheckpoint()
		out := filepath.Join(t.TempDir(), "left")
		for range 2 {
			program.Must(t, nil, program.Chancery, "export", "--all", "--dir", s.Dir, "--config", s.OverlayFile, "--out", out)
		}

		next := filepath.Join(out, "issuers", "corp")
		site.CopyFile(t, old.in("ca.key"), filepath.Join(next, "ca.key"))

		ca := func(args ...string) {
			t.Helper()
			cmd := exec.Command("openssl", append([]string{"ca", "-batch", "-config", "openssl.cnf"}, args...)...)
			cmd.Dir = next
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("openssl ca %v: %v\n%s", args, err, out)
			}
		}

		ca("-revoke", old.in("new.pem"), "-crl_reason", "superseded")
		ca("-gencrl", "-out", old.in("now.pem"))
		b, err := os.ReadFile(old.in("now.pem"))
		if err != nil {
			t.Fatal(err)
		}

		block, _ := pem.Decode(b)
		theirs, err := x509.ParseRevocationList(block.Bytes)
		if err != nil || theirs.Number.Cmp(last.Number) <= 0 || len(theirs.RevokedCertificateEntries) != 6 {
			t.Errorf("the CRL of the next CA = %v, %+v; want a higher number and 6 entries", err, theirs)
		}

		for _, e := range last.RevokedCertificateEntries {
			if reason := reasonOf(theirs, fmt.Sprintf("%x", e.SerialNumber)); reason != e.ReasonCode {
				t.Errorf("%x has reason %d at the next CA, had %d", e.SerialNumber, reason, e.ReasonCode)
			}
		}

		program.VerifyExport(t, 0, "--signatures", filepath.Join(out, "ledger"))
		for _, name := range []string{
			"README.txt", "acme-accounts.jsonl", "policies/profile/tls-server.json", "issuers/inner/chain.pem", "certificates/newest.jsonl",
			"certificates/elsewhere.jsonl",
		} {
			if info, err := os.Stat(filepath.Join(out, name)); err != nil || info.Size() == 0 && name != "acme-accounts.jsonl" {
				t.Errorf("the export's %s is missing or empty: %v", name, err)
			}
		}
	})
}

// A client accepts the root whose fingerprint it knows over an unprotected connection, and no other.
//
// Threat (certificates): Impostor serves a root. Defence: fingerprint pinned.
func TestBootstrap(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	shown := program.Must(t, nil, "openssl", "x509", "-in", filepath.Join(s.Dir, "root.pem"), "-noout", "-fingerprint", "-sha256")
	_, fingerprint, _ := strings.Cut(strings.TrimSpace(shown), "=")
	dir := t.TempDir()
	file := filepath.Join(dir, "root.pem")
	for _, base := range []string{"http://" + s.HTTP, "https://" + s.HTTPS} {
		program.Must(t, nil, program.Chancery, "bootstrap", "--server", base, "--fingerprint", fingerprint, "--out", file)
		if b, err := os.ReadFile(file); err != nil || string(b) != s.Read("root.pem") {
			t.Errorf("the root by %s = %v, want root.pem:\n%s", base, err, b)
		}
	}
	wrong := strings.Replace(fingerprint, fingerprint[:2], "00", 1)
	if fingerprint[:2] == "00" {
		wrong = "01" + fingerprint[2:]
	}
	if out, code := program.Run(t, nil, program.Chancery, "bootstrap", "--server", "http://"+s.HTTP, "--fingerprint", wrong,
		"--install", "--store", dir); code != 7 {
		t.Errorf("another fingerprint: exit code %d\n%s", code, out)
	}
	installed := func() int { found, _ := filepath.Glob(filepath.Join(dir, "chancery-*.crt")); return len(found) }
	if installed() != 0 {
		t.Error("a root with another fingerprint was installed")
	}
	program.Must(t, nil, program.Chancery, "bootstrap", "--server", "http://"+s.HTTP, "--fingerprint", fingerprint, "--install", "--store",
		dir)
	if installed() != 1 {
		t.Error("the root is not in the store")
	}
	program.Must(t, nil, program.Chancery, "bootstrap", "--fingerprint", fingerprint, "--uninstall", "--store", dir)
	if installed() != 0 {
		t.Error("the root is still in the store")
	}

	// The real store, in a mount namespace of its own: programs of the system trust the root, until it is out again.
	private := func(script string) {
		t.Run("system store", func(t *testing.T) {
			program.NeedNamespaces(t)
			program.Must(t, []string{"TOP=" + t.TempDir(), "URL=https://" + s.HTTPS, "FINGERPRINT=" + fingerprint,
				"CHANCERY=" + program.Chancery},
				"unshare", "--map-root-user", "--mount", "sh", "-euc", script)
		})
	}
	private(`cp -RP /etc/ssl/certs "$TOP/certs"
		mount --bind "$TOP/certs" /etc/ssl/certs
		mount -t tmpfs none /usr/local/share/ca-certificates
		mount -t tmpfs none /etc/ca-certificates/update.d
		if curl -sS "$URL/healthz"; then echo "trusted before"; exit 1; fi
		"$CHANCERY" bootstrap --server "$URL" --fingerprint "$FINGERPRINT" --install
		curl -sSf "$URL/healthz"
		"$CHANCERY" bootstrap --fingerprint "$FINGERPRINT" --uninstall
		if curl -sS "$URL/healthz"; then echo "trusted afterwards"; exit 1; fi`)

	// The bundles of other systems hold the same.
	write(t, dir, "roots.p7c", s.Published("/roots.p7c"))
	if out := program.Must(t, nil, "openssl", "pkcs7", "-inform", "DER", "-in", filepath.Join(dir, "roots.p7c"),
		"-print_certs"); !strings.Contains(out, "BEGIN CERTIFICATE") {
		t.Errorf("openssl must find a certificate in roots.p7c: %s", out)
	}
	if text := string(s.Published("/roots.mobileconfig")); !strings.Contains(text, "com.apple.security.root") {
		t.Errorf("roots.mobileconfig: %s", text)
	}
}
