// Package messages translates what the packages below the console say: refusals, causes and cures of HSM faults, and failed
// validations. These are English at their source, because the API returns them, workers send them over a socket, and the
// database stores them. So they are recognized by their wording.
//
// A key of the *.ja.json files is a format string as it appears in the source, without a leading "%w: " or trailing ": %w". A
// value joined with + counts as %s, as do the diagnosis's MEMBER, MODULE and TOKEN. The translation names the values {1}, {2}
// and so on. Tests compare the keys with the source in both directions.
package messages

import (
	"cmp"
	"embed"
	"encoding/json/v2"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

//go:embed *.ja.json
var files embed.FS

var (
	verb      = regexp.MustCompile(`%[#+\d.\[\]]*[a-zA-Z]|\b(?:MEMBER|MODULE|TOKEN)\b`)
	separator = regexp.MustCompile(`[:;] `)
	// introduces matches the text before a value that may be a whole message.
	introduces = regexp.MustCompile(`(?:[:;] |\(|, then |, so )$`)
)

// Messages quote what clients sent, so the work on one is bounded.
const (
	maxBytes   = 2000
	maxClauses = 16
	maxDepth   = 4
)

type entry struct {
	english, japanese string
	literals          []string // between the values
	pattern           func() *regexp.Regexp
}

// catalogue has the most specific entries first.
var catalogue = sync.OnceValue(func() (all []*entry) {
	names, _ := fs.Glob(files, "*.ja.json") // it fails only for a bad pattern
	for _, name := range names {
		var texts map[string]string
		data, err := files.ReadFile(name)
		if err := cmp.Or(err, json.Unmarshal(data, &texts)); err != nil {
			panic("messages: embedded files: " + err.Error())
		}
		for english, japanese := range texts {
			e := &entry{english: english, japanese: japanese, literals: verb.Split(english, -1)}
			e.pattern, all = sync.OnceValue(e.compile), append(all, e)
		}
	}

	slices.SortFunc(all, func(a, b *entry) int { return cmp.Or(len(b.english)-len(a.english), cmp.Compare(a.english, b.english)) })
	return all
})

func (e *entry) compile() *regexp.Regexp {
	expr := "^" + regexp.QuoteMeta(e.literals[0])
	for i, v := range verb.FindAllString(e.english, -1) {
		value := `(?:\(.*?\)|[^:;]|[:;]\S)*?` // stays within its clause
		switch {
		case strings.HasSuffix(v, "q"):
			value = `"(?:[^"\\]|\\.)*"`
		case strings.HasSuffix(v, "d"):
			value = `-?\d+`
		case introduces.MatchString(e.literals[i]):
			value = `.*`
		}

		expr += "(" + value + ")" + regexp.QuoteMeta(e.literals[i+1])
	}

	return regexp.MustCompile(expr + "$")
}

// Japanese translates a message, which may be several joined by colons or semicolons, as wrapped errors are. Parts that it
// does not know, such as a vendor's text, stay as they are. The result is as untrusted as the message.
func Japanese(message string) string { return translate(message, maxDepth) }

func translate(message string, depth int) string {
	ends := append(separator.FindAllStringIndex(message, maxClauses), []int{len(message), len(message)})
	if depth == 0 || len(message) > maxBytes || len(ends) > maxClauses {
		return message
	}

	var out strings.Builder
	for start := 0; len(ends) > 0; {
		last, text := len(ends), ""
		for known := false; !known && last > 0; { // the longest known run of clauses, or else one clause
			last--
			text, known = lookup(message[start:ends[last][0]], depth)
		}
		out.WriteString(text + message[ends[last][0]:ends[last][1]])
		start, ends = ends[last][1], ends[last+1:]
	}

	return out.String()
}

func lookup(text string, depth int) (translated string, known bool) {
	for _, e := range catalogue() {
		if !strings.HasPrefix(text, e.literals[0]) || !strings.HasSuffix(text, e.literals[len(e.literals)-1]) {
			continue
		}

		found := e.pattern().FindStringSubmatch(text)
		if found == nil {
			continue
		}

		var values []string
		for i, value := range found[1:] {
			if !strings.HasPrefix(value, `"`) || !strings.HasSuffix(value, `"`) { // quoted input stays as it was typed
				value = translate(value, depth-1)
			}
			values = append(values, "{"+strconv.Itoa(i+1)+"}", value)
		}

		return strings.NewReplacer(values...).Replace(e.japanese), true
	}

	return text, false
}
