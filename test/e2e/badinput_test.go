package e2e

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// fail starts chancery dev, which must end with one line that says what is wrong and how to fix it.
func fail(s *site.Site, code int, says ...string) {
	s.T.Helper()

	out, got := program.Run(s.T, nil, program.Chancery,
		append([]string{"dev", "--dir", s.Dir, "--https", s.HTTPS, "--http", s.HTTP}, s.Args...)...)
	var lines []string
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "chancery: ") {
			lines = append(lines, line)
		} else if !strings.HasPrefix(line, "time=") { // log lines may precede it
			s.T.Errorf("besides the error it prints: %s", line)
		}
	}

	if got != code || len(lines) != 1 {
		s.T.Errorf("exit code %d, want %d; %d error lines, want 1:\n%s", got, code, len(lines), out)
	}

	for _, want := range says {
		if !strings.Contains(strings.Join(lines, ""), want) {
			s.T.Errorf("the error does not say %q: %s", want, lines)
		}
	}

	if strings.Contains(out, "goroutine ") || strings.Contains(out, "panic") {
		s.T.Errorf("stack trace:\n%s", out)
	}
}

func TestBadConfig(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		yaml string
		says []string
	}{
		"unknown key":      {"acme:\n  validaton:\n    http_port: 80\n", []string{"bad.yaml", "line 2", "column 3", "validaton"}},
		"duplicate key":    {"node_id: a\nnode_id: b\n", []string{"bad.yaml", "line 2", "node_id"}},
		"wrong type":       {"acme:\n  validation:\n    http_port: eighty\n", []string{"bad.yaml", "line 3"}},
		"no YAML":          {"listen: [\n", []string{"bad.yaml", "line 1"}},
		"bad sweep":        {"ledger:\n  sweep: 2h\n", []string{"ledger.sweep", "100ms", "1m"}},
		"bad port":         {"acme:\n  validation:\n    http_port: 70000\n", []string{"http_port", "70000"}},
		"bad port of TLS":  {"acme:\n  validation:\n    tls_port: 70000\n", []string{"tls_port", "70000"}},
		"bad network":      {"acme:\n  validation:\n    allow_networks: [ten]\n", []string{"allow_networks[0]", "10.0.0.0/8"}},
		"bad URL":          {"public_url: http://localhost\n", []string{"public_url", "https://"}},
		"database unknown": {"database: oracle:scott/tiger\n", []string{"database", "sqlite:"}},
		"pin in the URI": {"hsm:\n  members:\n    - name: a\n      uri: pkcs11:token=x?pin-value=1234\n      pin: file:/x\n",
			[]string{"pin-value", "file:PATH"}},
		"pin source": {"hsm:\n  members:\n    - name: a\n      module: /x.so\n      token: x\n      pin: \"1234\"\n",
			[]string{"pin", "file:PATH"}},
		"members are empty": {"hsm:\n  members: []\n", []string{"hsm.members"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := site.New(t)
			s.Overlay(c.yaml)
			fail(s, 3, c.says...)
			out, _ := program.Run(t, nil, program.Chancery, append([]string{"dev", "--dir", s.Dir}, s.Args...)...)
			for _, secret := range []string{"tiger", "1234"} {
				if regexp.MustCompile(`(^|\D)` + secret + `(\D|$)`).MatchString(out) { // temporary paths have random digits
					t.Errorf("the error shows the secret %q: %s", secret, out)
				}
			}
		})
	}
}

func TestBadSurroundings(t *testing.T) {
	t.Parallel()

	t.Run("usage", func(t *testing.T) {
		for _, args := range [][]string{
			{"dev", "--nonsense"}, {"dev", "word"}, {"nonsense"}, {"dev", "--log", "loud"},
			{"dev", "--https", "here", "--dir", t.TempDir()},
		} {
			if out, code := program.Run(t, nil, program.Chancery, args...); code != 2 || strings.Count(out, "\n") != 1 {
				t.Errorf("%v: exit code %d, want 2, and one line: %s", args, code, out)
			}
		}
	})

	t.Run("port in use", func(t *testing.T) {
		s := site.New(t)
		l, err := net.Listen("tcp", s.HTTPS)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		fail(s, 1, "listen.https", s.HTTPS, "in use")
	})

	t.Run("folder is a file", func(t *testing.T) {
		s := site.New(t)
		if err := os.WriteFile(s.Dir, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		fail(s, 1, s.Dir, "--dir")
	})

	t.Run("unwritable folder", func(t *testing.T) {
		s := site.New(t)
		s.Dir = "/proc/chancery" // not even root can write there
		fail(s, 1, s.Dir, "--dir")
	})

	t.Run("missing module", func(t *testing.T) {
		s := site.New(t)
		s.Overlay("hsm:\n  members:\n    - name: alpha\n      module: /usr/lib/nowhere.so\n      token: x\n      pin: file:/dev/null\n")
		fail(s, 6, "/usr/lib/nowhere.so")
	})

	t.Run("second server on the same folder", func(t *testing.T) {
		s := site.New(t)
		s.Start()
		o := *s
		o.Cmd, o.HTTPS, o.HTTP = nil, ports.Addr(t), ports.Addr(t)
		fail(&o, 1, "another chancery")
	})

	t.Run("older database", func(t *testing.T) {
		s := site.New(t)
		s.Start()
		s.Stop()
		for _, f := range []string{"chancery.db", "chancery.db-wal", "chancery.db-shm"} {
			if err := os.RemoveAll(filepath.Join(s.Dir, f)); err != nil {
				t.Fatal(err)
			}
		}

		fail(s, 1, "intent journal", "--dir")
		if _, err := os.Stat(filepath.Join(s.Dir, "hsm", "alpha", "pin")); err != nil {
			t.Errorf("the tokens were touched: %v", err)
		}
	})
}

// A server that starts while no HSM answers serves its last CRLs, and signs again as soon as an HSM is back.
func TestStartWithoutHSMs(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	s.Stop()

	// A start replaces the CRLs of earlier starts, which it tells from its own by the second in their numbers.
	stopped := time.Now().Unix()
	await.Until(t, "the next second", func() bool { return time.Now().Unix() > stopped })

	// An empty folder is a module without its token.
	for _, m := range []string{"alpha", "beta"} {
		tokens := filepath.Join(s.Dir, "hsm", m, "tokens")
		expect.Outcome(t, "removing the token", errors.Join(os.Rename(tokens, tokens+".away"), os.Mkdir(tokens, 0o700)), "")
	}

	s.Start()
	last := s.CRL("issuing")
	expect.Contains(t, "the log", s.Log.String(), "starting without an HSM")

	tokens := filepath.Join(s.Dir, "hsm", "alpha", "tokens")
	expect.Outcome(t, "returning the token", errors.Join(os.Remove(tokens), os.Rename(tokens+".away", tokens)), "")
	await.Until(t, "a new CRL is signed", func() bool { return s.CRL("issuing").Number.Cmp(last.Number) > 0 })
}

// TestHSMsAtTheStart: a wrong PIN is tried once and ends with exit code 6.
func TestHSMsAtTheStart(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	s.Stop()
	pin := filepath.Join(s.Dir, "hsm", "alpha", "pin")
	good := s.Read("hsm", "alpha", "pin")
	if err := os.WriteFile(pin, []byte("wrong-pin-000000\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	fail(s, 6, "alpha", "CKR_PIN_INCORRECT")
	fail(s, 6, "alpha", "not tried again", "chancery hsm retry-pin alpha")
	if out := s.Command(6, "doctor", "--no-login", "--dir", s.Dir); !strings.Contains(out, "chancery hsm retry-pin alpha") {
		t.Errorf("doctor does not name the remembered rejection:\n%s", out)
	}
	for _, want := range []string{"tries each PIN of alpha once more", "No rejected PIN is recorded"} {
		if out := program.Must(t, nil, program.Chancery, "hsm", "retry-pin", "alpha", "--dir", s.Dir); !strings.Contains(out, want) {
			t.Errorf("retry-pin: %s", out)
		}
	}
	fail(s, 6, "alpha", "CKR_PIN_INCORRECT")
	if err := os.WriteFile(pin, []byte(good), 0o600); err != nil {
		t.Fatal(err)
	}

	// HSMs that cannot be reached do not keep the server from serving its last CRLs.
	var back []func()
	for _, m := range []string{"alpha", "beta"} {
		tokens := filepath.Join(s.Dir, "hsm", m, "tokens")
		move := func(from, to string) {
			if err := os.Rename(from, to); err != nil {
				t.Fatal(err)
			}
		}

		move(tokens, tokens+".away")
		back = append(back, func() {
			if err := os.RemoveAll(tokens); err != nil {
				t.Fatal(err)
			}
			move(tokens+".away", tokens)
		})
	}
	s.Start()
	s.CRL("issuing")
	s.Stop()

	// Other tokens under the same labels and PINs stay wrong, however often the server is started.
	for _, m := range []string{"alpha", "beta"} {
		dir := filepath.Join(s.Dir, "hsm", m)
		if err := os.Mkdir(filepath.Join(dir, "tokens"), 0o700); err != nil {
			t.Fatal(err)
		}
		program.Must(t, []string{"SOFTHSM2_CONF=" + filepath.Join(dir, "softhsm2.conf")}, "softhsm2-util", "--init-token", "--free",
			"--label", "chancery-dev-"+m, "--pin", strings.TrimSpace(s.Read("hsm", m, "pin")), "--so-pin", "another-so-pin")
	}
	fail(s, 6, "token")
	for _, restore := range back {
		restore()
	}
	s.Start()
}
