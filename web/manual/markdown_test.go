package manual

import (
	"path"
	"regexp"
	"strings"
	"testing"

	"chancery/docs"
	"chancery/test/kit/expect"
)

func render(t *testing.T, text string) string {
	t.Helper()
	html, err := renderPage(docs.Page{Name: "operating/example.md", Text: text})
	if err != nil {
		t.Fatal(err)
	}
	return string(html)
}

func TestMarkdownBecomesHTML(t *testing.T) {
	for text, want := range map[string]string{
		"## Set up `a.yaml`\n":               `<h2 id="set-up-ayaml">`,
		"[a](../clients/README.md#certbot)":  `<a href="../clients/index.html#certbot">a</a>`,
		"[a](https://example.org/README.md)": `<a href="https://example.org/README.md">a</a>`,
		"[the *log*](../../CHANGELOG.md)":    "<p>the <em>log</em></p>",
		"> [!WARNING]\n> Take care.\n":       `<blockquote class="callout warning"><p class="label">warning</p><p>Take care.</p>`,
		"```sh exit=5\nls\n```\n":            "<pre><code class=\"language-sh\">ls\n</code></pre>",
		"| a |\n| --: |\n| 1 |\n":            `<td align="right">1</td>`,
	} {
		expect.Contains(t, "the HTML of "+text, render(t, text), want)
	}
}

func TestMarkdownCannotBringAScript(t *testing.T) {
	html := render(t, "<script>alert(1)</script>\n\n[a](javascript:alert(1)) <img src=x onerror=alert(1)>")
	expect.Lacks(t, "the HTML", html, "alert")
}

func TestEveryLinkOfTheSiteWorksOffline(t *testing.T) {
	site, err := Build()
	if err != nil {
		t.Fatal(err)
	}

	reference := regexp.MustCompile(`<(\w+) [^>]*(?:href|src)="([^"]*)"`)
	for name, content := range site {
		if path.Ext(name) != ".html" {
			continue
		}
		expect.Lacks(t, name, string(content), "raw HTML omitted")
		expect.Lacks(t, name, string(content), "[!")

		for _, m := range reference.FindAllStringSubmatch(string(content), -1) {
			element, link := m[1], m[2]
			if element == "a" && strings.HasPrefix(link, "https://") {
				continue
			}

			file, anchor, _ := strings.Cut(link, "#")
			target, found := content, true
			if file != "" {
				target, found = site[path.Join(path.Dir(name), file)]
			}
			if !found || anchor != "" && !strings.Contains(string(target), `id="`+anchor+`"`) {
				t.Errorf("%s: %s leads nowhere", name, link)
			}
		}
	}
}
