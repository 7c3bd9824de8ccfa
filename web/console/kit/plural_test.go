package kit

import (
	"testing"

	"chancery/test/kit/expect"
)

func TestPlurals(t *testing.T) {
	for _, c := range []struct {
		format string
		args   []any
		want   string
	}{
		{"%d {key|keys}", []any{1}, "1 key"},
		{"%d {key|keys}", []any{0}, "0 keys"},
		{"%s {entry|entries}", []any{"1,001"}, "1,001 entries"},
		{"There {is|are} %d", []any{1}, "There is 1"},
		{"%d {HSM|HSMs} with %d {key|keys}", []any{2, 1}, "2 HSMs with 1 key"},
		{"%[2]d {use|uses} of %[1]s", []any{"a", 1}, "1 use of a"},
		{"%s has %d%% {error|errors}", []any{"{a|b}", 1}, "{a|b} has 1% error"},
	} {
		lang := Lang{Tag: English, texts: map[string]string{"text": c.format}}
		expect.Equal(t, c.format, lang.Text("text", c.args...), c.want)
	}
}
