package pdf

import (
	"bytes"
	"fmt"
	"time"
)

// rangeWidth is the space for a /ByteRange with three numbers up to 10 TB.
const rangeWidth = len("[0 9999999999999 9999999999999 9999999999999]")

// contents appears between the /ByteRange and the gap.
const contents = "/Contents "

// value is the dictionary of a signature that is still to come (ISO 32000-1 §12.8.1).
type value struct {
	dict    dict
	reserve int // bytes of the signature
}

// append writes the dictionary; gap is where the signature will appear with its < and >.
func (v *value) append(b []byte) (_ []byte, gap span) {
	b = append(b, "<</ByteRange "...)
	b = append(b, bytes.Repeat([]byte(" "), rangeWidth)...)
	b = append(b, contents...)
	gap.from = int64(len(b))
	b = append(b, '<')
	b = append(b, bytes.Repeat([]byte("0"), 2*v.reserve)...)
	b = append(b, '>')
	gap.to = int64(len(b))
	return append(appendEntries(b, v.dict), ">>"...), gap
}

// fillRange writes the /ByteRange before a gap of a file with size bytes, of which b are the last.
func fillRange(b []byte, gap span, size int64) {
	at := gap.from - (size - int64(len(b))) - int64(len(contents)+rangeWidth)
	copy(b[at:], fmt.Sprintf("[0 %d %d %d]", gap.from, gap.to, size-gap.to))
}

// date writes a time as in §7.9.4.
func date(t time.Time) text { return text(t.UTC().Format("D:20060102150405Z")) }
