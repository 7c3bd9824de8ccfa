package cmdline

import (
	"testing"

	"chancery/test/kit/expect"
)

func TestColourChangesOnlyStatesAndKeepsTheAlignment(t *testing.T) {
	g := grid{
		{layout{}, []cell{{text: "NAME"}, {text: "valid"}, {text: "b"}}},
		{layout{colored: true}, []cell{{text: "STATE"}, {text: "on hold"}, {text: "disabled"}}},
		{layout{}, []cell{{text: "ID"}, {text: "1"}, {text: "2"}}},
	}

	want := "NAME   STATE     ID\n" + "valid  \x1b[33mon hold\x1b[0m   1\n" + "b      disabled  2\n"
	expect.Equal(t, "the table", g.aligned(true), want)
}
