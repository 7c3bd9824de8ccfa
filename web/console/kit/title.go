package kit

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"strings"
	"sync"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/ca/certprofile"
	"chancery/internal/phrase"
)

// ListedTitle is the title of a request in a list. Whether a policy only retires versions of a key depends on the policy that it
// replaces, so those few requests are explained first.
func (v *View) ListedTitle(a *admin.Approval) string {
	if a.Asked.Action == admin.ChangePolicy && bytes.Contains(a.Parameters, []byte(`"oldest_version"`)) {
		then := *v
		then.DecidedAt = cmp.Or(a.GrantLeaf, a.EndLeaf)
		words, err := then.Explain(v.request.Context(), a.Asked.Action, a.Parameters)
		if err != nil { // the general title is true as well
			v.Site.Log.Warn("a request could not be explained", "id", v.request.ID, "request", a.ID, "err", err)
		}
		if len(words) == 1 && !words[0].Wish.IsZero() {
			return v.Headline(words[0].Wish)
		}
	}

	return v.Headline(v.Site.Briefer.Brief(v.request.Context(), a.Asked.Action, a.Parameters).Wish)
}

// Headline makes a title of a wish. In English that begins with a verb, but in Japanese it may begin with a name.
func (v *View) Headline(wish phrase.Phrase) string {
	if v.Lang.Tag == Japanese {
		return v.Say(wish)
	}
	return phrase.Capitalized(v.Say(wish))
}

// maxName is how much of a name a phrase shows.
const maxName = 200

// Say returns a phrase in the language of the page, with its names made harmless.
func (v *View) Say(p phrase.Phrase) string {
	return p.Render(v.Lang.form, func(name string) string { return Sanitize(name, maxName) })
}

// Piece is a part of a sentence.
type Piece struct {
	Text   string
	IsName bool
}

// SayInPieces is [View.Say] for a page that marks the names, as "the CA issuing" and "the key orders" read like ordinary words.
func (v *View) SayInPieces(p phrase.Phrase) (pieces []Piece) {
	const edge = "\x00" // which no sanitized name has
	text := p.Render(v.Lang.form, func(name string) string { return edge + Sanitize(name, maxName) + edge })
	for i, part := range strings.Split(text, edge) {
		pieces = append(pieces, Piece{Text: part, IsName: i%2 == 1})
	}
	return pieces
}

// SayEach is [View.Say] for several.
func (v *View) SayEach(phrases []phrase.Phrase) (texts []string) {
	for _, p := range phrases {
		texts = append(texts, v.Say(p))
	}
	return texts
}

// Person shortens a requester that is an officer to the name.
func Person(requester string) string {
	return strings.TrimPrefix(requester, quorum.OfficerRequester(""))
}

// Requester says in words who a requester of the audit log is.
func (v *View) Requester(requester string) Untrusted {
	asItCame := func(name string) string { return name }
	return Untrusted(requesters.InWords(requester).Render(v.Lang.form, asItCame))
}

// shippedDescriptions maps the descriptions of the built-in profiles to their names.
var shippedDescriptions = sync.OnceValue(func() map[string]string {
	names := map[string]string{}
	for _, p := range certprofile.Shipped() {
		var spec certprofile.Spec
		if json.Unmarshal(p.JSON, &spec) == nil {
			names[spec.Description] = p.Name
		}
	}
	return names
})

// ProfileDescription translates the description of a built-in profile. What administrators wrote is unchanged.
func (v *View) ProfileDescription(text string) Untrusted {
	if key := "profile." + shippedDescriptions()[text]; v.Lang.Has(key) {
		text = v.Lang.Text(key)
	}
	return Untrusted(text)
}
