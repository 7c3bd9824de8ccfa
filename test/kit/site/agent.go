package site

import (
	"crypto/tls"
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

	"chancery/test/kit/await"
	"chancery/test/kit/loopback"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
)

// PKCS11Page is docs/signing/pkcs11.md, as it is done on this machine: without root all users are us.
type PKCS11Page struct {
	*Site
	Dir     string // for sockets and files that other users reach
	Worker  string // user of nginx's workers
	Text    string
	replace *strings.Replacer
	Env     []string
	Used    map[string]bool
}

func NewPKCS11Page(s *Site) *PKCS11Page {
	t := s.T
	dir, err := os.MkdirTemp("", "p11-") // the path of a socket is short
	if err == nil {
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })

	page, err := os.ReadFile(repo.Path("docs/signing/pkcs11.md"))
	if err != nil {
		t.Fatal(err)
	}

	// The later sections have tests of their own, and reuse the names of blocks.
	signing, _, found := strings.Cut(string(page), "\n## Decrypt with RSA\n")
	if !found {
		t.Fatal("pkcs11.md has no section Decrypt with RSA")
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
	p := &PKCS11Page{Site: s, Dir: dir, Worker: "www-data", Text: signing, Used: map[string]bool{}}
	if me != "0" {
		p.Worker = me
	}

	p.Env = []string{
		"PATH=" + filepath.Dir(program.Chancery) + ":/usr/sbin:" + os.Getenv("PATH"),
		"P11_KIT_SERVER_ADDRESS=unix:path=" + dir + "/agent.sock",
		"PKCS11_MODULE_PATH=" + modules[0],
		"CHANCERY_CONFIG_DIR=" + t.TempDir(),
	}

	p.replace = strings.NewReplacer("/run/chancery", dir, "/etc/chancery/root.pem", filepath.Join(s.Dir, "root.pem"), "/etc/chancery", dir,
		"/etc/nginx", dir, "https://ca.example.internal", s.URL(""),
		"/usr/lib/x86_64-linux-gnu/pkcs11/p11-kit-client.so", modules[0], "--group www-data",
		"--group "+map[bool]string{true: "www-data", false: strconv.Itoa(os.Getgid())}[me == "0"],
		"www-data=", p.Worker+"=", "build=", me+"=")

	return p
}

// Block returns a block of the page.
func (p *PKCS11Page) Block(name string) string {
	p.T.Helper()
	for _, m := range tested.FindAllStringSubmatch(p.Text, -1) {
		if m[1] == name {
			p.Used[name] = true
			return p.replace.Replace(m[2])
		}
	}
	p.T.Fatalf("pkcs11.md has no block %q", name)
	return ""
}

func (p *PKCS11Page) Shell(text string) *exec.Cmd {
	cmd := exec.CommandContext(p.T.Context(), "sh", "-ec", text)
	cmd.Dir, cmd.Env = p.Dir, append(os.Environ(), p.Env...)
	return cmd
}

func (p *PKCS11Page) Do(text string) string {
	p.T.Helper()
	out, err := p.Shell(text).CombinedOutput()
	if err != nil {
		p.T.Fatalf("running %s: %v\n%s", text, err, out)
	}
	return string(out)
}

// Serve runs a program until the test, or the returned function, ends it.
func (p *PKCS11Page) Serve(text, ready string) (log *program.Output, end func()) {
	p.T.Helper()

	cmd := p.Shell("exec " + text)
	log = &program.Output{}
	cmd.Stdout, cmd.Stderr = log.File(), log.File()
	if err := cmd.Start(); err != nil {
		p.T.Fatal(err)
	}

	ended := make(chan struct{})
	go func() { _ = cmd.Wait(); close(ended) }()
	end = func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // one that has ended does not mind
		<-ended
	}
	p.T.Cleanup(end)

	await.Until(p.T, "the program is ready", func() bool {
		select {
		case <-ended:
			p.T.Fatalf("%s has ended\n%s", text, log)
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

// Relayed is the setting with which a program reaches the agent through a relay, as the manual has it.
func (p *PKCS11Page) Relayed() string {
	p.Do("test -e chancery || cp " + program.Chancery + " chancery") // where nginx's workers may run it
	return strings.ReplaceAll(p.Block("relay"), "/usr/local/bin", p.Dir)
}

// Offload starts an nginx whose key is behind PKCS #11, after some shell lines. It returns a function that makes one full
// handshake and a request.
func (p *PKCS11Page) Offload(t testing.TB, name string, workers int, setup, server string) (handshake func() error) {
	socket := filepath.Join(p.Dir, name+".sock")
	config := fmt.Sprintf("daemon off; worker_processes %d; error_log stderr; pid %s.pid; env SOFTHSM2_CONF;\n%s\nevents {}\nhttp {\n",
		workers, name, p.Block("main"))
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path temp;\n"
	}

	config += "access_log off; ssl_protocols TLSv1.3; server { listen unix:" + socket + " ssl;\n" + server + "return 200 ok; } }\n"
	if os.Getuid() == 0 {
		config = "user " + p.Worker + ";\n" + config
	}

	for file, text := range map[string]string{name + ".conf": config, "openssl.cnf": p.Block("engine")} {
		if err := os.WriteFile(filepath.Join(p.Dir, file), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	box := loopback.Start(t, loopback.Script{Dir: p.Dir, Env: p.Env,
		Text: setup + "\nOPENSSL_CONF=$PWD/openssl.cnf exec nginx -c " + name + ".conf -p $PWD"})

	// The handshake's signature is verified all the same. Checking the chain too would only add the same cost to all setups.
	client := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
	handshake = func() error {
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: await.Patience}, "unix", socket, client)
		if err != nil {
			return err
		}
		defer conn.Close()
		fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
		_, err = io.Copy(io.Discard, conn)
		return err
	}

	box.Until("nginx listens", func() bool {
		conn, err := net.Dial("unix", socket)
		return err == nil && conn.Close() == nil
	})
	return handshake
}
