package interop

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// packaged builds the release, once for all tests: bin/chancery.deb, and dist/ with the client for this machine only.
func packaged(t testing.TB) {
	t.Helper()
	tier.Real(t)
	if out, err := makeDist(); err != nil {
		t.Fatalf("make dist: %v\n%s", err, out)
	}
}

const platform = runtime.GOOS + "-" + runtime.GOARCH

var makeDist = sync.OnceValues(func() ([]byte, error) {
	return makeAsReleased(repo.Path(), "dist", "CLIENTS="+platform).CombinedOutput()
})

// makeAsReleased returns a make without the flags with which the tests are compiled. It builds what a release has: C at full
// optimization, and Go guided by the profile.
func makeAsReleased(dir string, args ...string) *exec.Cmd {
	cmd := exec.Command("make", append([]string{"-s", "-C", dir}, args...)...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains([]string{"GOFLAGS", "CGO_CFLAGS", "PGO", "MAKEFLAGS"}, name)
	})
	return cmd
}

// unpack has the package built, has dpkg install it into a scratch root and makes two tokens.
func unpack(t testing.TB, database func(dir string) string) *site.Production {
	t.Helper()

	packaged(t)
	p := &site.Production{T: t, Root: t.TempDir(), Dir: t.TempDir(), HTTPS: ports.Addr(t), HTTP: ports.Addr(t), Challenge: ports.Free(t)}
	for _, d := range []string{"var/lib/dpkg/info", "var/lib/dpkg/updates"} {
		if err := os.MkdirAll(filepath.Join(p.Root, d), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	if err := os.WriteFile(filepath.Join(p.Root, "var/lib/dpkg/status"), nil, 0o644); err != nil {
		t.Fatal(err)
	}

	program.Must(t, []string{"PATH=" + os.Getenv("PATH") + ":/usr/sbin:/sbin"}, "dpkg", "--root="+p.Root,
		"--force-depends", "--force-script-chrootless", "--force-not-root", "-i", "../../bin/chancery.deb")
	p.Bin = filepath.Join(p.Root, "usr/bin/chancery")
	p.Database = database(p.Dir)
	tokens(p)
	configure(p, true)
	return p
}

func tokens(p *site.Production) {
	for _, m := range []string{"alpha", "beta"} {
		base := filepath.Join(p.Dir, m)
		p.Write(filepath.Join(m, "softhsm2.conf"), "directories.tokendir = "+filepath.Join(base, "tokens")+"\n")
		p.Write(filepath.Join(m, "pin"), "user-"+m+"\n")
		p.Write(filepath.Join(m, "so-pin"), "officer-"+m+"\n")
		if err := os.MkdirAll(filepath.Join(base, "tokens"), 0o700); err != nil {
			p.T.Fatal(err)
		}
		program.Must(p.T, []string{"SOFTHSM2_CONF=" + filepath.Join(base, "softhsm2.conf")},
			"softhsm2-util", "--init-token", "--free", "--label", "ca-"+m, "--pin", "user-"+m, "--so-pin", "officer-"+m)
	}
}

// configure writes the configuration, with or without the SO PINs of the ceremony.
func configure(p *site.Production, ceremony bool) {
	var b strings.Builder
	for _, m := range []string{"alpha", "beta"} {
		fmt.Fprintf(&b,
			"    - name: %s\n      uri: pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=ca-%s\n      pin: file:%s\n"+
				"      env: {SOFTHSM2_CONF: %s}\n",
			m, m, filepath.Join(p.Dir, m, "pin"), filepath.Join(p.Dir, m, "softhsm2.conf"))
		if ceremony {
			fmt.Fprintf(&b, "      so_pin: file:%s\n", filepath.Join(p.Dir, m, "so-pin"))
		}
	}

	p.ConfigureHSMs(b.String())
}

// refused runs serve, which has to end with a code and words.
func refused(p *site.Production, code int, says ...string) {
	p.T.Helper()
	out, got := program.Run(p.T, nil, p.Bin, "serve", "--config", p.Config)
	if got != code {
		p.T.Errorf("serve ended with %d, want %d: %s", got, code, out)
	}
	for _, w := range says {
		if !strings.Contains(out, w) {
			p.T.Errorf("serve does not say %q: %s", w, out)
		}
	}
}

// TestPackage follows the path of a production site, from the .deb to a certificate.
func TestPackage(t *testing.T) {
	t.Run("sqlite", func(t *testing.T) {
		testProduction(t, unpack(t, func(dir string) string { return "sqlite:" + filepath.Join(dir, "chancery.db") }))
	})
	t.Run("postgres", func(t *testing.T) {
		c := pgcluster.New(t)
		testProduction(t, unpack(t, func(string) string { return c.Database() }))
	})
}

func testProduction(t *testing.T, p *site.Production) {
	configure(p, false)
	refused(p, 3, "chancery init")

	configure(p, true)
	expect.Contains(t, "init: output", p.Init(), "BEGIN CERTIFICATE")
	refused(p, 3, "SO PIN") // still readable

	configure(p, false)
	s := p.Serve()
	root := program.Must(t, nil, "curl", "-s", "http://"+p.HTTP+"/roots.pem")
	p.Write("root.pem", root)
	c, err := s.Issue(s.Client(), s.Token(), "prod.example.lab")
	if err != nil {
		t.Fatal(err)
	}

	// Outside dev a name that resolves to this machine is reached only because
	// allow_networks says so; localhost names are not special.
	if err := s.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	s.Wait(0)
	s = p.Serve()
	if _, err := s.API(s.Client(), s.Token(), "GET", "/api/v1/certificates/"+c.Serial, nil, nil); err != nil {
		t.Errorf("after a restart: %v", err)
	}

	if out, code := program.Run(t, nil, p.Bin, "audit", "verify", "--config", p.Config); code != 0 {
		t.Errorf("audit verify: %d %s", code, out)
	}
	if out, code := program.Run(t, nil, p.Bin, "init", "--config", p.Config); code == 0 {
		t.Errorf("a second init: %s", out)
	}
	adminTokenEnds(p, s)
}

// adminTokenEnds: once an administrator can sign in, the token of the first start gives no access
// any more, nor does what it made.
func adminTokenEnds(p *site.Production, s *site.Site) {
	t := p.T
	at := []string{"--server", s.URL(""), "--roots", filepath.Join(p.Dir, "root.pem"), "--token-file"}
	cli := func(token string, args ...string) (string, int) {
		return program.Run(t, nil, p.Bin, slices.Concat(args, at, []string{filepath.Join(p.Dir, token)})...)
	}
	if out, code := cli("admin.token", "service-account", "create", "early", "--role", "auditor", "--out",
		filepath.Join(p.Dir, "early.token")); code != 0 {
		t.Fatalf("service-account create exits with %d, want 0: %s", code, out)
	}
	if out, code := cli("early.token", "people", "list"); code != 0 {
		t.Fatalf("people list with the new token exits with %d, want 0: %s", code, out)
	}

	// An administrator with a passkey is added.
	out, code := cli("admin.token", "people", "list", "--json")
	var v struct{ Roster quorum.UserList }
	if err := json.Unmarshal([]byte(out), &v); code != 0 || err != nil {
		t.Fatalf("people list --json exits with %d, %v; want 0 and a roster: %s", code, err, out)
	}

	next := v.Roster.Successor()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	spki, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}

	next.RPID, next.Origins = "localhost", []string{strings.TrimSuffix(s.URL(""), "/")}
	next.Officers = append(next.Officers, quorum.Officer{
		Name: "ada", Passkeys: []quorum.Passkey{{ID: []byte{1}, SPKI: spki}}, Roles: []rbac.Assignment{{Role: rbac.Administrator}},
	})
	b, err := json.Marshal(next)
	if err != nil {
		t.Fatal(err)
	}

	out, code = cli("admin.token", "people", "change", "--file", p.Write("roster.json", string(b)))
	if code != 5 {
		t.Fatalf("people change exits with %d, want 5: %s", code, out)
	}

	id, _, _ := strings.Cut(out, " ")
	for _, name := range []string{"alice", "bob"} {
		if out, code := cli("admin.token", "approve", "sign", id, "--officer", name,
			"--officer-key", filepath.Join(p.Dir, name+".pem")); code != 0 {
			t.Fatalf("approve sign exits with %d, want 0: %s", code, out)
		}
	}

	await.Until(t, "the first token is refused since there is an administrator", func() bool {
		out, code := cli("admin.token", "whoami")
		return code == 4 && strings.Contains(out, "replaced by an administrator")
	})

	// An officer comes with a CLI key alone, as when there is no token at all.
	for _, args := range [][]string{{"people", "list"}, {"whoami"}, {"approve", "show", id}} {
		args = append(args, "--server", s.URL(""), "--roots", filepath.Join(p.Dir, "root.pem"),
			"--officer", "bob", "--officer-key", filepath.Join(p.Dir, "bob.pem"))
		if out, code := program.Run(t, nil, p.Bin, args...); code != 0 || args[0] == "whoami" && !strings.Contains(out, "officer:bob") {
			t.Errorf("%v as bob exits with %d; want 0, and officer:bob from whoami: %s", args, code, out)
		}
	}

	if out, code := cli("early.token", "people", "list"); code != 4 {
		t.Errorf("what the token made continues: %d %s", code, out)
	}
	if out, code := program.Run(t, nil, p.Bin, "audit", "verify", "--config", p.Config); code != 0 {
		t.Errorf("audit verify exits with %d, want 0: %s", code, out)
	}
}

// TestServeRefusesDev: what chancery dev made is not for production.
func TestServeRefusesDev(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()
	s.Stop()
	p := &site.Production{T: t, Dir: s.Dir, Bin: program.Chancery, Config: filepath.Join(s.Dir, "chancery.yaml")}
	refused(p, 3, "SO PIN")

	// Even with the SO PINs away and the labels hidden behind serial numbers, leaf 0 reveals it.
	text := s.Read("chancery.yaml")
	var kept []string
	for line := range strings.Lines(text) {
		if !strings.Contains(line, "so_pin") {
			kept = append(kept, line)
		}
	}

	p.Config = p.Write("no-so.yaml", strings.Join(kept, ""))
	refused(p, 3, "chancery dev")
}
