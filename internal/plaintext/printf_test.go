package plaintext_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"chancery/internal/plaintext"
	"chancery/test/kit/expect"
)

func TestPrintf(t *testing.T) {
	type state string
	noon := time.Date(2027, 1, 4, 21, 0, 0, 0, time.FixedZone("JST", 9*3600))

	for name, c := range map[string]struct {
		format string
		args   []any
		want   string
	}{
		"ordinary text":      {"%s\t%d\n", []any{"東京 office", uint64(7)}, "東京 office\t7\n"},
		"a forged line":      {"%s", []any{"a\nb"}, `"a\nb"`},
		"a named string":     {"%s", []any{state("\x1b[2J")}, `"\x1b[2J"`},
		"an error":           {"%v", []any{errors.New("a\rb")}, `"a\rb"`},
		"bytes":              {"%s %x", []any{[]byte("a\tb"), []byte("\n")}, `"a\tb" 0a`},
		"a list":             {"%v", []any{[]string{"a\nb"}}, `"[a\nb]"`},
		"a width":            {"%-4s|%*s|", []any{"a", 3, "b"}, "a   |  b|"},
		"quoted once":        {"%q", []any{"a\n"}, `"a\n"`},
		"a time":             {"%s", []any{noon}, "2027-01-04T12:00:00Z"},
		"a duration":         {"%v", []any{time.Minute}, "1m0s"},
		"the program's text": {"%s", []any{plaintext.Verbatim("a\nb")}, "a\nb"},
	} {
		var out strings.Builder
		expect.Outcome(t, name, plaintext.Printf(&out, c.format, c.args...), "")
		expect.Equal(t, name, out.String(), c.want)
	}
}
