package cmdline

import "regexp"

// tokenPattern matches API tokens and login tokens, also if they were cut short.
var tokenPattern = regexp.MustCompile(`(?i)(ch[yl]_)[0-9a-f_]{20,}`)

// HasToken reports whether a text contains what looks like one of our tokens.
func HasToken(text string) bool { return tokenPattern.MatchString(text) }

// withoutTokens is an error that may quote a token, because that was given in place of a file or a name.
type withoutTokens struct{ error }

func (e withoutTokens) Error() string {
	return tokenPattern.ReplaceAllString(e.error.Error(), "${1}…")
}
func (e withoutTokens) Unwrap() error { return e.error }
