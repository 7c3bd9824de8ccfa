package docs

import (
	"regexp"
	"strconv"
	"strings"
)

// Heading is a heading of a page.
type Heading struct {
	Level  int // 1 for the title
	Text   string
	Anchor string
	Offset int // of its line in the page
}

var (
	headingLine = regexp.MustCompile(`^(#{1,6}) (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// anchorOf returns the anchor that GitHub gives to a heading, so that one link works in the repository and on the site.
func anchorOf(heading string) string {
	return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// Headings returns the headings of a page, in order.
func Headings(page string) []Heading {
	var headings []Heading
	taken := map[string]int{}
	inCode := false
	offset := 0
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "```") {
			inCode = !inCode
		}
		if m := headingLine.FindStringSubmatch(line); m != nil && !inCode {
			anchor := anchorOf(m[2])
			earlier := taken[anchor]
			taken[anchor]++
			if earlier > 0 {
				anchor += "-" + strconv.Itoa(earlier)
			}
			headings = append(headings, Heading{Level: len(m[1]), Text: m[2], Anchor: anchor, Offset: offset})
		}
		offset += len(line)
	}

	return headings
}

// Section returns the heading that has an anchor, with its text and subsections.
func Section(page, anchor string) (section string, found bool) {
	headings := Headings(page)
	for i, heading := range headings {
		if heading.Anchor != anchor {
			continue
		}
		for _, next := range headings[i+1:] {
			if next.Level <= heading.Level {
				return page[heading.Offset:next.Offset], true
			}
		}
		return page[heading.Offset:], true
	}

	return "", false
}

// Part is a heading with the text up to the next heading of any level.
type Part struct {
	Heading Heading
	Text    string // without the heading
}

// Parts cuts a page at its headings.
func (p Page) Parts() []Part {
	headings := Headings(p.Text)
	parts := make([]Part, len(headings))
	for i, heading := range headings {
		end := len(p.Text)
		if i+1 < len(headings) {
			end = headings[i+1].Offset
		}
		_, text, _ := strings.Cut(p.Text[heading.Offset:end], "\n")
		parts[i] = Part{Heading: heading, Text: text}
	}

	return parts
}
