package cert

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// A serial that was pasted with its spaces is not taken for many short ones: an adopted CA may have issued those.
func TestUnquotedSerial(t *testing.T) {
	for _, command := range []func() *cobra.Command{certRevoke, certHold, certRelease} {
		for args, refused := range map[string]bool{
			"4f 2a 9c 07 d1 e3 5b 68":                 true,
			"0x4f 0x2a 0x9c 0x07 0xd1 0xe3 0x5b 0x68": false,
			"03 01 02":                false,
			"01 02 03 05 08 09 0A 1F": false,
		} {
			c := command()
			c.SetOut(io.Discard)
			c.SetErr(io.Discard)
			c.SetArgs(append(strings.Fields(args), "--dir", t.TempDir())) // no server
			if err := c.ExecuteContext(t.Context()); err == nil || strings.Contains(err.Error(), "in quotes") != refused {
				t.Errorf("%s %s = %v; want an error, and the advice to put the serial in quotes: %t", c.Name(), args, err, refused)
			}
		}
	}
}
