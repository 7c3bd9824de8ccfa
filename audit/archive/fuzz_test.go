package archive

import (
	"bytes"
	"path/filepath"
	"testing"

	"chancery/audit"
)

// What a file decodes to encodes to the same bytes.
func FuzzFiles(f *testing.F) {
	f.Add(encodeIndexed([]Indexed{{7, []byte("value")}}))
	f.Add(encodeBundle(make([][]byte, audit.TileWidth)))
	f.Add([]byte("origin\n1\nroot\n\nsignature\n--\n"))
	f.Add([]byte(`{"version":1,"from":0,"to":256,"folder":"0123456789abcdef/000000000000-0123456789abcdef"}`))

	f.Fuzz(func(t *testing.T, b []byte) {
		if values, err := decodeIndexed(b); err == nil && !bytes.Equal(encodeIndexed(values), b) {
			t.Errorf("records %v", values)
		}
		if leaves, err := decodeBundle(b); err == nil && !bytes.Equal(encodeBundle(leaves), b) {
			t.Errorf("entries %x", leaves)
		}
		if r, err := ParseRecord(b); err == nil && (r.To <= r.From || r.To-r.From > Block || !filepath.IsLocal(r.Folder)) {
			t.Errorf("record %+v", r)
		}

		_, _ = decodeNotes(b)
		_, _ = decodePersonal(b)
		_ = intentsIn(b, 1)
	})
}
