package client

import (
	"cmp"
	"io"
	"strings"

	"chancery/internal/plaintext"
)

// Row writes a label and its values to a [cmdline.Aligned]. They may have come from anyone.
func Row(w io.Writer, cells ...string) {
	for i, cell := range cells {
		cells[i] = cmp.Or(plaintext.Visible(cell), "-")
	}
	plaintext.Printf(w, "%s\n", plaintext.Verbatim(strings.Join(cells, "\t")))
}
