package manual

import (
	"bytes"
	"html"
	"html/template"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
	htmlrenderer "github.com/yuin/goldmark/v2/renderer/html"
	"github.com/yuin/goldmark/v2/text"

	"chancery/docs"
	"chancery/internal/doclink"
)

var markdownParser = parser.New(parser.WithExtensions(extension.NewTableParser()))

// renderer omits raw HTML and script links, which is goldmark's default. Cells are aligned by an attribute, because the content
// security policy forbids inline styles.
var renderer = htmlrenderer.New(htmlrenderer.WithExtensions(
	extension.NewTableHTMLRenderer(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute)),
))

// callout matches the beginning of an alert (GitHub Docs, "Basic writing and formatting syntax") as goldmark renders it.
var callout = regexp.MustCompile(`<blockquote>\n<p>\[!(NOTE|TIP|IMPORTANT|WARNING|CAUTION)\]\s*`)

// renderPage returns the HTML of a page's text.
func renderPage(page docs.Page) (template.HTML, error) {
	source := []byte(page.Text)
	tree := markdownParser.Parse(source)

	anchors := map[int]string{} // by the offset of the heading
	for _, heading := range docs.Headings(page.Text) {
		anchors[heading.Offset] = heading.Anchor
	}

	var outside []*ast.Link
	_ = ast.Walk(tree, func(node ast.Node, entering bool) (ast.WalkStatus, error) { // the visitor returns no error
		if !entering {
			return ast.WalkContinue, nil
		}
		switch node := node.(type) {
		case *ast.Heading:
			node.SetAttribute("id", text.NewMultiLineValue(anchors[node.Pos()], text.IdentityDecoder))
		case *ast.Link:
			target, served := siteLink(page.Name, node.Destination.Value(source))
			node.Destination = text.NewSingleLineValue(target, text.IdentityDecoder)
			if !served {
				outside = append(outside, node)
			}
		}
		return ast.WalkContinue, nil
	})
	for _, link := range outside {
		unlink(link)
	}

	var out bytes.Buffer
	if err := renderer.Render(&out, source, tree); err != nil {
		return "", err
	}
	return template.HTML(callout.ReplaceAllStringFunc(out.String(), calloutStart)), nil
}

// siteLink returns the target of a link on the site. Files of the repository that are outside the manual are not served.
func siteLink(from, target string) (link string, served bool) {
	file, _, _ := strings.Cut(target, "#")
	if file == "" || strings.Contains(file, ":") {
		return target, true
	}
	if _, err := fs.Stat(docs.Files, path.Join(path.Dir(from), file)); err != nil {
		return "", false
	}
	if strings.HasSuffix(file, ".md") {
		return doclink.HTMLFile(file) + target[len(file):], true
	}
	return target, true
}

// unlink replaces a link by its text.
func unlink(link *ast.Link) {
	parent := link.Parent()
	for link.HasChildren() {
		parent.InsertBefore(link, link.FirstChild())
	}
	parent.RemoveChild(link)
}

func calloutStart(start string) string {
	kind := strings.ToLower(callout.FindStringSubmatch(start)[1])
	return `<blockquote class="callout ` + kind + `"><p class="label">` + kind + "</p><p>"
}

var tag = regexp.MustCompile(`<[^>]*>`)

// plainText returns the words of some Markdown, for the search index and for titles.
func plainText(markdown string) (string, error) {
	source := []byte(markdown)
	var out bytes.Buffer
	if err := renderer.Render(&out, source, markdownParser.Parse(source)); err != nil {
		return "", err
	}

	words := tag.ReplaceAllString(callout.ReplaceAllString(out.String(), ""), "")
	return strings.Join(strings.Fields(html.UnescapeString(words)), " "), nil
}
