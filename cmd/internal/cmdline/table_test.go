package cmdline_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/cmd/internal/cmdline"
	"chancery/test/kit/expect"
)

// screen is a terminal of some width, or a pipe if that is 0.
type screen struct {
	strings.Builder
	width int
}

func (s *screen) TerminalWidth() int { return s.width }

type certificate struct {
	names, state, profile, serial string
	expires                       time.Time
}

var certificates = cmdline.Table[certificate]{
	cmdline.Text("NAMES", func(c certificate) string { return c.names }),
	cmdline.State(cmdline.States{"good": "valid"}, func(c certificate) string { return c.state }),
	cmdline.Time("EXPIRES", "never", func(c certificate) time.Time { return c.expires }),
	cmdline.Text("PROFILE", func(c certificate) string { return c.profile }).Minor(),
	cmdline.ID("SERIAL", func(c certificate) string { return c.serial }),
}

func TestTableFitsTheTerminal(t *testing.T) {
	rows := []certificate{
		{"www.example.org api.example.org", "good", "web", "0123456789abcdef", time.Date(2020, 5, 6, 7, 8, 9, 0, time.UTC)},
		{"東京", "revoked", "", "01", time.Time{}},
	}

	for width, want := range map[int]string{
		0: `
NAMES                            STATE    EXPIRES               PROFILE  SERIAL
www.example.org api.example.org  good     2020-05-06T07:08:09Z  web      0123456789abcdef
東京                             revoked  never                 -        01
`,
		89: `
NAMES                            STATE    EXPIRES               PROFILE  SERIAL
www.example.org api.example.org  valid    2020-05-06T07:08:09Z  web      0123456789abcdef
東京                             revoked  never                 -        01
`,
		88: `
NAMES                            STATE    EXPIRES     PROFILE  SERIAL
www.example.org api.example.org  valid    2020-05-06  web      0123456789abcdef
東京                             revoked  never       -        01
`,
		72: `
NAMES                     STATE    EXPIRES     PROFILE  SERIAL
www.example.org api.exa…  valid    2020-05-06  web      0123456789abcdef
東京                      revoked  never       -        01
`,
		10: `
NAMES                     STATE    EXPIRES     SERIAL
www.example.org api.exa…  valid    2020-05-06  0123456789abcdef
東京                      revoked  never       01
(no room for profile)
`,
	} {
		out := screen{width: width}
		aligned := cmdline.Align(&out)
		certificates.Print(aligned, rows)
		expect.Outcome(t, "Flush", aligned.Flush(), "")
		expect.Equal(t, fmt.Sprint("the table in ", width, " columns"), "\n"+out.String(), want)
	}
}

func TestTableEscapesItsCells(t *testing.T) {
	var out strings.Builder
	err := certificates.Write(&out, []certificate{{names: "a\tb\nc", state: "\x1b[2J"}})

	expect.Outcome(t, "Write", err, "")
	expect.Contains(t, "the table", out.String(), `"a\tb\nc"  "\x1b[2J"`)
}
