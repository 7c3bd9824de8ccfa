package manual

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	index = "docs/reference/commands.md"
	guide = "docs/operating/command-line.md"
)

// Chapter is a page of the command reference.
type Chapter struct {
	File, Title string
	Names       string // of its top-level commands, in order; empty for a program without commands
}

// GenerateReference generates a program's pages of the command reference, and its part of the index.
func GenerateReference(t *testing.T, root *cobra.Command, chapters ...Chapter) {
	t.Helper()

	source := "the help of " + root.Name()
	missing := leaves(root)
	var list strings.Builder
	for _, chapter := range chapters {
		var page strings.Builder
		page.WriteString(fmt.Sprintf("# Commands: %s\n\nThe [command reference](commands.md) lists all commands, "+
			"and explains the exit codes and the shared flags.\n\n", chapter.Title))
		fmt.Fprintf(&list, "## %s\n\n%s", chapter.Title, Heading("Command", "Purpose"))

		for _, c := range chapter.commands(t, root) {
			page.WriteString(section(t, c))
			link := fmt.Sprintf("[`%s`](%s#%s)", c.CommandPath(), chapter.File, strings.ReplaceAll(c.CommandPath(), " ", "-"))
			list.WriteString(Row(link, Inline(c.Short)))
			missing = slices.DeleteFunc(missing, func(other *cobra.Command) bool { return other == c })
		}

		list.WriteString("\n")
		Generate(t, "docs/reference/"+chapter.File, source, strings.TrimSpace(page.String())+"\n")
	}

	for _, c := range missing {
		t.Errorf("%s is in no chapter of the reference", c.CommandPath())
	}
	GeneratePart(t, index, source, list.String())
}

func (ch Chapter) commands(t *testing.T, root *cobra.Command) (all []*cobra.Command) {
	t.Helper()

	if ch.Names == "" {
		return leaves(root)
	}

	for name := range strings.FieldsSeq(ch.Names) {
		c := subcommand(root, name)
		if c == nil {
			t.Fatalf("%s has no command %q", root.Name(), name)
		}
		all = append(all, leaves(c)...)
	}

	return all
}

// RunsAlone is the annotation of a program that has commands, but takes any other first word as an argument of its own.
const RunsAlone = "runs alone"

func runsAlone(c *cobra.Command) bool { return c.Annotations[RunsAlone] != "" }

// leaves returns the commands that the help shows and that do something themselves.
func leaves(c *cobra.Command) (all []*cobra.Command) {
	if c.Hidden {
		return nil
	}
	if !c.HasSubCommands() {
		return []*cobra.Command{c}
	}

	// A group may be a command too, as chancery backup is.
	if c.HasParent() && c.LocalNonPersistentFlags().Lookup("json") != nil || runsAlone(c) {
		all = append(all, c)
	}
	for _, sub := range c.Commands() {
		all = append(all, leaves(sub)...)
	}
	return all
}

// section describes one command.
func section(t *testing.T, c *cobra.Command) string {
	t.Helper()

	about, permissions, _ := strings.Cut(c.Long, "\n\nRequired permissions: ")
	if !strings.HasPrefix(about, c.Short[:min(len(c.Short), 20)]) { // as the help does
		about = c.Short + ".\n\n" + about
	}

	own, shared := flagsOf(t, c)
	text := "## " + c.CommandPath() + "\n\n" + codeBlockOf("text", c.UseLine()) + paragraphs(about)
	if own != "" {
		text += Heading("Flag", "Meaning", "Default") + own + "\n"
	}

	var facts []string
	if len(shared) > 0 {
		facts = append(facts, "[Shared flags](commands.md#shared-flags): "+strings.Join(shared, ", ")+".")
	}
	if permissions != "" {
		names := strings.ReplaceAll(strings.TrimSuffix(permissions, "."), ", ", "`, `")
		facts = append(facts, "[Permissions](commands.md#permissions): `"+names+"`.")
	}
	if len(facts) > 0 {
		text += strings.Join(facts, "\n") + "\n\n"
	}

	return text + codeBlockOf("sh", c.Example)
}

// The entries of a command's line of shared flags that stand for several.
const (
	connectionFlags = "*connection*"
	requestFlags    = "*request*"
)

// sharedFlags says how a command's line of shared flags names a flag. The key is its name and usage, because other commands
// have flags of the same name with another meaning.
var sharedFlags = map[string]string{
	"dry-run: show the request that would change something, and do not send it": "`--dry-run`",
	"json: print the server's response":                                         "`--json`",
	"json: print JSON":                                                          "`--json`",

	"officer: `NAME` of the officer who signs; default: that of the context":                   "`--officer`",
	"officer-key: `FILE` with that officer's CLI key (0600); a development folder has its own": "`--officer`",

	"request-expires: how long the request may wait, at most 168h": requestFlags,
	"reason: the reason; the officers read and sign it":            requestFlags,
	"wait: wait until the request is approved and carried out":     requestFlags,
}

// flagsOf returns the rows of the flags that are particular to a command, and the names of the shared ones.
func flagsOf(t *testing.T, c *cobra.Command) (rows string, shared []string) {
	t.Helper()

	add := func(f *pflag.Flag) {
		name, isShared := sharedFlags[f.Name+": "+f.Usage]
		switch {
		case f.Hidden:
		case isShared:
			shared = append(shared, name)
		case f.Annotations["chancery.connection"] == nil:
			rows += flagRow(f)
		case !slices.Contains(flagsInTables(Read(t, guide)), f.Name):
			t.Errorf("%s lacks the connection flag --%s", guide, f.Name)
		}
	}

	c.LocalFlags().VisitAll(add)
	c.InheritedFlags().VisitAll(add)
	var help strings.Builder
	c.SetOut(&help)
	c.HelpFunc()(c, nil)
	if strings.Contains(help.String(), "\nConnection flags") { // some commands inherit them without a use for them
		shared = append(shared, connectionFlags)
	}

	slices.Sort(shared)
	return rows, slices.Compact(shared)
}

// AllFlags returns the names of the flags of all commands, as the reference describes them.
func AllFlags(t *testing.T) (names []string) {
	t.Helper()
	names = []string{"help"}
	for page, text := range Pages(t) {
		if page == guide {
			names = append(names, Flags(text)...) // with the earlier names
		} else if strings.HasPrefix(page, strings.TrimSuffix(index, ".md")) {
			names = append(names, flagsInTables(text)...)
		}
	}
	return names
}

// flagsInTables returns the flags in the first column of a page's tables.
func flagsInTables(text string) []string {
	return Flags(strings.Join(Find("(?m)^\\| (`--[^|]*)", text), " "))
}

// Requests returns the commands of chancery with which an officer can submit a request, such as "key create".
func Requests(t *testing.T) (commands []string) {
	t.Helper()

	for page, text := range Pages(t) {
		if !strings.HasPrefix(page, strings.TrimSuffix(index, ".md")) {
			continue
		}
		for _, section := range strings.Split(text, "\n## chancery ")[1:] {
			if strings.Contains(section, requestFlags) && strings.Contains(section, "`--officer`") {
				name, _, _ := strings.Cut(section, "\n")
				commands = append(commands, name)
			}
		}
	}

	return commands
}

// valueNames are the manual's words for the types of flags whose usage does not name their value.
var valueNames = map[string]string{
	"string": "VALUE", "strings": "LIST", "stringArray": "VALUE", "int": "N", "uint": "N", "duration": "DURATION",
}

func flagRow(f *pflag.Flag) string {
	value, usage := pflag.UnquoteUsage(f)
	if name, known := valueNames[value]; known {
		value = name
	}

	flag := "`" + strings.TrimSpace("--"+f.Name+" "+value) + "`"
	if f.Shorthand != "" {
		flag += ", `-" + f.Shorthand + "`"
	}

	preset := ""
	if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
		preset = "`" + strings.Replace(strings.Trim(f.DefValue, "[]"), "h0m0s", "h", 1) + "`" // 24h, not 24h0m0s
	}

	return Row(flag, Inline(usage), preset)
}
