package pdf_test

import (
	"bytes"
	"fmt"
)

// hybrid appends an update to a classic file as office programs do: a table without entries, whose /XRefStm leads to objects
// that old readers do not see (ISO 32000-1 §7.5.8.4).
func hybrid(classic []byte) []byte {
	b := bytes.NewBuffer(bytes.Clone(classic))
	first := "<</Type /Annot /Subtype /Text /Rect [10 10 20 20] /Contents (hidden from old readers)>>"
	pack := b.Len()
	fmt.Fprintf(b, "31 0 obj\n%s\nendobj\n", stream("/Type /ObjStm /N 1 /First 5", "30 0 "+first))

	at := b.Len()
	entries := string([]byte{2, 0, 0, 0, 31, 0, 1, 0, 0, byte(pack >> 8), byte(pack), 0})
	fmt.Fprintf(b, "32 0 obj\n%s\nendobj\n", stream("/Type /XRef /W [1 4 1] /Index [30 2] /Size 33", entries))
	table := b.Len()
	fmt.Fprintf(b, "xref\n0 0\ntrailer\n<</Root 1 0 R /Info 8 0 R /Size 33 /Prev %d /XRefStm %d>>\nstartxref\n%d\n%%%%EOF\n",
		number(classic, "startxref"), at, table)
	return b.Bytes()
}
