package kit

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"strings"
	"sync"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/ca/certprofile"
	"chancery/internal/phrase"
)

// ListedTitle is the title of a request in a list. Whether a policy only retires versions of a key depends on the policy that it
// replaces, so those few requests are compared first.
func (v *View) ListedTitle(a *admin.Approval) string {
	ctx := v.request.Context()
	d := v.Site.Describer.Describe(ctx, a.Asked.Action, a.Parameters)
	mayRetire := len(d.Policies) == 1 && d.Rows == nil && bytes.Contains(d.Policies[0].Document, []byte(`"oldest_version"`))
	if !mayRetire {
		return v.Headline(d.Title)
	}

	then := *v
	then.DecidedAt = cmp.Or(a.GrantLeaf, a.EndLeaf)
	compared, err := then.ComparePolicies(ctx, d.Policies)
	if err != nil { // the general title is true as well
		v.Site.Log.Warn("a request could not be explained", "id", v.request.ID, "request", a.ID, "err", err)
	}
	if len(compared) == 1 && !compared[0].RequestTitle.IsZero() {
		return v.Headline(compared[0].RequestTitle)
	}
	return v.Headline(d.Title)
}

// Headline makes a heading of the title of a request. In English that begins with a verb, but in Japanese it may begin with a name.
func (v *View) Headline(title phrase.Phrase) string {
	if v.Lang.Tag == Japanese {
		return v.Say(title)
	}
	return phrase.Capitalized(v.Say(title))
}

// maxName is how much of a name a phrase shows.
const maxName = 200

// Say returns a phrase in the language of the page, with its names made harmless.
func (v *View) Say(p phrase.Phrase) string {
	return p.Render(v.Lang.Message, func(value any) string { return Sanitize(v.valueText(value), maxName) })
}

// SayInFull is [View.Say] for what officers decide on. It shortens nothing.
func (v *View) SayInFull(p phrase.Phrase) Verbatim {
	return Verbatim(p.Render(v.Lang.Message, v.valueText))
}

// valueText writes a value of a phrase. The result is as untrusted as the value.
func (v *View) valueText(value any) string {
	switch value := value.(type) {
	case time.Time:
		return v.Timestamp(value).String()
	case phrase.Term:
		return v.Label(value.Set, value.Code)
	}
	return v.Lang.valueText(value)
}

// Piece is a part of a sentence.
type Piece struct {
	Text   string
	IsName bool
}

// HeadlineInPieces is [View.Headline] for a page that marks the names, as "the CA issuing" and "the key orders" read like ordinary words.
func (v *View) HeadlineInPieces(title phrase.Phrase) (pieces []Piece) {
	const edge = "\x00" // which no sanitized name has
	text := title.Render(v.Lang.Message, func(value any) string { return edge + Sanitize(v.valueText(value), maxName) + edge })
	for i, part := range strings.Split(phrase.Capitalized(text), edge) {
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
	return Untrusted(v.SayInFull(requesters.InWords(requester)))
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
