package e2e

import (
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// TestHSMRepair loses one copy of a key: verify finds it, the officers have it made
// again, and the other member signs all the while.
func TestHSMRepair(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()
	cli := site.CommandLine{T: t, S: s}
	cli.Run(0, "hsm", "check")
	var k struct{ ID string }
	if err := json.Unmarshal([]byte(cli.Run(0, "key", "show", "document", "--json")), &k); err != nil || k.ID == "" {
		t.Fatalf("key show = %+v, %v; want an ID", k, err)
	}

	home := filepath.Join(s.Dir, "hsm", "beta")
	remove := exec.Command("pkcs11-tool", "--module", "/usr/lib/softhsm/libsofthsm2.so", "--token-label", "chancery-dev-beta", "--login",
		"--pin", strings.TrimSpace(s.Read("hsm", "beta", "pin")),
		"--delete-object", "--type", "privkey", "--id", k.ID)
	remove.Env = append(os.Environ(), "SOFTHSM2_CONF="+filepath.Join(home, "softhsm2.conf"))
	if out, err := remove.CombinedOutput(); err != nil {
		t.Fatalf("deleting the key with pkcs11-tool: %v\n%s", err, out)
	}

	// The server's own proof of the key may meet the stale handle first, and then the worker starts again.
	var report string
	var code int
	await.Until(t, "beta is up and can be checked", func() bool {
		report, code = program.RunInTurn(t, program.Chancery, "hsm", "check", "--dir", s.Dir)
		return code != 6
	})
	if code != 7 || !strings.Contains(report, "document on beta") || !strings.Contains(report, "repair") {
		t.Fatalf("verify exits %d, want 7:\n%s", code, report)
	}

	doc := filepath.Join(t.TempDir(), "contract.txt")
	if err := os.WriteFile(doc, []byte("a contract"), 0o600); err != nil {
		t.Fatal(err)
	}

	sign := func() {
		t.Helper()
		cli.Run(0, "sign", doc, "--key", "document", "--out", doc+".p7s")
	}
	sign()
	cli.Run(1, "key", "repair", "nothing", "--hsm", "beta")
	cli.Approve(sign, "key", "repair", "document", "--hsm", "beta")
	cli.Run(0, "hsm", "check")
	cli.Run(0, "hsm", "drain", "alpha", "--reason", "so that beta signs")
	sign()
	s.AuditVerify()
}

// completed returns what the shell offers for a command line.
func completed(t *testing.T, args ...string) (offered []string) {
	t.Helper()

	c := exec.Command(program.Chancery, append([]string{"__complete"}, args...)...)
	c.Dir = t.TempDir()
	out, err := c.Output() // standard error is cobra's own remark
	if err != nil {
		t.Fatalf("__complete %v: %v", args, err)
	}

	for line := range strings.Lines(string(out)) {
		if word, _, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t"); !strings.HasPrefix(word, ":") {
			offered = append(offered, word)
		}
	}

	return offered
}

// completedInTime is completed with an answer of the server: the program offers nothing when that takes two seconds.
func completedInTime(t *testing.T, args ...string) (offered []string) {
	t.Helper()
	await.Until(t, "the server answers in time", func() bool {
		began := time.Now()
		offered = completed(t, args...)
		return len(offered) > 0 || time.Since(began) < 2*time.Second
	})
	return offered
}

// TestCompletionOfNames asks a running server for completions of commands and flags.
func TestCompletionOfNames(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	cli := site.CommandLine{T: t, S: s}
	cli.Run(0, "hsm", "drain", "beta", "--reason", "test")
	cli.Run(0, "key", "disable", "document", "--reason", "test")
	var asked struct{ ID string }
	if err := json.Unmarshal([]byte(site.LastObject(cli.Run(5, "key", "create", "contracts", "--json"))), &asked); err != nil ||
		asked.ID == "" {
		t.Fatalf("key create --json = %+v, %v; want the ID of a request", asked, err)
	}

	for _, tc := range []struct {
		typed string
		want  []string
		more  bool // others may be offered too
	}{
		{"hsm show ", []string{"alpha", "beta"}, false},
		{"hsm drain ", []string{"alpha"}, false},
		{"hsm admit ", []string{"beta"}, false},
		{"hsm remove b", []string{"beta"}, false},
		{"hsm remove a", nil, false},
		{"hsm drain alpha ", nil, false},
		{"hsm backup ", nil, false},
		{"hsm add ", nil, false},
		{"key show doc", []string{"document"}, false},
		{"key disable d", nil, false},
		{"key enable ", []string{"document"}, false},
		{"key destroy d", []string{"document"}, false},
		{"key repair document --hsm ", []string{"alpha", "beta"}, false},
		{"key create new --hsm alpha,", []string{"alpha,alpha", "alpha,beta"}, false},
		{"key create new --algorithm P-", []string{"P-256", "P-384", "P-521",
			"P-256-SHA384", "P-256-SHA512", "P-384-SHA256", "P-384-SHA512", "P-521-SHA256", "P-521-SHA384"}, false},
		{"key create new --purpose ", []string{"document", "code", "ocsp", "timestamp"}, true},
		{"key create ", nil, false},
		{"approve show ", []string{asked.ID}, false},
		{"approve sign ", []string{asked.ID}, false},
		{"approve reject x", nil, false},
		{"approve sign " + asked.ID + " --officer ", []string{"officer-1", "officer-2"}, false},
		{"approve list --state p", []string{"pending"}, false},
		{"sign f --key ", []string{"document"}, false},
		{"doctor --hsm ", []string{"alpha", "beta"}, false},
	} {
		words := strings.Split(tc.typed, " ")
		at := len(words) - 1
		if strings.HasPrefix(words[at-1], "--") { // a flag and its value stay together
			at--
		}

		got := completedInTime(t, slices.Insert(words, at, "--dir", s.Dir)...)
		for _, w := range tc.want {
			if !slices.Contains(got, w) {
				t.Errorf("%q does not offer %s: %q", tc.typed, w, got)
			}
		}

		if !tc.more && len(got) != len(tc.want) {
			t.Errorf("%q offers %q, want %q", tc.typed, got, tc.want)
		}
	}
	// On a terminal a waiting command says for what, on a line that is gone at its end.
	if script, err := exec.LookPath("script"); err == nil {
		typescript := filepath.Join(t.TempDir(), "typescript")
		c := exec.Command(script, "-qec", program.Chancery+" hsm check --json --dir "+s.Dir+" 2>"+filepath.Join(t.TempDir(), "piped"),
			typescript)
		out, err := c.CombinedOutput()
		if err != nil || strings.Contains(string(out), "checking every key") {
			t.Errorf("hsm check with standard error in a file: %v\n%q", err, out)
		}

		c = exec.Command(script, "-qec", program.Chancery+" hsm check --dir "+s.Dir, typescript)
		c.Env = append(os.Environ(), "TERM=xterm")
		out, err = c.CombinedOutput()
		if text := string(out); err != nil || !strings.Contains(text, "\r\x1b[K\rchecking every key on every HSM … 0s") ||
			!strings.Contains(text, "\r\x1b[Klooked at") {
			t.Errorf("hsm check on a terminal = %v, want its progress drawn and then cleared:\n%q", err, out)
		}
	}
	text := s.Read("chancery.yaml")
	if err := os.WriteFile(filepath.Join(s.Dir, "chancery.yaml"), []byte(strings.Replace(text, "members:",
		"members:\n  - {name: gamma, module: /m.so, token: g, pin: 'file:/p'}", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := completedInTime(t, "hsm", "add", "--dir", s.Dir, ""); !slices.Equal(got, []string{"gamma"}) {
		t.Errorf("hsm add offers %q", got)
	}
}

// When no server answers, nothing is offered, at once or after two seconds.
func TestCompletionGivesUp(t *testing.T) {
	tier.Alone(t)

	s := site.New(t)
	s.Start() // for its token and roots
	stuck, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer stuck.Close()

	for _, server := range []string{"https://127.0.0.1:1", "https://" + stuck.Addr().String()} {
		began := time.Now()
		if got := completed(t, "hsm", "drain", "--server", server, "--token-file", filepath.Join(s.Dir, "admin.token"),
			"--roots", filepath.Join(s.Dir, "root.pem"), ""); len(got) != 0 {
			t.Errorf("the server %s offers %q, want nothing", server, got)
		}
		await.Within(t, "completion without "+server, time.Since(began), 15*time.Second)
	}
}

// TestCompletion has cobra write its scripts; no server is needed.
func TestCompletion(t *testing.T) {
	t.Parallel()

	for shell, says := range map[string]string{"bash": "__start_chancery", "zsh": "#compdef chancery", "fish": "complete -c chancery"} {
		if out, code := program.Run(t, nil, program.Chancery, "completion", shell); code != 0 || !strings.Contains(out, says) {
			t.Errorf("completion %s: exit code %d", shell, code)
		}
	}

	out, code := program.Run(t, nil, program.Chancery, "__complete", "hsm", "")
	for _, word := range []string{
		"list", "show", "add", "drain", "remove", "fence", "admit", "check", "split-so-pin", "share", "ceremonies",
	} {
		if code != 0 || !strings.Contains(out, "\n"+word+"\t") && !strings.HasPrefix(out, word+"\t") {
			t.Errorf("hsm has no %s: exit code %d\n%s", word, code, out)
		}
	}
}
