package docs

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"chancery/docs"
	"chancery/internal/doclink"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// maxHits is how many sections a search lists.
const maxHits = 15

// lookUp returns the contents, a page, a section, or the sections that a search finds.
func lookUp(topic string) (string, error) {
	if strings.TrimSpace(topic) == "" {
		return contents(), nil
	}

	name, anchor, _ := strings.Cut(strings.ToLower(topic), "#")
	if page, found := findPage(name); found {
		return sectionOf(page, anchor)
	}

	return search(topic)
}

func contents() string {
	var b strings.Builder
	for _, chapter := range docs.Contents() {
		plaintext.Printf(&b, "%s:\n", chapter.Title)
		for _, page := range chapter.Pages {
			plaintext.Printf(&b, "  %-36s %s\n", doclink.Topic(page.Name), page.Title)
		}
		b.WriteString("\n")
	}

	return b.String() + "Run chancery docs TOPIC to read a page, or give other words to search for them.\n"
}

// findPage returns the one page that has a name in lower case as its path, the last part of its path, or its title.
func findPage(name string) (page docs.Page, found bool) {
	var matches []docs.Page
	for _, page := range docs.Pages() {
		topic := doclink.Topic(page.Name)
		names := []string{topic, path.Base(topic), page.Name, "docs/" + page.Name, page.Title}
		if slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) }) {
			matches = append(matches, page)
		}
	}

	if len(matches) != 1 {
		return docs.Page{}, false
	}
	return matches[0], true
}

func sectionOf(page docs.Page, anchor string) (string, error) {
	if anchor == "" {
		return forTerminal(page, page.Text), nil
	}

	section, found := docs.Section(page.Text, anchor)
	if !found {
		return "", exit.Errorf(exit.Usage, "that page has no section %q; read all of it with: %s", anchor, doclink.Command(page.Name))
	}
	return forTerminal(page, section), nil
}

var (
	linkToPage = regexp.MustCompile(`\]\(([\w./-]+\.md)(#[\w-]+)?\)`)
	testLabel  = regexp.MustCompile("(?m)^(```\\w+) .*")
)

// forTerminal makes the links of some Markdown lead to topics, and drops the labels by which tests find code blocks.
func forTerminal(page docs.Page, text string) string {
	text = linkToPage.ReplaceAllStringFunc(text, func(link string) string {
		m := linkToPage.FindStringSubmatch(link)
		return "](" + doclink.Topic(path.Join(path.Dir(page.Name), m[1])+m[2]) + ")"
	})
	return testLabel.ReplaceAllString(text, "$1")
}

type hit struct {
	topic, title string
	score        int
}

// search lists the sections that contain all words, best first.
func search(query string) (string, error) {
	words := strings.Fields(strings.ToLower(query))

	var hits []hit
	for _, page := range docs.Pages()[1:] { // the index only repeats the titles
		for _, part := range page.Parts() {
			if score := scoreOf(page, part, words); score > 0 {
				topic := doclink.Topic(page.Name) + "#" + part.Heading.Anchor
				hits = append(hits, hit{topic: topic, title: page.Title + ": " + part.Heading.Text, score: score})
			}
		}
	}
	if len(hits) == 0 {
		return "", exit.Errorf(exit.Usage, "the manual has nothing on %q; try fewer words, or list the pages with: chancery docs", query)
	}

	slices.SortStableFunc(hits, func(a, b hit) int { return cmp.Compare(b.score, a.score) })
	var b strings.Builder
	for _, h := range hits[:min(len(hits), maxHits)] {
		plaintext.Printf(&b, "%s\n  chancery docs %s\n", h.title, h.topic)
	}
	return b.String(), nil
}

// scoreOf values a word in a heading above any number of mentions in the text, and a whole phrase, such as a message, above both. A guide
// counts more than the reference. The score is 0 if a word is missing.
func scoreOf(page docs.Page, part docs.Part, words []string) int {
	const maxMentions = 5

	total := 0
	for _, word := range words {
		score := min(strings.Count(strings.ToLower(part.Text), word), maxMentions)
		if strings.Contains(strings.ToLower(part.Heading.Text), word) {
			score += 2 * maxMentions
		}
		if strings.Contains(strings.ToLower(page.Title), word) {
			score += maxMentions
		}
		if score == 0 {
			return 0
		}
		total += score
	}

	prose := strings.Join(strings.Fields(strings.ToLower(part.Heading.Text+" "+part.Text)), " ")
	if len(words) > 1 && strings.Contains(prose, strings.Join(words, " ")) {
		total += 2 * maxMentions * len(words)
	}
	if !strings.HasPrefix(page.Name, "reference/") {
		total *= 2
	}
	return total
}
