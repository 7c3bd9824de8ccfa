package interop

import (
	"archive/zip"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/fake/idp"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// signStation is a build machine: it has chancery-sign, a token and the root, and nothing else of the CA.
type signStation struct {
	t       *testing.T
	dir     string
	program string
	url     string
	env     []string
	used    map[string]bool // blocks of the pages
}

const signingPages = "../../docs/signing"

func newSignStation(s *site.Site) *signStation {
	t := s.T.(*testing.T)
	t.Helper()

	st := &signStation{t: t, dir: t.TempDir(), url: s.URL(""), used: map[string]bool{}}
	st.program = program.Signer(t)

	st.env = []string{
		"CHANCERY_URL=" + s.URL(""), "CHANCERY_TOKEN_FILE=" + filepath.Join(s.Dir, "admin.token"),
		"CHANCERY_ROOT=" + filepath.Join(s.Dir, "root.pem"),
		"PATH=" + filepath.Dir(st.program) + ":" + os.Getenv("PATH"), "LC_ALL=C", "HOME=" + st.dir, "GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=Builds", "GIT_AUTHOR_EMAIL=builds@example.org", "GIT_COMMITTER_NAME=Builds",
		"GIT_COMMITTER_EMAIL=builds@example.org",
	}

	st.file(".rpmmacros", []byte("%_dbpath "+filepath.Join(st.dir, "rpmdb")+"\n"))
	st.file("root.pem", []byte(s.Read("root.pem")))
	program.Must(t, nil, "install", filepath.Join(signingPages, "git-sign"), filepath.Dir(st.program))
	return st
}

// run runs chancery-sign and expects an exit code.
func (st *signStation) run(want int, args ...string) string {
	st.t.Helper()
	out, code := program.Run(st.t, st.env, st.program, args...)
	if code != want {
		st.t.Errorf("chancery-sign %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
	}
	return out
}

func (st *signStation) file(name string, content []byte) string {
	st.t.Helper()
	path := filepath.Join(st.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
		st.t.Fatal(err)
	}
	return path
}

func (st *signStation) read(path string) []byte {
	st.t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		st.t.Fatal(err)
	}
	return b
}

// onePage has one empty page.
func onePage() []byte {
	var b bytes.Buffer
	b.WriteString("%PDF-1.7\n")
	var at []int
	for i, object := range []string{
		"<</Type/Catalog/Pages 2 0 R>>", "<</Type/Pages/Kids[3 0 R]/Count 1>>", "<</Type/Page/Parent 2 0 R/MediaBox[0 0 300 200]>>",
	} {
		at = append(at, b.Len())
		fmt.Fprintf(&b, "%d 0 obj\n%s\nendobj\n", i+1, object)
	}

	start := b.Len()
	b.WriteString("xref\n0 4\n0000000000 65535 f \n")
	for _, offset := range at {
		fmt.Fprintf(&b, "%010d 00000 n \n", offset)
	}

	fmt.Fprintf(&b, "trailer\n<</Size 4/Root 1 0 R>>\nstartxref\n%d\n%%%%EOF\n", start)
	return b.Bytes()
}

func oneJAR(t *testing.T) []byte {
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for _, f := range [][2]string{{"META-INF/MANIFEST.MF", "Manifest-Version: 1.0\r\n\r\n"}, {"hello.txt", "hello\n"}} {
		w, err := z.Create(f[0])
		if err == nil {
			_, err = w.Write([]byte(f[1]))
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	if err := z.Close(); err != nil {
		t.Fatal(err)
	}

	return b.Bytes()
}

// do runs a block of a page of docs/signing, as its reader would.
func (st *signStation) do(page, block string) string {
	st.t.Helper()

	text := st.read(filepath.Join(signingPages, page+".md"))
	for _, m := range tested.FindAllStringSubmatch(string(text), -1) {
		if m[1] == block {
			st.used[page+" "+block] = true
			cmd := exec.CommandContext(st.t.Context(), "sh", "-ec",
				strings.NewReplacer("/usr/local/bin", filepath.Dir(st.program), "https://ca.example.internal", st.url).Replace(m[2]))
			cmd.Dir, cmd.Env = st.dir, append(os.Environ(), st.env...)
			out, err := cmd.CombinedOutput()
			if err != nil {
				st.t.Errorf("%s.md, %s: %v\n%s", page, block, err, out)
			}
			return string(out)
		}
	}

	st.t.Fatalf("%s.md has no block %q", page, block)
	return ""
}

// TestSignFiles signs a file of each family as docs/signing tells, with keys that the officers made, and
// has the programs of others check them.
func TestSignFiles(t *testing.T) {
	t.Parallel()
	ci := idp.New(t)
	s := site.New(t)
	s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	decided, secret := site.NewWebhook(t), filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("whsec_"+base64.StdEncoding.EncodeToString(decided.Key)), 0o600); err != nil {
		t.Fatal(err)
	}
	s.Overlay(fmt.Sprintf("notices:\n  targets: [{name: builds, url: %q, secret: %q, events: [signing.decided]}]\n",
		decided.URL, "file:"+secret))
	s.Start()
	st := newSignStation(s)
	s.Decided("key", "create", "release", "--purpose", "code", "--algorithm", "RSA-3072")
	s.Decided("key", "create", "packages", "--purpose", "openpgp", "--algorithm", "RSA-3072")

	t.Run("keys that cannot sign", func(t *testing.T) { // officers are not asked for them
		for _, wrong := range [][3]string{
			{"document", "RSA-2048", "RSA-3072"}, {"document", "RSA-PSS-3072", "RSA-3072"}, {"code", "P-521", "P-384"},
			{"code", "Ed25519", "P-256"}, {"timestamp", "RSA-2048", "RSA-3072"},
			{"openpgp", "P-521", "P-384"}, {"openpgp", "RSA-PSS-3072", "RSA-3072"},
			{"ocsp", "P-521", "P-384"},
		} {
			for _, dry := range []string{"--dry-run=false", "--dry-run"} {
				if out, code := program.Run(t, nil, program.Chancery, "key", "create", "never", "--purpose", wrong[0], "--algorithm",
					wrong[1],
					dry, "--dir", s.Dir); code != 2 || !strings.Contains(out, wrong[2]) {
					t.Errorf("a key for %s on %s: exit %d, %s", wrong[0], wrong[1], code, out)
				}
			}
		}

		if out, code := program.Run(t, nil, program.Chancery, "key", "create", "never", "--purpose", "ocsp", "--algorithm", "Ed25519",
			"--dir",
			s.Dir); code == 5 || !strings.Contains(out, "name the one HSM") {
			t.Errorf("a key that its members cannot share: exit %d, %s", code, out)
		}

		s.Command(2, "key", "create", "never", "--purpose", "issuer", "--subject", "CN=Never", "--algorithm", "Ed25519", "--dry-run")
		s.Command(0, "key", "create", "never", "--purpose", "code", "--algorithm", "RSA-3072", "--dry-run")
	})
	t.Run("program, document, file", func(t *testing.T) {
		st := st.with(t)
		goroot := strings.TrimSpace(program.Must(t, nil, "go", "env", "GOROOT"))
		exe := st.file("setup.exe", st.read(filepath.Join(goroot, "src/debug/pe/testdata/gcc-amd64-mingw-exec")))
		notes, contract, signed := st.file("notes.txt", []byte("Notes of release 1.4\n")), st.file("contract.pdf", onePage()),
			filepath.Join(st.dir, "signed.pdf")
		st.run(0, "sign", exe, "--key", "release", "--timestamp", "--dry-run")
		st.run(7, "verify", exe)
		st.says("README", "program", "Timestamp Server Signature verification: ok")
		st.says("README", "pdf", "Signature is Valid.", "Total document signed", "ETSI.CAdES.detached")

		st.file("seal.png", blackSquare())
		st.says("pdf", "visible", "Digitally signed by Łukasz Dvořák")
		st.says("pdf", "own-font", "山田 太郎")

		st.file("deed.pdf", onePage())
		if out := st.says("pdf", "level", "OK: deed.pdf"); strings.Count(out, "OK:") != 2 { // the signature, and the time-stamp over all
			t.Errorf("want two lines of OK, for the signature and the time-stamp:\n%s", out)
		}

		order := st.file("order.xml", []byte("<?xml version=\"1.0\"?>\n<order>\n  <sum>100</sum>\n</order>\n"))
		st.do("README", "xml")
		st.run(0, "verify", order)
		st.tampered(order, bytes.Index(st.read(order), []byte("100")))
		st.do("README", "file")
		st.says("README", "verify", "OK: setup.exe", "as CN=", "OK: notes.txt")

		st.run(0, "verify", signed)
		if !bytes.Equal(st.read(contract), onePage()) {
			t.Error("with --out the original was changed")
		}

		st.tampered(exe, len(st.read(exe))/2)
		st.tampered(signed, bytes.Index(st.read(signed), []byte("MediaBox"))+10)
		st.tampered(notes, 3)
	})
	t.Run("JAR", func(t *testing.T) {
		st := st.with(t)
		jar, store := st.file("app.jar", oneJAR(t)), filepath.Join(st.dir, "trust.p12")
		st.do("README", "jar")
		const quick = "-J-XX:TieredStopAtLevel=1" // lets Java start in less time
		signer := st.file("release.pem", []byte(st.run(0, "policy", "explain", "release", "--public")))

		// -strict wants to know both
		for alias, file := range map[string]string{"root": filepath.Join(st.dir, "root.pem"), "release": signer} {
			program.Must(t, st.env, "keytool", quick, "-importcert", "-noprompt", "-alias", alias, "-file", file, "-keystore", store,
				"-storepass", "changeit")
		}

		out := program.Must(t, st.env, "jarsigner", quick, "-verify", "-strict", "-keystore", store, "-storepass", "changeit", jar)
		expect.Contains(t, "jarsigner", out, "jar verified.")

		st.run(0, "verify", jar)
		st.tampered(jar, bytes.Index(st.read(jar), []byte("hello.txt"))+len("hello.txt")+3)
	})
	t.Run("cosign", func(t *testing.T) {
		st := st.with(t)
		tar := st.file("app.tar", []byte("a program"))
		st.do("README", "cosign-sign")
		st.do("README", "cosign-ours")

		expect.Contains(t, "policy explain", st.run(1, "policy", "explain", "timestamp", "--public"), "only makes timestamps")
		st.do("README", "tsa")
		first := site.Certificate(t, filepath.Join(st.dir, "tsa.pem"))
		expect.Contains(t, "the first certificate of tsa.pem", first.Subject.CommonName, "key timestamp")
		expect.Equal(t, "certificates in tsa.pem", strings.Count(string(st.read(filepath.Join(st.dir, "tsa.pem"))), "BEGIN CERTIFICATE"), 3)

		if _, err := exec.LookPath("cosign"); err != nil {
			st.used["cosign trust"], st.used["cosign verify"] = true, true
			t.Skip("cosign isn't in PATH: make test-all gets it where micromamba is")
		}

		st.do("README", "cosign-trust")
		st.says("README", "cosign-verify", "Verified OK")
		st.tampered(tar, 3, "--signer", filepath.Join(st.dir, "release.pem"))
	})
	t.Run("git", func(t *testing.T) {
		st := st.with(t)
		notes := st.file("notes.txt", []byte("Notes for friends of SSH\n"))
		program.Must(t, st.env, "git", "init", "-q", st.dir)
		st.do("README", "git-setup")
		st.do("README", "git-allow")
		st.says("README", "git-commit", `Good "git" signature for builds@example.org`)
		st.says("README", "git-file", `Good "file" signature for builds@example.org`)

		signer := st.file("release.pem", []byte(st.run(0, "policy", "explain", "release", "--public")))
		st.run(0, "verify", notes, "--signer", signer)
		st.run(7, "verify", notes) // whose key is it?
		st.tampered(notes, 3, "--signer", signer)
	})
	t.Run("packages", func(t *testing.T) {
		st := st.with(t)
		rpm := st.file("small.rpm", st.read("../../formats/openpgp/testdata/small.rpm"))
		archive := st.file("source.tar", []byte("any file"))
		st.file("Release", []byte("Origin: Example\n"))
		st.file("hello/DEBIAN/control",
			[]byte("Package: hello\nVersion: 1\nArchitecture: all\nMaintainer: E <e@example.org>\nDescription: x\n"))

		program.Must(t, st.env, "dpkg-deb", "--build", "--root-owner-group", filepath.Join(st.dir, "hello"))
		st.do("README", "packages-key")
		signsSourcePackage(st)
		expect.Lacks(t, "rpm", st.says("README", "rpm", "RSA/SHA256 Signature"), "NOKEY")
		st.says("README", "deb", "OK: hello.deb")
		st.says("README", "apt", "Good signature")
		st.says("README", "packages-file", "Good signature")

		keys := filepath.Join(st.dir, "packages.asc")
		st.run(0, "verify", rpm, "--keyring", keys)
		st.run(0, "verify", archive, "--keyring", keys)
		st.tampered(rpm, len(st.read(rpm))-9, "--keyring", keys)
	})
	t.Run("officers decide", func(t *testing.T) {
		st := st.with(t)
		st.file("policies/signing/document.yaml", []byte("approval: true\nchecked: false\nstamp: always\n"))
		s.Decided("apply", "-f", filepath.Join(st.dir, "policies"))
		expect.Contains(t, "policy explain", st.run(0, "policy", "explain", "document"), "Officers must approve each file.")
		doc := st.file("law.pdf", onePage())
		out := st.run(5, "sign", doc, "--key", "document", "--reason", "the new law")
		asked := regexp.MustCompile(`(\S+) waits .* (--request) (\S+)`).FindStringSubmatch(out)
		if asked == nil {
			t.Fatalf("sign must name a request that waits:\n%s", out)
		}
		st.run(5, "sign", doc, "--key", "document", asked[2], asked[3])
		s.Approve(asked[1])
		if r := next(t, decided.Got).Data.Request; r == nil || r.ID != asked[1] || r.State != "done" || r.Key != "document" ||
			!strings.HasSuffix(r.URL, "/api/v1/sign/requests/"+r.ID) {
			t.Errorf("who waits is told %+v", r)
		}
		st.run(0, "sign", doc, "--key", "document", asked[2], asked[3])
		st.run(0, "verify", doc)

		second := st.file("second.pdf", onePage())
		waits := exec.Command(st.program, "sign", second, "--key", "document", "--wait", "--json")
		said := &program.Output{}
		var result bytes.Buffer
		waits.Env, waits.Stderr, waits.Stdout = append(os.Environ(), st.env...), said, &result
		if err := waits.Start(); err != nil {
			t.Fatal(err)
		}
		await.Until(t, "the command says that it waits", func() bool { return strings.Contains(said.String(), " waits ") })
		id, _, _ := strings.Cut(said.String(), " ")
		s.Approve(id)
		var made struct {
			File        string
			Timestamped bool
		}
		if err := waits.Wait(); err != nil || json.Unmarshal(result.Bytes(), &made) != nil || made.File != second || !made.Timestamped {
			t.Errorf("--wait = %v, want the second file signed, with a time-stamp: %s %s", err, said, &result)
		}
		st.run(0, "verify", second)
	})
	t.Run("a build without a secret", func(t *testing.T) {
		st := st.with(t)
		notes := st.file("notes.txt", []byte("Notes"))
		s.PutInForce(map[string]string{"logins/ci": fmt.Sprintf(`{"method": "jwt", "issuer": %q,
			"audiences": ["https://ca.example.internal"],
			"roles": {"sign": {"claims": {"repository": ["example/app"]}, "grants": ["signer,key=release"]}}}`, ci.URL)})
		ci.Claims = map[string]any{"aud": "https://ca.example.internal", "sub": "repo:example/app", "repository": "example/app"}
		st.env = append(st.env, "CHANCERY_TOKEN_FILE=", "CHANCERY_ID_TOKEN="+ci.Token()) // the last of a name counts
		st.run(0, "sign", notes, "--key", "release")
		st.run(4, "sign", notes, "--key", "document")
		ci.Claims["repository"] = "example/fork"
		st.env = append(st.env, "CHANCERY_ID_TOKEN="+ci.Token())
		st.run(4, "sign", notes, "--key", "release")
	})
	t.Run("revoked", func(t *testing.T) {
		st := st.with(t)
		notes := st.file("notes.txt", []byte("Notes"))
		st.run(0, "sign", notes, "--key", "release", "--no-timestamp")

		serial := site.Certificate(t,
			st.file("release.pem", []byte(st.run(0, "policy", "explain", "release", "--public")))).SerialNumber.Text(16)
		s.Command(0, "cert", "revoke", serial, "--cause", "superseded")
		s.AwaitRevoked(serial)
		expect.Contains(t, "verify", st.run(7, "verify", notes), "revoked") // no time-stamp shows that it was made before

		st.run(0, "verify", notes, "--offline")
		st.run(0, "sign", notes, "--key", "release") // with the key's next certificate
		st.run(0, "verify", notes)
	})
	if strings.Contains(flag.Lookup("test.run").Value.String(), "/") {
		return // a part of the test was chosen
	}
	for _, page := range []string{"README", "keys", "pdf"} {
		for _, m := range tested.FindAllStringSubmatch(string(st.read(filepath.Join(signingPages, page+".md"))), -1) {
			if !st.used[page+" "+m[1]] && !strings.HasPrefix(m[1], platformBlocks) {
				t.Errorf("no test does what stands in docs/signing: %s %s", page, m[1])
			}
		}
	}
	// for a CA that all know
	s.Command(0, "ca", "csr", "release", "--subject", "O=Example,CN=Releases", "--out", filepath.Join(st.dir, "release.csr"))
	program.Must(t, nil, "openssl", "req", "-verify", "-noout", "-in", filepath.Join(st.dir, "release.csr"))
	if rep := s.AuditVerify(); rep.Orphans != 0 || rep.Failed != 0 {
		t.Errorf("audit verify = %+v, want no orphans and no failures", rep)
	}
}

// with is the same machine for a part of a test, with a folder of its own.
func (st *signStation) with(t *testing.T) *signStation {
	out := *st
	out.t, out.dir = t, t.TempDir()
	out.file("root.pem", st.read(filepath.Join(st.dir, "root.pem")))
	return &out
}

// says is do, and what must be in the answers.
func (st *signStation) says(page, block string, wanted ...string) string {
	st.t.Helper()
	out := st.do(page, block)
	for _, want := range wanted {
		if !strings.Contains(out, want) {
			st.t.Errorf("%s.md, %s: nobody says %q:\n%s", page, block, want, out)
		}
	}
	return out
}

// tampered changes one byte, and then the file must not pass.
func (st *signStation) tampered(path string, at int, flags ...string) {
	st.t.Helper()
	b := st.read(path)
	b[at] ^= 1
	if err := os.WriteFile(path, b, 0o644); err != nil {
		st.t.Fatal(err)
	}
	st.run(7, append([]string{"verify", path}, flags...)...)
}
