package audit_test

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
)

func someUses(n int) (audit.Uses, audit.Leaf, audit.Private) {
	u := audit.Uses{Key: [32]byte{7}}
	for i := range n {
		u.List = append(u.List,
			audit.Use{
				Action: "open", Requester: fmt.Sprint("machine:app ", i/2%3),
				Subject: append(bytes.Repeat([]byte{byte(i / 5)}, 15), byte(i)),
			})
		if i%4 > 0 {
			u.List[i].Note = audit.AddressNote("192.0.2.1").With("a=b:c", fmt.Sprint("\n\n", i)).With("aws:user", "jane")
		}
	}

	f, notes := u.Encode()
	f.Hash(audit.TagKey, u.Key)
	return u, audit.Leaf{Op: audit.OpSeal, Fields: f.Sorted()}, notes
}

func TestUses(t *testing.T) {
	for _, n := range []int{1, 2, 7, audit.MaxUses} {
		want, leaf, notes := someUses(n)
		got, err := leaf.Uses()
		if err != nil || !got.OpenNotes([]byte(notes.Value)) || !reflect.DeepEqual(got, want) || leaf.Messages() != uint64(n) {
			t.Fatalf("%d uses are not read as written: %v", n, err)
		}

		for i := 0; i < n; i += 1 + n/10 {
			p := got.Prove(i)
			var path tlog.RecordProof
			for _, h := range p.Path {
				path = append(path, tlog.Hash(h))
			}
			if err := tlog.CheckRecord(path, int64(n), want.Root(), int64(i), audit.BatchRoot([][]byte{p.Record})); err != nil {
				t.Errorf("use %d of %d: %v", i, n, err)
			}
		}

		if opening := (audit.Opening{Tag: notes.Tag, Value: []byte(notes.Value)}); n > 1 &&
			!(opening.Is("jane") && opening.Is("192.0.2.1")) {
			t.Error("the values of notes cannot be found for erasure")
		}
	}
}

// The record of a use can never change.
func TestUseRecord(t *testing.T) {
	u := audit.Uses{
		Key: [32]byte{1}, List: []audit.Use{{}, {Action: "seal", Requester: "x", Subject: []byte("subject")}}, NotesRoot: [32]byte{2},
	}
	zeros := strings.Repeat("\x00", 31)
	if got, want := string(u.Record(1)), "\x01"+zeros+"\x01\x02"+zeros+"subjectseal x"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func FuzzUses(f *testing.F) {
	_, l, notes := someUses(3)
	f.Add(l.Fields[1].Value, l.Fields[2].Value, l.Fields[3].Value, []byte(notes.Value))

	f.Fuzz(func(t *testing.T, list, callers, hashes, opening []byte) {
		l := audit.Leaf{Op: audit.OpSeal, Fields: []audit.Field{
			{Tag: audit.TagUses, Value: list}, {Tag: audit.TagCallers, Value: callers}, {Tag: audit.TagNotesRoot, Value: hashes}}}
		if u, err := l.Uses(); err == nil {
			if u.OpenNotes(opening); uint64(u.Prove(0).Count) != l.Messages() {
				t.Errorf("%d uses, %d messages", len(u.List), l.Messages())
			}
		}
	})
}

func FuzzReadNotes(f *testing.F) {
	f.Add("seed\x00a=b\x00")
	f.Add("\x00-" + strings.Repeat("0", 64) + "\x00+" + strings.Repeat("1", 64) + "a=b")
	f.Fuzz(func(t *testing.T, text string) {
		n := byte(len(text))
		notes, err := audit.ReadNotes(append([]byte{1, n, 0, ^n, 0xff}, text...))
		if err == nil && len(notes) != strings.Count(text[:n], "\x00") {
			t.Errorf("%d notes in %q", len(notes), text)
		}
	})
}

// What a use adds to its batch decides whether a busy key fills the disk.
func TestUseSize(t *testing.T) {
	var u audit.Uses
	for i := range audit.MaxUses {
		sum := audit.Digest("test", []byte{byte(i)})
		u.List = append(u.List, audit.Use{Action: "seal", Requester: "machine:app", Subject: append([]byte("time"), sum[:12]...),
			Note: audit.AddressNote("192.0.2.1").With("context.order", fmt.Sprint(100000+i))})
	}

	fields, notes := u.Encode()
	size := len(notes.Value)
	for _, f := range fields {
		size += len(f.Value)
	}
	if rows := len(u.IndexNumbers()); size > 18*len(u.List) || rows != 1 {
		t.Errorf("%d uses take %d bytes and %d rows", len(u.List), size, rows)
	}
}
