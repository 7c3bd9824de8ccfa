// Package docs holds the manual, so that every program that is built has the manual of its own version. Package web/manual renders
// it as a site, and the command chancery docs prints it.
//
// The pages are plain GitHub Markdown and stay readable in the repository. README.md is the table of contents.
package docs

import (
	"embed"
	"io/fs"
	"regexp"
	"strings"
)

// Files holds the pages and what they link to. The screenshots are named one by one, because make screenshots writes many more.
//
//go:embed README.md */*.md diagrams/*.svg signing/git-sign
//go:embed screenshots/overview-light-1280.png screenshots/keys-light-1280.png screenshots/hsm-light-1280.png
//go:embed screenshots/ledger-light-1280.png screenshots/certificates-light-1280.png screenshots/release-dark-1280.png
//go:embed screenshots/connect-light-1280.png
var Files embed.FS

// Index is the first page.
const Index = "README.md"

// Page is a page of the manual.
type Page struct {
	Name  string // such as operating/backup.md
	Title string
	Text  string // Markdown, without comments
}

// Chapter is a group of pages in the table of contents.
type Chapter struct {
	Title string
	Pages []Page
}

var (
	comment    = regexp.MustCompile(`(?m)^<!--.*-->\n`)
	listedPage = regexp.MustCompile(`(?m)^- \[[^]]+\]\(([a-z]+/[\w-]+\.md)\)`)
)

// Read returns the page with a name, if there is one.
func Read(name string) (page Page, found bool) {
	text, err := fs.ReadFile(Files, name)
	if err != nil || !strings.HasSuffix(name, ".md") {
		return Page{}, false
	}

	page = Page{Name: name, Text: comment.ReplaceAllString(string(text), "")}
	if headings := Headings(page.Text); len(headings) > 0 {
		page.Title = headings[0].Text
	}
	return page, true
}

// Contents returns the chapters: each section of the first page that lists pages.
func Contents() []Chapter {
	index, _ := Read(Index) // it is embedded by name

	var chapters []Chapter
	for _, part := range index.Parts() {
		chapter := Chapter{Title: part.Heading.Text}
		for _, link := range listedPage.FindAllStringSubmatch(part.Text, -1) {
			if page, found := Read(link[1]); found {
				chapter.Pages = append(chapter.Pages, page)
			}
		}
		if len(chapter.Pages) > 0 {
			chapters = append(chapters, chapter)
		}
	}

	return chapters
}

// Pages returns all pages in reading order, beginning with the index.
func Pages() []Page {
	index, _ := Read(Index)
	pages := []Page{index}
	for _, chapter := range Contents() {
		pages = append(pages, chapter.Pages...)
	}
	return pages
}
