package kit

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"chancery/internal/spelling"
	"chancery/web/console/urls"
)

// Finder answers Ctrl-K, which leads to anything by its name, serial or ID. It returns only what the user may see.
type Finder func(ctx context.Context, v *View, q string) ([]Hit, error)

// Hit is something that a [Finder] found.
type Hit struct {
	Kind  string
	Name  Untrusted
	To    urls.Path
	Theme string // if set, the hit is a button that chooses it
}

// MaxHits is how many hits of one kind are shown.
const MaxHits = 5

// Hit makes a hit; kind is the key of a text.
func (v *View) Hit(kind, name string, to urls.Path) Hit {
	return Hit{Kind: v.Lang.Text(kind), Name: Untrusted(name), To: to}
}

// Matches reports whether name contains q, ignoring case.
func Matches(name, q string) bool { return strings.Contains(strings.ToLower(name), strings.ToLower(q)) }

// MatchesWords reports whether each word of q is in one of the given texts, ignoring case. Among several words, a short one must begin a
// word, so that "SO PIN" does not find "time-stamping".
func MatchesWords(q string, texts ...string) bool {
	const short = 3
	all := strings.Join(texts, "\n")
	words := strings.Fields(q)

	lacks := func(word string) bool {
		if len(words) > 1 && len(word) <= short && onlyLetters.MatchString(word) {
			return !regexp.MustCompile(`(?i)\b` + word).MatchString(all)
		}
		return !Matches(all, word)
	}
	return !slices.ContainsFunc(words, lacks)
}

var onlyLetters = regexp.MustCompile(`^[a-zA-Z]+$`)

// FindPages finds pages and actions by their titles, and by the other words that users have for them: the text synonyms.KEY, where KEY is
// the key of the title. English words are found in every language.
func (v *View) FindPages(q string) (out []Hit) {
	for _, item := range slices.Concat(v.Site.menu, v.Site.unlisted) {
		if !v.canSee(item) {
			continue
		}

		title := v.Lang.Text(item.Text)
		hit := v.Hit("jump.page", title, item.To)
		if item.IsAction {
			hit.Kind = v.Lang.Text("jump.action")
		}

		if MatchesWords(q, title, item.Page) || v.hasSynonyms(item.Text, title, q) {
			out = append(out, hit)
		}
	}

	for _, theme := range v.Themes() {
		if title := v.Lang.Text("jump.theme", theme.Text); q != "" && v.hasSynonyms("jump.theme", title, q) {
			out = append(out, Hit{Kind: v.Lang.Text("jump.action"), Name: Untrusted(title), Theme: theme.Value})
		}
	}
	if q != "" && v.hasSynonyms("manual", v.Lang.Text("manual"), q) {
		out = append(out, v.Hit("jump.page", v.Lang.Text("manual"), v.Manual()))
	}
	return out
}

// CorrectTypos replaces each word of q that is a typo of a word in the titles and synonyms of Ctrl-K.
func (v *View) CorrectTypos(q string) string {
	var known []string
	for key, text := range v.Site.texts[English] {
		if title, isSynonym := strings.CutPrefix(key, "synonyms."); isSynonym {
			known = append(known, strings.Fields(text+" "+v.Site.texts[English][title])...)
		}
	}
	for _, item := range slices.Concat(v.Site.menu, v.Site.unlisted) {
		known = append(known, strings.Fields(v.Site.texts[English][item.Text])...)
	}
	slices.Sort(known)

	const shortest = 4
	words := strings.Fields(strings.ToLower(q))
	for i, word := range words[:min(len(words), MaxHits)] {
		isRight := slices.ContainsFunc(known, func(k string) bool { return Matches(k, word) })
		meant := slices.IndexFunc(known, func(k string) bool { return spelling.IsTypoOf(word, strings.ToLower(k)) })
		if !isRight && meant >= 0 && len(word) >= shortest {
			words[i] = known[meant]
		}
	}
	return strings.Join(words, " ")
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
