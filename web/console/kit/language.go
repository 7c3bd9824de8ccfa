package kit

import (
	"fmt"
	"net/http"
	"strings"

	"golang.org/x/text/language"

	"chancery/admin"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/web/console/messages"
)

// The languages of the console, as in an HTML lang attribute (BCP 47).
const (
	English  = "en"
	Japanese = "ja"
)

// Lang is a language with its texts.
type Lang struct {
	Tag   string
	texts map[string]string
	isCSV bool // programs read the result, so a reworded text keeps its released wording as csv.KEY
}

var matcher = language.NewMatcher([]language.Tag{language.English, language.Japanese})

// languageCookie has the same prefix as the session cookie, so that no other host of the domain can set it (RFC 6265bis §4.1.3.2).
const languageCookie = "__Host-chancery-lang"

// Language is the language that the user chose, else the language that the browser prefers (RFC 9110 §12.5.4), else English.
func (s *Site) Language(r *http.Request) Lang {
	tag := s.languageTag(r)
	return Lang{Tag: tag, texts: s.texts[tag]}
}

func (s *Site) languageTag(r *http.Request) string {
	if ck, err := r.Cookie(languageCookie); err == nil && s.texts[ck.Value] != nil {
		return ck.Value
	}

	header := r.Header.Get("Accept-Language")
	if len(header) > 256 {
		return English
	}

	tags, _, err := language.ParseAcceptLanguage(header)
	if err != nil || len(tags) == 0 {
		return English
	}
	if _, i, _ := matcher.Match(tags...); i == 1 {
		return Japanese
	}

	return English
}

// lookup is a text with its arguments filled in.
func (l Lang) lookup(key string, args ...any) (string, error) {
	if l.isCSV && l.Has("csv."+key) {
		key = "csv." + key
	}

	s, ok := l.texts[key]
	if !ok {
		return "", fmt.Errorf("no text %q in language %q", key, l.Tag)
	}
	if len(args) == 0 {
		return s, nil
	}
	return fmt.Sprintf(choosePlurals(s, args), args...), nil
}

// Text returns a text with its arguments filled in, or "[key]" if it is missing.
func (l Lang) Text(key string, args ...any) string {
	s, err := l.lookup(key, args...)
	if err != nil {
		return "[" + key + "]"
	}
	return s
}

// Message translates a finished English text, such as a stored reason, if the catalogue has it word for word.
func (l Lang) Message(english string) string {
	if l.Tag == Japanese {
		return messages.Japanese(english)
	}
	return english
}

// Phrase translates a phrase. The result is as untrusted as its values.
func (l Lang) Phrase(p phrase.Phrase) string {
	return p.Render(l.Message, l.valueText)
}

func (l Lang) valueText(value any) string {
	switch value := value.(type) {
	case error:
		return l.Phrase(phrase.OfError(value))
	case phrase.Message:
		return l.Message(string(value))
	}
	return phrase.Of("%s", value).String()
}

// Error translates the text of an error. Of a refusal it returns only the detail, without the code and the field.
func (l Lang) Error(err error) string {
	if refused, isRefusal := err.(*refusal.Error); isRefusal { //nolint:errorlint // an error that wraps a refusal says more than it
		return l.Phrase(refused.Phrase())
	}
	return l.Phrase(phrase.OfError(err))
}

// Detail translates the detail of a failure, which may be "".
func (l Lang) Detail(f Failure) string {
	if f.cause != nil {
		return l.Error(f.cause)
	}
	return l.Message(string(f.Detail))
}

// WaitsFor says what a request lacks besides votes. A command in that gets the ID of the request.
func (l Lang) WaitsFor(a *admin.Approval) Untrusted {
	return Untrusted(strings.Replace(l.Phrase(a.WaitsFor), "supply-so-pins REQUEST ", "supply-so-pins "+a.ID+" ", 1))
}

// Has reports whether there is a text for a key.
func (l Lang) Has(key string) bool { _, ok := l.texts[key]; return ok }

// SetLanguage is POST /console/language.
func SetLanguage(w http.ResponseWriter, r *Request) error {
	tag := r.Fields.Get("lang")
	if r.Site.texts[tag] == nil {
		return ErrBadForm
	}
	SetPreference(w, languageCookie, tag)
	return Redirect(w, r.Site.Returns.Parse(r.Fields.Get("to")).Path())
}
