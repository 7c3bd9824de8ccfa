package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

func TestShortFlagsAreTheSameEverywhere(t *testing.T) {
	letters := map[string]string{"out": "o", "file": "f", "yes": "y", "quiet": "q", "principal": "n"}
	eachCommand(t, root(), func(t *testing.T, _ string, c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			expect.Equal(t, "the short form of --"+f.Name, f.Shorthand, letters[f.Name])
		})
	})
}

func TestLongFlagWithOneDashIsRefused(t *testing.T) {
	refuses(t, exit.Usage, "(did you mean --out?)", "cert", "issue", "www.example", "-out", "www")
	refuses(t, exit.Usage, "(did you mean --officer?)", "key", "export", "k", "-officer=ada")
	refuses(t, exit.Usage, "give one NAME", "key", "disable", "--reason", "-reason") // as a value it is only text
}

// The flag --lifetime meant two things. Each has its own name, which it still sets.
func TestLifetimeIsAnEarlierName(t *testing.T) {
	eachCommand(t, root(), func(t *testing.T, _ string, c *cobra.Command) {
		earlier := c.Flag("lifetime")
		if earlier == nil {
			return
		}
		if !earlier.Hidden {
			t.Fatal("the help shows --lifetime, want cmdline.ValidFor or cmdline.RequestExpires")
		}

		name := "valid-for"
		if c.Flag("request-expires") != nil {
			name = "request-expires"
		}
		expect.Outcome(t, "parsing --lifetime", c.ParseFlags(strings.Fields("--lifetime 3d")), "")
		expect.Equal(t, "--"+name, c.Flag(name).Value.String(), "72h0m0s")
		expect.Equal(t, "--"+name+" counts as given", c.Flags().Changed(name), true)
	})
}

// notNouns are the groups of commands that are not about things of one kind.
var notNouns = map[string]string{
	"acme":         "its nouns are the groups below it",
	"audit":        "there is one audit log, which the server writes",
	"auth":         "its nouns are the groups below it",
	"ceremony":     "a ceremony is a file that its author keeps",
	"config":       "there is one configuration, which an administrator writes",
	"hsm ceilings": "there is one set of them, which is derived from the policies",
	"recover":      "it is a verb, and its subcommands are single procedures",
	"notices":      "their channels are in the configuration",
}

func TestEveryNounHasCreateListAndShow(t *testing.T) {
	groups := map[string]*cobra.Command{}
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		for _, sub := range c.Commands() {
			if sub.HasSubCommands() {
				groups[strings.TrimPrefix(sub.CommandPath(), "chancery ")] = sub
				walk(sub)
			}
		}
	}
	walk(root())

	for path := range notNouns {
		if groups[path] == nil {
			t.Errorf("notNouns has %s, which is not a group of commands", path)
		}
		delete(groups, path)
	}

	for path, noun := range groups {
		for _, verb := range []string{"create", "list", "show"} {
			has := slices.ContainsFunc(noun.Commands(), func(c *cobra.Command) bool { return c.Name() == verb || c.HasAlias(verb) })
			reason := cmdline.WhyLacking(noun, verb)
			if has == (reason != "") {
				t.Errorf("%s %s: it exists: %t, its reason to be missing: %q; want the command or cmdline.Lacks", path, verb, has, reason)
			}
			if reason != "" {
				refuses(t, exit.Usage, reason, append(strings.Fields(path), verb, "x")...)
			}
		}
	}
}

func TestProfileStartsFromAnother(t *testing.T) {
	const original = `{"description": "Servers", "keys": ["P-256", "RSA-2048"], "validity": "90d", "key_usage": ["digitalSignature"],
		"names": {"kinds": ["dns"], "wildcards": true}}`
	const list = `{"policies": [{"kind": "profile", "name": "tls-server", "state": "active", "document": ` + original + `}]}`
	server := cannedAPI{"GET policies": list, "GET policies/profile/tls-server": list}

	out, err := server.run(t, "profile create week --from tls-server --validity 7d --permit lab.example --dry-run")
	expect.Outcome(t, "profile create", err, "")
	expect.Contains(t, "the request", out, `{"description":"Based on tls-server","key_usage":["digitalSignature"],`+
		`"keys":["P-256","RSA-2048"],"names":{"kinds":["dns"],"permit":["dns:lab.example"],"wildcards":true},"validity":"7d"}`)

	for line, want := range map[string]string{
		"profile create week":                                "--from tls-server",
		"profile create week --from tls-sever":               "(did you mean tls-server?)",
		"profile create week --from tls-server --validity 7": "is not a duration",
		"profile create week --from tls-server --permit=":    "--permit has an empty value",
		"profile create week --from tls-server --permit=,":   "--permit has an empty value",
		"profile create week --file week.json --validity 7d": "leave --validity out",
		"profile create tls-server --from tls-server":        "the profile tls-server exists",
	} {
		_, err := server.run(t, line)
		expect.Error(t, line, err, want)
	}
}

func TestApproveImpliesSign(t *testing.T) {
	server := newRecordingServer(t)
	server.reads = true
	for _, line := range []string{"approve ID -y --officer ada --key KEY", "approve --yes --officer ada ID --key KEY"} {
		var shown strings.Builder
		c := root()
		c.SetOut(&shown)
		c.SetErr(io.Discard)

		args := slices.Concat(strings.Fields(server.fill.Replace(line)), server.flags, []string{"--dry-run"})
		expect.Outcome(t, line, cmdline.Execute(t.Context(), c, args), "")
		expect.Contains(t, line, shown.String(), `"decision":"approve"`)
	}

	// A slip must never become a vote.
	refuses(t, exit.Usage, "(did you mean reject?)", "approve", "rejet", "4f2a9c07d1e35b68")
}

func TestRecoverTakesFoldersBesideItsSubcommands(t *testing.T) {
	refuses(t, exit.Usage, "give --ledger ID", "recover", "backups", "last.crl")
	refuses(t, exit.Usage, "give --manifest FILE", "recover", "from-manifest")
}
