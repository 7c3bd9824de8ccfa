package yamlfile

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/token"

	"chancery/internal/textfile"
)

// checkSpaces refuses an invisible character that stands where YAML expects a space. The parser would make it part of a key or
// value, and then either fail with words that do not name it, or silently read another name than the file shows. In quotes,
// comments and blocks of text, and between the words of a value, such a character is meant.
func checkSpaces(text []byte, tokens token.Tokens) error {
	if !bytes.ContainsFunc(text, textfile.IsInvisible) {
		return nil
	}

	inBlock := false
	for _, t := range tokens {
		if t.Type == token.CommentType {
			continue
		}
		if t.Type == token.StringType && !inBlock {
			if at := misplaced(t.Value); at >= 0 {
				return textfile.InvisibleAt(text, offsetOf(text, t, at))
			}
		}
		inBlock = t.Type == token.LiteralType || t.Type == token.FoldedType
	}
	return nil
}

// misplaced returns the offset of an invisible character at an end of an unquoted scalar, or beside an indicator; or -1.
func misplaced(scalar string) int {
	for at, r := range scalar {
		if !textfile.IsInvisible(r) {
			continue
		}

		before := scalar[:at]
		after := scalar[at+utf8.RuneLen(r):]
		atStart := before == "" || before == "-" || before == "?" || before == "---"
		atEnd := after == "" || strings.HasPrefix(after, "#") || strings.HasPrefix(after, " ")
		afterSeparator := strings.HasSuffix(before, ":") || strings.HasSuffix(before, " ") || strings.HasSuffix(before, "\n")
		if atStart || atEnd || afterSeparator {
			return at
		}
	}

	return -1
}

// offsetOf finds an invisible character of a token in the text. The scanner folds lines and its offsets drift, so this looks for
// the word that has the character, from the token's line on.
func offsetOf(text []byte, t *token.Token, at int) int {
	wordStart := strings.LastIndexAny(t.Value[:at], " \t\n") + 1
	word := t.Value[wordStart:]
	if end := strings.IndexAny(word, " \t\n"); end >= 0 {
		word = word[:end]
	}

	for _, from := range []int{lineStart(text, t.Position.Line), 0} {
		if found := bytes.Index(text[from:], []byte(word)); found >= 0 {
			return from + found + at - wordStart
		}
	}
	return bytes.IndexFunc(text, textfile.IsInvisible)
}

// invisibleInLine names the first invisible character of a line, or returns nil.
func invisibleInLine(text []byte, line int) error {
	start := lineStart(text, line)
	content, _, _ := bytes.Cut(text[start:], []byte("\n"))

	at := bytes.IndexFunc(content, textfile.IsInvisible)
	if at < 0 {
		return nil
	}
	return textfile.InvisibleAt(text, start+at)
}

// lineStart returns the offset of a line, counted from 1.
func lineStart(text []byte, line int) (offset int) {
	for range line - 1 {
		offset += bytes.IndexByte(text[offset:], '\n') + 1
	}
	return offset
}
