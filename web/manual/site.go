// Package manual renders the embedded manual as a static site, and serves that site at /docs.
//
// All links are relative, and the search runs in the browser. So the same files work on the server, on any web host, and from a
// local folder, and none of them needs another host.
package manual

import (
	"bytes"
	"embed"
	"encoding/json/v2"
	"fmt"
	"html/template"
	"io/fs"
	"strings"

	"chancery/docs"
	"chancery/internal/doclink"
)

//go:embed static
var static embed.FS

//go:embed page.html
var pageSource string

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{
	"file":  doclink.HTMLFile,
	"plain": func(heading string) string { return strings.ReplaceAll(heading, "`", "") },
}).Parse(pageSource))

// Site holds the content of each file by its path.
type Site map[string][]byte

// pageView is what page.html shows.
type pageView struct {
	docs.Page
	Root           string // the relative path from the page to the top of the site
	Content        template.HTML
	Sections       []docs.Heading
	Chapters       []docs.Chapter
	Previous, Next *docs.Page
}

// Holds reports whether the page is in a chapter.
func (v pageView) Holds(chapter docs.Chapter) bool {
	for _, page := range chapter.Pages {
		if page.Name == v.Name {
			return true
		}
	}
	return false
}

// Build renders the site.
func Build() (Site, error) {
	site := Site{}
	for _, files := range []fs.FS{static, docs.Files} {
		if err := site.copyAssets(files); err != nil {
			return nil, err
		}
	}

	pages := docs.Pages()
	chapters := docs.Contents()
	for i, page := range pages {
		view := pageView{Page: page, Root: strings.Repeat("../", strings.Count(page.Name, "/")), Chapters: chapters}
		if i > 0 {
			view.Previous = &pages[i-1]
		}
		if i+1 < len(pages) {
			view.Next = &pages[i+1]
		}
		if err := site.addPage(view); err != nil {
			return nil, fmt.Errorf("rendering %s: %w", page.Name, err)
		}
	}

	index, err := searchIndex(pages)
	if err != nil {
		return nil, fmt.Errorf("indexing the manual: %w", err)
	}
	site["static/sections.js"] = index
	return site, nil
}

// copyAssets adds all files except the Markdown.
func (s Site) copyAssets(files fs.FS) error {
	return fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasSuffix(name, ".md") {
			return err
		}
		s[name], err = fs.ReadFile(files, name)
		return err
	})
}

func (s Site) addPage(view pageView) error {
	var err error
	view.Content, err = renderPage(view.Page)
	if err != nil {
		return err
	}

	for _, heading := range docs.Headings(view.Text) {
		if heading.Level == 2 {
			view.Sections = append(view.Sections, heading)
		}
	}

	var out bytes.Buffer
	if err := pageTemplate.Execute(&out, view); err != nil {
		return err
	}
	s[doclink.HTMLFile(view.Name)] = out.Bytes()
	return nil
}

// section is what static/manual.js searches.
type section struct {
	URL     string `json:"url"`
	Page    string `json:"page"`
	Heading string `json:"heading"`
	Text    string `json:"text"`
}

// searchIndex returns the text of all sections as a script, because a page in a local folder may not fetch JSON.
func searchIndex(pages []docs.Page) ([]byte, error) {
	var sections []section
	for _, page := range pages {
		if page.Name == docs.Index {
			continue // it only repeats the titles
		}

		for _, part := range page.Parts() {
			text, err := plainText(part.Text)
			if err != nil {
				return nil, err
			}
			sections = append(sections, section{
				URL:     doclink.HTMLFile(page.Name) + "#" + part.Heading.Anchor,
				Page:    page.Title,
				Heading: strings.ReplaceAll(part.Heading.Text, "`", ""),
				Text:    text,
			})
		}
	}

	encoded, err := json.Marshal(sections)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "window.manualSections = %s;\n", encoded), nil
}
