package check

import (
	"strings"
	"testing"

	"chancery/verifier/leaf"
)

func FuzzUses(f *testing.F) {
	f.Add(append([]byte{3}, make([]byte, 30)...), []byte("\x00\x03a b"), make([]byte, 32), make([]byte, 90))
	f.Fuzz(func(t *testing.T, list, callers, notes, record []byte) {
		l := &leaf.Leaf{Kind: leaf.Done, Op: leaf.OpSeal, Fields: []leaf.Field{
			{Tag: leaf.TagUses, Value: list}, {Tag: leaf.TagCallers, Value: callers}, {Tag: leaf.TagNotesRoot, Value: notes}}}
		if n, _, err := usesRoot(l); err == nil && (int(n)*13 > len(list) || int(n)*18 < len(list)) {
			t.Errorf("%d uses in %d bytes", n, len(list))
		}
		if _, err := (&useProof{Record: record, Count: int64(len(list)), Path: [][]byte{notes}}).verify(l); err == nil {
			t.Error("a use is proven by an entry without a root")
		}
	})
}

func FuzzNotes(f *testing.F) {
	f.Add([]byte("seed\x00a=b\x00"))
	f.Add([]byte("\x00-" + strings.Repeat("0", 64) + "\x00+" + strings.Repeat("1", 64) + "a=b"))
	f.Fuzz(func(t *testing.T, text []byte) {
		n := byte(len(text))
		if notesMatch(&leaf.Leaf{}, text) || notesMatch(&leaf.Leaf{}, append([]byte{1, n, 0, ^n, 0xff}, text...)) {
			t.Error("notes match an entry without a root")
		}
	})
}
