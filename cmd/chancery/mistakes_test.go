package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

// refuses expects a command line to end with an exit code and a text.
func refuses(t *testing.T, code int, says string, args ...string) {
	t.Helper()
	c := root()
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	err := cmdline.Execute(t.Context(), c, args)
	if err == nil || exitCode(err) != code || !strings.Contains(err.Error(), says) {
		t.Errorf("%s: %v; want exit code %d and %q", args, err, code, says)
	}
}

func TestMistypedCommandFails(t *testing.T) {
	eachCommand(t, root(), func(t *testing.T, path string, c *cobra.Command) {
		if !c.Hidden {
			refuses(t, exit.Usage, c.Name(), append(strings.Fields(path+"x"), "4f2a", "--dir", "data")...)
		}
	})
}

func TestSuggestions(t *testing.T) {
	for line, want := range map[string]string{
		"certs":                     `unknown command "certs" (did you mean cert?); see chancery --help`,
		"key disabel k":             "(did you mean disable?); see chancery key --help",
		"acme order ls":             "(did you mean list?)",
		"service-acount list":       "(did you mean service-account?)",
		"cert list --limt 3":        "(did you mean --limit?); see chancery cert list --help",
		"approve sign 1 --key k":    "or --officer-key?)",
		"cert list -json":           "(did you mean --json?)",
		"hsm restore a":             `unknown command "restore"; see chancery hsm --help`,
		"context use":               "see chancery context use --help",
		"context rm x":              "(did you mean chancery logout NAME?)",
		"key delete k":              "(did you mean destroy?)",
		"rotate":                    "key rotate",
		"whoami x":                  "usage: chancery whoami",
		"cert list --limit x":       `"x" for "--limit" flag: must be an integer`,
		"cert list --sort shoesize": "allowed: newest",
	} {
		refuses(t, exit.Usage, want, strings.Fields(line)...)
	}
}

func TestHelp(t *testing.T) {
	help := func(args ...string) string {
		var out strings.Builder
		c := root()
		c.SetOut(&out)
		if err := cmdline.Execute(t.Context(), c, args); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}

	first := help("--help")
	listed, _, _ := strings.Cut(first, "Examples:")
	expect.Equal(t, "commands in the first help", strings.Count(listed, "\n  ")-1, 16) // one line is the usage
	expect.Contains(t, "the first help", first, "chancery help all")

	all := help("help", "all")
	_, more, _ := strings.Cut(all, "More:\n")
	more, _, _ = strings.Cut(more, "\n\n")
	if !strings.Contains(all, "Start here:\n  dev ") || strings.Count(more, "\n") != 1 { // completion and version
		t.Errorf("give each command its place in cli.Groups:\n%s", all)
	}

	own, connection, _ := strings.Cut(help("encrypt", "--help"), "Connection flags")
	expect.Lacks(t, "the help of encrypt: its own flags", own, "--server")
	expect.Contains(t, "the help of encrypt: its connection flags", connection, "--server")
	expect.Contains(t, "the help of encrypt: its examples", own, "Examples:\n  chancery encrypt ")
}

func TestSurplusArgumentsAreRefused(t *testing.T) {
	server := newRecordingServer(t)
	eachCommand(t, root(), func(t *testing.T, path string, c *cobra.Command) {
		if strings.Contains(c.Use, "…") || strings.Contains(c.Use, "...") {
			return
		}
		line, _, _ := strings.Cut(arguments[path], "|")
		args := strings.Fields(path + " " + server.fill.Replace(line) + " one two three")
		if c.Flags().Lookup("server") != nil {
			args = append(args, server.flags...)
		}
		refuses(t, exit.Usage, "", args...)
	})
}

// --out - is standard output, or is refused. It never names a file.
func TestDashIsNoFile(t *testing.T) {
	streams := []string{"encrypt", "decrypt", "reencrypt", "sign", "ssh sign"} // they compare the value themselves
	eachCommand(t, root(), func(t *testing.T, path string, c *cobra.Command) {
		out := c.Flags().Lookup("out")
		if out != nil && !slices.Contains(streams, path) && out.Value.Set("-") == nil && out.Value.String() == "-" {
			t.Error("--out - would write a file; use command.OutFlag")
		}
	})
}

func TestEmptyAndHugeListsAreRefused(t *testing.T) {
	server := newRecordingServer(t)
	policies := t.TempDir()
	empty, huge := filepath.Join(t.TempDir(), "empty"), filepath.Join(policies, "sealing", "orders.json")
	for _, err := range []error{
		os.WriteFile(empty, []byte("\r\n \n"), 0o600), os.Mkdir(filepath.Dir(huge), 0o700), os.WriteFile(huge, nil, 0o600),
		os.Truncate(huge, 1<<30),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}

	run := func(code int, says string, args ...string) { refuses(t, code, says, append(args, server.flags...)...) }
	run(exit.Usage, "empty", "reencrypt", empty, "--to", "orders")
	run(exit.Usage, "no endpoint", "cert", "look", empty)
	run(exit.Failure, "longer than 1 MiB", "reencrypt", huge, "--to", "orders")
	run(exit.Failure, "larger than 4 MiB", "cert", "look", huge)
	run(exit.Usage, "larger than 4 MiB", "apply", "-f", policies)
	if len(server.asked) > 0 {
		t.Errorf("the server was asked %v", server.asked)
	}
}

// The variables that point programs to this server are those by which reencrypt finds another service.
func TestReencryptRefusesItsOwnServer(t *testing.T) {
	server := newRecordingServer(t)
	t.Setenv("AWS_ENDPOINT_URL_KMS", server.flags[1]+"/")
	refuses(t, exit.Usage, "names this Chancery server",
		append([]string{"reencrypt", "-", "--from", "aws:", "--to", "k"}, server.flags...)...)
}

func TestLocalCommandsFindInstalledSettings(t *testing.T) {
	if _, err := os.Stat(config.InstalledFile); err == nil {
		t.Skip("this machine has an installed CA")
	}
	t.Chdir(t.TempDir())
	for _, line := range []string{"doctor", "audit verify", "audit keys", "audit export --out x", "export --all --out x"} {
		refuses(t, exit.Config, config.InstalledFile, strings.Fields(line)...)
	}
	for _, line := range []string{"audit keys", "audit open --entry 1", "export --all --out x"} {
		refuses(t, exit.Config, "run it on the server", strings.Fields(line)...)
	}
	refuses(t, exit.Config, "elsewhere/chancery.yaml", "doctor", "--dir", "elsewhere")
}

func TestReasonReachesTheOfficers(t *testing.T) {
	server := newRecordingServer(t)
	c := root()
	var shown strings.Builder
	c.SetOut(&shown)
	server.reads = true
	args := append([]string{"people", "accept", "4f2a9c07d1e35b68", "--reason", "ticket 4711", "--dry-run"}, server.flags...)
	if err := cmdline.Execute(t.Context(), c, args); err != nil || !strings.Contains(shown.String(), `"reason":"ticket 4711"`) {
		t.Errorf("the dry run = %v, want it to show the reason in the request:\n%s", err, &shown)
	}
}

func TestErrorsHideTokens(t *testing.T) {
	token := "chy_4f2a9c07d1e35b68_" + strings.Repeat("ab", 32)
	refuses(t, exit.Usage, `unknown command "chy_…"`, token)
	refuses(t, exit.Usage, `unknown command "chl_…"`, "chl_"+strings.Repeat("ab", 32))
	refuses(t, exit.Auth, "take the name of a file", "login", "https://127.0.0.1:1", "--token-file", token)
}

func TestEncryptionContext(t *testing.T) {
	server := newRecordingServer(t)
	run := func(code int, says, line string) {
		refuses(t, code, says, append(strings.Fields(line), server.flags...)...)
	}
	run(exit.Usage, "two values", "encrypt - --key k --encryption-context c=1 --encryption-context c=2")
	run(exit.Usage, "two values", "encrypt - --key k --encryption-context c=1,c=2")
	run(exit.Verify, `does not have "c="`, "decrypt testdata/empty.sealed --out - --encryption-context c=")
}
