package main

import (
	"io"
	"os"
	"path/filepath"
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

// Each command and flag has one name, which the help shows.
func TestNothingHasASecondName(t *testing.T) {
	forPrograms := []string{"manual-pages", "hsm trust --only-check"} // our own programs and scripts type these

	eachCommand(t, root(), func(t *testing.T, path string, c *cobra.Command) {
		for ; c.HasParent(); c = c.Parent() {
			if len(c.Aliases) > 0 || c.Hidden && !slices.Contains(forPrograms, path) {
				t.Errorf("%s is hidden or has aliases", c.CommandPath())
			}

			c.Flags().VisitAll(func(f *pflag.Flag) {
				if f.Hidden && !slices.Contains(forPrograms, path+" --"+f.Name) {
					t.Errorf("--%s is hidden", f.Name)
				}
			})
		}
	})
}

// notNouns are the groups of commands that are not about things of one kind.
var notNouns = map[string]string{
	"acme":         "its nouns are the groups below it",
	"audit":        "there is one audit log, which the server writes",
	"ceremony":     "a ceremony is a file that its author keeps",
	"config":       "there is one configuration, which an administrator writes",
	"hsm ceilings": "there is one set of them, which is derived from the policies",
	"names":        "there is one list, and its entries have no details",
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
			has := slices.ContainsFunc(noun.Commands(), func(c *cobra.Command) bool { return c.Name() == verb })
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

func TestPolicyEditSavesADraft(t *testing.T) {
	file := filepath.Join(t.TempDir(), "week.json")
	err := os.WriteFile(file, []byte(`{"keys": ["P-256"], "validity": "7d", "key_usage": ["digitalSignature"]}`), 0o600)
	expect.Outcome(t, "writing the profile", err, "")
	server := cannedAPI{
		"GET policies":               `{"policies": []}`,
		"POST policies/profile/week": `{"kind": "profile", "name": "week", "version": 3, "state": "draft"}`,
	}

	out, err := server.run(t, "policy edit profile week --draft --file "+file)
	expect.Outcome(t, "policy edit --draft", err, "")
	expect.Equal(t, "the output", out, "profile week version 3 is draft\n")
}

func TestApproveImpliesSign(t *testing.T) {
	server := newRecordingServer(t)
	server.reads = true
	for _, line := range []string{"approve ID -y --officer ada --officer-key KEY", "approve --yes --officer ada ID --officer-key KEY"} {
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
