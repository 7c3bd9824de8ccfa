package console

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"chancery/docs"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// manualSection is a section of the manual, for Ctrl-K.
type manualSection struct {
	title       string
	to          urls.Path
	lower, text string // its title and its text, in lower case
}

// manualSections leaves out what is written for developers, and the generated reference.
var manualSections = sync.OnceValue(func() (all []manualSection) {
	for _, page := range docs.Pages() {
		if page.Name == docs.Index || strings.HasPrefix(page.Name, "developing/") || strings.HasPrefix(page.Name, "reference/") {
			continue
		}

		for _, part := range page.Parts() {
			title := page.Title
			if part.Heading.Level > 1 {
				title += " › " + strings.ReplaceAll(part.Heading.Text, "`", "")
			}
			to := urls.Manual("docs/" + page.Name + "#" + part.Heading.Anchor)
			all = append(all, manualSection{title: title, to: to, lower: strings.ToLower(title), text: strings.ToLower(part.Text)})
		}
	}
	return all
})

// searchManual returns the sections that have all words of q, or else of q without its typos. A word in a title counts most.
func searchManual(v *kit.View, q string) (hits []kit.Hit) {
	const shown, longest, inTitle = 3, 100, 10
	if len(q) > longest {
		return nil
	}

	scores := map[urls.Path]int{}
	var found []manualSection
	for _, reading := range []string{q, v.CorrectTypos(q)} {
		words := keywords(reading)
		for _, section := range manualSections() {
			lacks := func(word string) bool {
				return !strings.Contains(section.lower, word) && !strings.Contains(section.text, word)
			}
			if slices.ContainsFunc(words, lacks) {
				continue
			}

			found = append(found, section)
			for _, word := range words {
				scores[section.to] += inTitle*strings.Count(section.lower, word) + min(strings.Count(section.text, word), inTitle-1)
			}
		}
		if found != nil {
			break
		}
	}

	slices.SortStableFunc(found, func(a, b manualSection) int { return cmp.Compare(scores[b.to], scores[a.to]) })
	for _, section := range found[:min(len(found), shown)] {
		hits = append(hits, v.Hit("jump.manual", section.title, section.to))
	}
	return hits
}

// keywords returns the words of a search, without those that only make it a question.
func keywords(q string) []string {
	words := strings.Fields(strings.ToLower(q))
	isFiller := func(word string) bool {
		return slices.Contains([]string{"how", "what", "is", "do", "can", "i", "to", "a", "an", "the"}, word)
	}
	if kept := slices.DeleteFunc(slices.Clone(words), isFiller); len(kept) > 0 {
		return kept
	}
	return words
}
