// Package manual reads the documentation for the tests that check it against the code.
package manual

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/docs"
	"chancery/test/kit/repo"
)

// Repository holds the files of the checkout.
var Repository = os.DirFS(repo.Path())

// Read returns the text of a file, given its path in the repository. For PAGE#ANCHOR it returns the section under that heading.
func Read(t *testing.T, name string) string {
	t.Helper()

	file, anchor, _ := strings.Cut(name, "#")
	text, err := fs.ReadFile(Repository, file)
	if err != nil {
		t.Fatal(err)
	}
	if anchor == "" {
		return string(text)
	}

	section, found := docs.Section(string(text), anchor)
	if !found {
		t.Fatalf("%s has no section %s", file, anchor)
	}
	return section
}

// Pages returns the text of every page by its path.
func Pages(t *testing.T) map[string]string {
	t.Helper()

	pages := map[string]string{}
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "test/*/README.md"} {
		names, err := fs.Glob(Repository, pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("no page matches %s: %v", pattern, err)
		}
		for _, name := range names {
			pages[name] = Read(t, name)
		}
	}

	return pages
}

// Find returns the first group of every match of pattern.
func Find(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

const codeBlock = "(?ms)^```[^\n]*\n(.*?)^```$"

// Prose returns text without its code blocks.
func Prose(text string) string { return regexp.MustCompile(codeBlock).ReplaceAllString(text, "") }

// Spans returns the inline code of text.
func Spans(text string) []string { return Find("`([^`]+)`", Prose(text)) }

// Code returns the inline code of text and the lines of its code blocks, with continued lines joined. Blocks marked as text
// are output or drawings, and are left out.
func Code(text string) []string {
	typed := regexp.MustCompile("(?ms)^```text\n.*?^```$").ReplaceAllString(text, "")
	blocks := strings.Join(Find(codeBlock, typed), "")
	return append(Spans(text), strings.Split(strings.ReplaceAll(blocks, "\\\n", ""), "\n")...)
}

// Compare reports what only the page has, and what only the code has.
func Compare(t *testing.T, page string, documented, actual []string) {
	t.Helper()

	for _, item := range documented {
		if !slices.Contains(actual, item) {
			t.Errorf("%s: %q does not exist", page, item)
		}
	}

	for _, item := range actual {
		if !slices.Contains(documented, item) {
			t.Errorf("%s: %q is not documented", page, item)
		}
	}
}
