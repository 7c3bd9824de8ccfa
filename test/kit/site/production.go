package site

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/program"
)

// Production is a CA as a distribution package installs it: a scratch root, tokens
// that the operator made, init, serve.
type Production struct {
	T         testing.TB
	Root      string // where the package was unpacked
	Dir       string // state of this CA
	Config    string
	Bin       string
	Database  string
	HTTPS     string
	HTTP      string
	Challenge int
	Resolver  string              // the DNS server that ACME asks; "": the system's
	Env       []string            // of the server, besides ours
	User      *syscall.Credential // of the server; nil: ours
	Domain    string              // the names that init allows; "": any

	ahead time.Duration // the offset of the clock of Bin
}

func (p *Production) Write(name, text string) string {
	p.T.Helper()
	path := filepath.Join(p.Dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		p.T.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		p.T.Fatal(err)
	}
	return path
}

const allFeatures = "acme, signing, encryption, devices, ssh, vault"

// ConfigureHSMs writes the configuration with these entries of hsm.members, which further lines of hsm may follow. Unless those name a
// signer, the server starts its own.
func (p *Production) ConfigureHSMs(members string) {
	signer := "  signer: child\n"
	if strings.Contains(members, "  signer: ") {
		signer = ""
	}

	_, port, _ := net.SplitHostPort(p.HTTPS)
	_, hport, _ := net.SplitHostPort(p.HTTP)
	text := fmt.Sprintf(
		"listen:\n  https: %s\n  http: %s\npublic_url: https://localhost:%s\npublic_http_url: http://localhost:%s\nnode_id: ca-1\n"+
			"database: %s\nledger:\n  journal: %s\n  anchors: [file:%s]\nhsm:\n%s  members:\n%sacme:\n  validation:\n    http_port: %d\n"+
			"    allow_networks: [127.0.0.0/8]\n",
		p.HTTPS, p.HTTP, port, hport, p.Database, filepath.Join(p.Dir, "journal", "intents"),
		filepath.Join(p.Dir, "journal", "checkpoints"), signer, members, p.Challenge)
	if p.Resolver != "" {
		text += "    resolvers: ['" + p.Resolver + "']\n"
	}
	p.Config = p.Write("chancery.yaml", text+"features: ["+allFeatures+"]\n")
}

func (p *Production) Init(more ...string) string {
	p.T.Helper()
	return program.Must(p.T, nil, p.Bin, append(p.InitArguments(), more...)...)
}

// InitArguments returns the arguments of chancery init, and makes the keys of its two officers.
func (p *Production) InitArguments() []string {
	p.T.Helper()
	args := []string{"init", "--config", p.Config, "--admin-token", filepath.Join(p.Dir, "admin.token")}
	args = append(args, "--domain", cmp.Or(p.Domain, "any"))
	for _, o := range []string{"alice", "bob"} {
		key := filepath.Join(p.Dir, o+".pem")
		if _, err := os.Stat(key); err != nil {
			program.Must(p.T, nil, p.Bin, "people", "new-key", o, "--out", key)
		}
		args = append(args, "--officer", o+"="+key+".pub")
	}
	return args
}

// Serve starts the server as systemd would, waits for its readiness message and
// gives it the shape of a site.
func (p *Production) Serve() *Site {
	p.T.Helper()

	s, ready := p.TryServe()
	if !ready {
		p.T.Fatalf("the server did not say that it is ready:\n%s", s.Log)
	}
	return s
}

// TryServe is [Production.Serve] for a server that may refuse to start.
func (p *Production) TryServe() (s *Site, ready bool) {
	p.T.Helper()

	s = &Site{T: p.T, Dir: p.Dir, DatabaseURL: p.Database, HTTPS: p.HTTPS, HTTP: p.HTTP, Challenge: p.Challenge, Log: &program.Output{}}
	s.ahead = p.ahead
	l := listenForReadiness(p.T)
	defer l.Close()

	s.Cmd = exec.Command(p.Bin, "serve", "--config", p.Config)
	s.Cmd.Env = slices.Concat(os.Environ(), p.Env, []string{"NOTIFY_SOCKET=" + l.LocalAddr().String()})
	s.Cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.User}
	s.Cmd.Stderr = s.Log.File()
	if err := s.Cmd.Start(); err != nil {
		p.T.Fatal(err)
	}

	s.Exited = make(chan error, 1)
	go func(cmd *exec.Cmd, exited chan error) {
		exited <- cmd.Wait()
		l.Close() // a server that refuses to start never says that it is ready
	}(s.Cmd, s.Exited)

	p.T.Cleanup(func() {
		if s.Cmd != nil {
			s.Stop()
		}
		if p.T.Failed() {
			p.T.Logf("server log:\n%s", program.Tail(s.Log.String(), 6000))
		}
	})

	return s, saysReady(p.T, l)
}

// listenForReadiness opens a socket for sd_notify(3). Its address is abstract, so a service of any user can reach it.
func listenForReadiness(t testing.TB) *net.UnixConn {
	t.Helper()

	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: "@chancery-test-" + rand.Text(), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func awaitReadiness(t testing.TB, l *net.UnixConn, log *program.Output) {
	t.Helper()

	if !saysReady(t, l) {
		t.Fatalf("the service did not say that it is ready:\n%s", log)
	}
}

func saysReady(t testing.TB, l *net.UnixConn) bool {
	_ = l.SetReadDeadline(await.Deadline(t))

	// A service that waits for its database sends its status first.
	buf := make([]byte, 64)
	for {
		n, err := l.Read(buf)
		if err != nil {
			return false
		}
		if strings.HasPrefix(string(buf[:n]), "READY=1") {
			return true
		}
	}
}
