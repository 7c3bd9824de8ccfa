package manual_test

import (
	"slices"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/manual"
)

func TestSteps(t *testing.T) {
	page := "```sh\na\n```\n\n```text\nA\n```\n\n```sh exit=5\nb\n```\n\nThen:\n\n```text\nC\n```\n\n```sh postgres\nd\n```\n"
	want := []manual.Step{{Commands: "a\n", Output: "A\n"}, {Commands: "b\n", Exit: 5}}
	if got := manual.Steps(page); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestReaderComparesOutput(t *testing.T) {
	for _, c := range []struct {
		shown, printed string
		same           bool
	}{
		{"alpha  up\n", "alpha     up  \n", true},
		{"alpha up", "alpha down", false},
		{"alpha up", "alpha up\nbeta down", false},
		{"alpha up\n…\nOK", "alpha up\nbeta\ngamma\nOK", true},
		{"2 of 2", "1 of 2", false},
		{"until 2026-12-28T07:55:34Z", "until 2031-01-01T00:00:00Z", true},
		{"until 2026-12-28T07:55:34Z", "until never", false},
		{"a-rather-long-key-name", "another-long-key-named", false},
	} {
		if err := new(manual.Reader).Check(c.shown, c.printed); (err == nil) != c.same {
			t.Errorf("Check of %q against %q = %v, want them the same: %t", c.shown, c.printed, err, c.same)
		}
	}
}

func TestReaderTypesTheIDThatWasPrinted(t *testing.T) {
	var r manual.Reader
	if err := r.Check("d3e1cb1b303335f2 waits", "00112233aabbccdd waits"); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "what is typed", r.Type("approve sign d3e1cb1b303335f2"), "approve sign 00112233aabbccdd")
}
