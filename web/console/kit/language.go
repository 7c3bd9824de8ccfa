package kit

import (
	"fmt"
	"net/http"
	"strings"

	"golang.org/x/text/language"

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

// languageCookie has the same prefix as the session cookie, so that no other host of the domain can set it (RFC 6265bis §4.1.3.2). Browsers
// may still have the earlier cookie.
const (
	languageCookie        = "__Host-chancery-lang"
	earlierLanguageCookie = "chancery_lang"
)

// Language is the language that the user chose, else the language that the browser prefers (RFC 9110 §12.5.4), else English.
func (s *Site) Language(r *http.Request) Lang {
	tag := s.languageTag(r)
	return Lang{Tag: tag, texts: s.texts[tag]}
}

func (s *Site) languageTag(r *http.Request) string {
	for _, name := range []string{languageCookie, earlierLanguageCookie} {
		if ck, err := r.Cookie(name); err == nil && s.texts[ck.Value] != nil {
			return ck.Value
		}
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

// Message translates a finished English text, such as a stored reason or a worker's message.
func (l Lang) Message(english string) string {
	if l.Tag == Japanese {
		return messages.Japanese(english)
	}
	return tradeWords.Replace(english)
}

// Refusal translates a refusal by its format. A refusal whose detail was composed in another way is translated as a [Lang.Message].
func (l Lang) Refusal(refused *refusal.Error) string {
	isFormatted := refused.Format != "" && fmt.Sprintf(refused.Format, refused.Args...) == refused.Detail
	if l.Tag == Japanese && isFormatted {
		if text, known := messages.JapaneseFormat(refused.Format, refused.Args); known {
			return text
		}
	}
	return l.Message(refused.Detail)
}

// Detail translates the detail of a failure, which may be "".
func (l Lang) Detail(f Failure) string {
	if f.refusal != nil {
		return l.Refusal(f.refusal)
	}
	return l.Message(string(f.Detail))
}

// tradeWords gives today's terms to stored messages, which keep the released ones. Do not extend it: reword other messages at their source.
var tradeWords = strings.NewReplacer(
	"HSM member", "HSM", "this member", "this HSM", "of member ", "of HSM ", "the member then", "the HSM then",
	"remove the member", "remove the HSM", "fence the member", "fence the HSM",
	"on the roster", "among the users", "the roster of the officers", "the users or approval rules",
)

// form translates the wording of a phrase.
func (l Lang) form(english string) string {
	if l.Tag == Japanese {
		return messages.JapaneseForm(english)
	}
	return english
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
