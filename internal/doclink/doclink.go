// Package doclink turns a citation of the manual into a link or a command.
//
// Messages and help texts cite the manual by its path in the repository, such as docs/operating/backup.md#test-a-backup. A test
// checks that each cited page and section exists.
package doclink

import (
	"path"
	"regexp"
	"strings"
)

// Root is the path at which the server serves the manual.
const Root = "/docs/"

var citation = regexp.MustCompile(`\bdocs/(?:[a-z]+/)?[\w-]+\.md(?:#[\w-]+)?`)

// Find returns the citations in a text.
func Find(text string) []string { return citation.FindAllString(text, -1) }

// HTMLFile returns the name of a page on the site. Both names are relative.
func HTMLFile(page string) string {
	folder, name := path.Split(page)
	if name == "README.md" {
		return folder + "index.html"
	}
	return strings.TrimSuffix(page, ".md") + ".html"
}

// Path returns where the server serves a cited page or section.
func Path(cited string) string {
	page, anchor := split(cited)
	return Root + HTMLFile(page) + anchor
}

// Topic returns the argument with which chancery docs shows a cited page or section.
func Topic(cited string) string {
	page, anchor := split(cited)
	return strings.TrimSuffix(strings.TrimSuffix(page, ".md"), "/README") + anchor
}

// Command returns the command that shows a cited page or section.
func Command(cited string) string { return "chancery docs " + Topic(cited) }

// AsCommands replaces each citation by its command. It is only for our own texts: a user's file may have a similar name.
func AsCommands(text string) string {
	return citation.ReplaceAllStringFunc(text, func(cited string) string { return `"` + Command(cited) + `"` })
}

// Check returns the citation that explains a health check.
func Check(id string) string { return "docs/reference/health-checks.md#" + id }

// split returns the page without its folder docs, and the anchor with its number sign.
func split(cited string) (page, anchor string) {
	page, _, _ = strings.Cut(cited, "#")
	return strings.TrimPrefix(page, "docs/"), cited[len(page):]
}
