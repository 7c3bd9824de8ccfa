package docs_test

import (
	"strings"
	"testing"

	"chancery/docs"
	"chancery/test/kit/expect"
)

const page = "# Title\n\n## Set up `chancery.yaml`\n\n```sh\n# a comment\n```\n\n### Steps\n\none\n\n## Next\n\n### Steps\n\ntwo\n"

func TestHeadingsGetTheAnchorsOfGitHub(t *testing.T) {
	var anchors []string
	for _, heading := range docs.Headings(page) {
		anchors = append(anchors, heading.Anchor)
	}
	expect.Equal(t, "the anchors", anchors, []string{"title", "set-up-chanceryyaml", "steps", "next", "steps-1"})
}

func TestASectionIncludesItsSubsections(t *testing.T) {
	section, _ := docs.Section(page, "set-up-chanceryyaml")
	expect.Equal(t, "the section", section, "## Set up `chancery.yaml`\n\n```sh\n# a comment\n```\n\n### Steps\n\none\n\n")

	last, _ := docs.Section(page, "steps-1")
	expect.Equal(t, "the last section", last, "### Steps\n\ntwo\n")

	_, found := docs.Section(page, "a-comment")
	expect.Equal(t, "a comment in a code block is a section", found, false)
}

func FuzzSections(f *testing.F) {
	f.Add(page)
	f.Fuzz(func(t *testing.T, text string) {
		for _, part := range (docs.Page{Text: text}).Parts() {
			if !strings.Contains(text, part.Text) {
				t.Errorf("the part %q is not in the page", part.Text)
			}
		}
	})
}
