// Package docs has the command that prints the manual. It needs no server.
package docs

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/docs"
	"chancery/internal/doclink"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/web/manual"
)

// Command returns chancery docs.
func Command() *cobra.Command {
	var siteDir string
	c := &cobra.Command{
		Use: "docs [TOPIC…]", Short: "Read or search the manual, without a server",
		Long: "Without TOPIC, lists the pages. TOPIC is the name or title of a page, optionally with #SECTION.\n" +
			"Other words are searched for. On a terminal, the text is shown in PAGER (default: less).\n\n" +
			"A running server has the same manual at /docs.",
		Example: "  chancery docs\n  chancery docs disaster recovery\n  chancery docs operating/backup#test-a-backup\n" +
			"  chancery docs --site ./manual",
		RunE: func(c *cobra.Command, words []string) error {
			if siteDir != "" && len(words) > 0 {
				return exit.Errorf(exit.Usage, "--site writes the whole manual; leave out the topic")
			}
			if siteDir != "" {
				return writeSite(c.OutOrStdout(), siteDir)
			}

			text, err := lookUp(strings.Join(words, " "))
			if err != nil {
				return err
			}
			return show(c.OutOrStdout(), text)
		},
	}

	c.Flags().Var(command.Path(&siteDir), "site", "write the manual as a static web site into `DIR`")
	command.CompleteArg(c, topics)
	return command.NeedsNone(c, "the manual is part of the program")
}

// WithCommands replaces each citation of the manual in an error by the command that shows it. It leaves the names of the user's own files
// alone, and docs/README.md is more likely such a file.
func WithCommands(message string) string {
	for _, cited := range doclink.Find(message) {
		name, _, _ := strings.Cut(strings.TrimPrefix(cited, "docs/"), "#")
		if _, found := docs.Read(name); found && name != docs.Index {
			message = strings.Replace(message, cited, doclink.AsCommands(cited), 1)
		}
	}
	return message
}

func topics(context.Context, *cobra.Command) []string {
	var words []string
	for _, page := range docs.Pages() {
		words = append(words, command.Described(doclink.Topic(page.Name), page.Title))
	}
	return words
}

// show prints a text, through the user's pager if there is a terminal.
func show(w io.Writer, text string) error {
	pager := strings.Fields(cmp.Or(strings.TrimSpace(os.Getenv("PAGER")), "less -FX"))
	_, missing := exec.LookPath(pager[0])
	if missing != nil || !cmdline.IsTerminal(w) {
		_, err := io.WriteString(w, text)
		return err
	}

	run := exec.Command(pager[0], pager[1:]...) // without a context: Ctrl-C is the pager's key
	run.Stdin = strings.NewReader(text)
	run.Stdout = w
	run.Stderr = os.Stderr
	return run.Run()
}

func writeSite(w io.Writer, dir string) error {
	site, err := manual.Build()
	if err != nil {
		return err
	}

	// Another site's index.html or style sheet would be lost.
	index, _ := os.ReadFile(filepath.Join(dir, "index.html")) // a new folder has none
	for name := range site {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil && !bytes.Contains(index, []byte("Chancery")) {
			return exit.Errorf(exit.Usage, "%s has a %s that is not part of this manual; name another folder", dir, name)
		}
	}

	for name, content := range site {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		page := userfile.Output{Path: file, Kind: userfile.Own, Unsynced: true}
		if err := page.Write(content); err != nil {
			return err
		}
	}

	return plaintext.Printf(w, "%s\n", plaintext.Verbatim(filepath.Join(dir, "index.html")))
}
