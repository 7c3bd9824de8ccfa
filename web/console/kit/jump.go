package kit

import (
	"context"
	"slices"
	"strings"

	"chancery/web/console/urls"
)

// Finder answers Ctrl-K, which leads to anything by its name, serial or ID. It returns only what the user may see.
type Finder func(ctx context.Context, v *View, q string) ([]Hit, error)

// Hit is something that a [Finder] found.
type Hit struct {
	Kind string
	Name Untrusted
	To   urls.Path
}

// MaxHits is how many hits of one kind are shown.
const MaxHits = 5

// Hit makes a hit; kind is the key of a text.
func (v *View) Hit(kind, name string, to urls.Path) Hit {
	return Hit{Kind: v.Lang.Text(kind), Name: Untrusted(name), To: to}
}

// Matches reports whether name contains q, ignoring case.
func Matches(name, q string) bool { return strings.Contains(strings.ToLower(name), strings.ToLower(q)) }

// MatchesWords reports whether each word of q is in one of the given texts, ignoring case.
func MatchesWords(q string, texts ...string) bool {
	all := strings.Join(texts, "\n")
	return !slices.ContainsFunc(strings.Fields(q), func(word string) bool { return !Matches(all, word) })
}

// FindPages finds pages and actions by their titles, and by the other words that users have for them: the text synonyms.KEY, where KEY is
// the key of the title. English words are found in every language.
func (v *View) FindPages(q string) (out []Hit) {
	for _, item := range slices.Concat(v.Site.menu, v.Site.unlisted) {
		if !v.canSee(item) {
			continue
		}

		title := v.Lang.Text(item.Text)
		if MatchesWords(q, title, item.Page) || v.hasSynonyms(item.Text, title, q) {
			out = append(out, v.Hit("jump.page", title, item.To))
		}
	}
	return out
}

// hasSynonyms reports whether each word of q is in a title or begins one of its synonyms.
func (v *View) hasSynonyms(key, title, q string) bool {
	synonyms := strings.Fields(v.Site.texts[English]["synonyms."+key] + " " + v.Site.texts[v.Lang.Tag]["synonyms."+key])
	isUnknown := func(word string) bool {
		begins := func(synonym string) bool { return strings.HasPrefix(synonym, word) }
		return !Matches(title, word) && !slices.ContainsFunc(synonyms, begins)
	}
	return !slices.ContainsFunc(strings.Fields(strings.ToLower(q)), isUnknown)
}

// FindAction returns the hit for an operation on a named resource, if q has a word besides that name. key is the key of a text which takes
// the name.
func (v *View) FindAction(q, key, name string, to urls.Path) (Hit, bool) {
	title := v.Lang.Text(key, Untrusted(name))
	return v.Hit("jump.action", title, to), !MatchesWords(q, name) && v.hasSynonyms(key, title, q)
}
