package textfile

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	"chancery/internal/phrase"
)

// IsInvisible reports whether a character looks like an ordinary space or like nothing, although parsers take it for neither.
// Web pages, word processors and input methods leave such characters in text that is copied.
func IsInvisible(r rune) bool {
	return r >= utf8.RuneSelf && (unicode.IsSpace(r) || hasNoWidth(r))
}

// hasNoWidth covers the soft hyphen, the zero-width spaces, the word joiner, a byte order mark inside a text, and the direction
// controls. It leaves out the joiners and selectors, which are part of the spelling of words and emoji.
func hasNoWidth(r rune) bool {
	switch r {
	case '\u00ad', '\u180e', '\u200b', '\u2060', '\ufeff':
		return true
	}
	return unicode.Is(unicode.Bidi_Control, r)
}

// InvisibleAt returns an error that names the character at an offset and its place, if it is invisible; otherwise nil.
func InvisibleAt(text []byte, offset int) error {
	r, _ := utf8.DecodeRune(text[offset:])
	if !IsInvisible(r) {
		return nil
	}

	before := text[:offset]
	line := bytes.Count(before, []byte("\n")) + 1
	column := utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]) + 1

	switch {
	case r == '\u00a0', r == '\u2007', r == '\u202f':
		return phrase.Errorf("line %d, column %d: there is a no-break space (%U); type an ordinary space instead", line, column, r)
	case unicode.IsSpace(r):
		return phrase.Errorf("line %d, column %d: there is an unusual space (%U); type an ordinary space instead", line, column, r)
	}
	return phrase.Errorf("line %d, column %d: there is a zero-width space or mark (%U); delete it", line, column, r)
}

// PlainSpaces replaces unusual spaces with ordinary ones, and drops what has no width. It is for formats in which these can have no
// meaning, such as PEM. Binary data is returned unchanged.
func PlainSpaces(text []byte) []byte {
	if !utf8.Valid(text) || !bytes.ContainsFunc(text, IsInvisible) {
		return text
	}

	return bytes.Map(func(r rune) rune {
		switch {
		case !IsInvisible(r):
			return r
		case hasNoWidth(r):
			return -1
		}
		return ' '
	}, text)
}
