// Package messages translates what the packages below the console say in English.
//
// A phrase is translated by its wording as a key ([JapaneseForm]), and so is a refusal by its format ([JapaneseFormat]). A finished text
// has no key any more: it was stored in the database, came from a worker, or is a finding. [Japanese] recognizes such a text by pattern.
//
// A key of the *.ja.json files is a format string as it appears in the source, without a leading "%w: " or trailing ": %w". A
// value joined with + counts as %s, as do the diagnosis's MEMBER, MODULE and TOKEN. The translation names the values {1}, {2}
// and so on. Tests compare the keys with the source in both directions.
package messages

import (
	"cmp"
	"embed"
	"encoding/json/v2"
	"fmt"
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

// Messages quote what clients sent, so the work on each message is bounded.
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

		return e.fill(found[1:], depth), true
	}

	return text, false
}

// fill returns the translation with its values, which may be messages themselves.
func (e *entry) fill(values []string, depth int) string {
	var pairs []string
	for i, value := range values {
		if !strings.HasPrefix(value, `"`) || !strings.HasSuffix(value, `"`) { // quoted input stays as it was typed
			value = translate(value, depth-1)
		}
		pairs = append(pairs, "{"+strconv.Itoa(i+1)+"}", value)
	}
	return strings.NewReplacer(pairs...).Replace(e.japanese)
}

var byFormat = sync.OnceValue(func() map[string]*entry {
	entries := map[string]*entry{}
	for _, e := range catalogue() {
		entries[e.english] = e
	}
	return entries
})

// JapaneseFormat translates a message by its format string, so that no value can be mistaken for a part of the wording. It reports false
// if the format is no key, or does not take its arguments in order.
func JapaneseFormat(format string, args []any) (string, bool) {
	e := byFormat()[format]
	verbs := verb.FindAllString(format, -1)
	if e == nil || len(verbs) != len(args) || strings.Contains(format, "%[") {
		return "", false
	}

	var values []string
	for i, arg := range args {
		values = append(values, fmt.Sprintf(verbs[i], arg))
	}
	return e.fill(values, maxDepth), true
}
