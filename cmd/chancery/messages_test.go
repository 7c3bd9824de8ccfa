package main

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/test/kit/manual"
)

// commandInText matches a command in a message, or in a line that the console shows.
var commandInText = regexp.MustCompile(
	`(?:\bchancery |(?:Shell\.Command|Shell\.Local|SetEquivalent|AsAdministrator)\((?:fmt\.Sprintf\()?")([a-z][a-z -]*)`)

var comment = regexp.MustCompile(`(?m)(?:^|\s)// .*$`)

func TestDocsMessagesNameRealCommands(t *testing.T) {
	program := root()
	err := fs.WalkDir(manual.Repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "bin", "data", "dist", "test", "testdata"}, entry.Name()) {
			return fs.SkipDir
		}
		if !slices.Contains([]string{".go", ".html", ".json"}, path.Ext(name)) || strings.HasSuffix(name, "_test.go") {
			return nil
		}

		text, err := fs.ReadFile(manual.Repository, name)
		for _, found := range commandInText.FindAllSubmatch(comment.ReplaceAll(text, nil), -1) {
			if word := unknownWord(program, string(found[1])); word != "" {
				t.Errorf("%s has %q, but there is no command %s", name, found[1], word)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// unknownWord returns the word of a command line that follows a group of commands, and is not one of them, or "".
func unknownWord(c *cobra.Command, line string) string {
	for word := range strings.FieldsSeq(line) {
		at := slices.IndexFunc(c.Commands(), func(sub *cobra.Command) bool { return sub.Name() == word })
		if at >= 0 {
			c = c.Commands()[at]
			continue
		}

		isOnlyGroup := c.HasParent() && c.HasSubCommands() && c.Name() != "backup" && c.Name() != "recover"
		if isOnlyGroup && word != "and" && !strings.HasPrefix(word, "-") {
			return word
		}
		return ""
	}
	return ""
}
