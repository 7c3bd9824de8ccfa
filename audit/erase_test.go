package audit_test

import (
	"bytes"
	"compress/flate"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// beginBatch writes an intent with a use from each address.
func (n memoryNode) beginBatch(addresses ...string) audit.Opened {
	var uses audit.Uses
	for _, address := range addresses {
		uses.List = append(uses.List, audit.Use{Action: "decrypt", Subject: make([]byte, 32), Note: audit.AddressNote(address)})
	}

	fields, notes := uses.Encode()
	return must(n.Begin(n.t.Context(), audit.Intent{Op: audit.OpDecrypt, Uses: fields, Private: []audit.Private{notes}}))
}

func (n memoryNode) signIn(address string) {
	n.t.Helper()
	expect.ErrorIs(n.t, "Session", n.Session(n.t.Context(), audit.Session{Requester: "alice", Client: address}), nil)
}

func (n memoryNode) erase(address string) (int, error) {
	return n.Erase(n.t.Context(), audit.OpeningsOf(address), "asked", "alice", "")
}

func TestErasingANoteKeepsTheOthersOfItsBatch(t *testing.T) {
	s := newMemoryStorage(1)
	n := s.runNode(t, audit.Options{})
	intent := n.beginBatch("192.0.2.1", "192.0.2.2", "192.0.2.3")
	uses := must(intent.Leaf.Uses())
	retainUntil := s.openings[intent.Index].RetainUntil

	s.failOnce("Leaves", errStorage)
	expect.ErrorIs(t, "an erasure without the entry", errorOf(n.erase("192.0.2.1")), errStorage)
	expect.Equal(t, "the first erasure", must(n.erase("192.0.2.1")), 1)
	expect.Equal(t, "the second erasure", must(n.erase("192.0.2.2")), 1)
	expect.Equal(t, "the size of the audit log", n.Head().Size, 4)

	fields := shownFields(must(n.Leaf(t.Context(), 3)).Fields)
	delete(fields, "notes") // salted
	expect.Equal(t, "the last erasure", fields, shown{
		"requester": "alice", "reason": "asked", "count": uint64(1), "erased": []string{"2 notes"},
		"notes_of": intent.Index, "notes_root": fmt.Sprintf("%x", uses.NotesRoot),
	})

	expect.Equal(t, "whether the notes match the intent", uses.OpenNotes(s.openings[3].Openings[0].Value), true)
	expect.Equal(t, "the notes", []audit.Note{uses.List[0].Note, uses.List[1].Note, uses.List[2].Note},
		[]audit.Note{"", "", "address=192.0.2.3"})
	expect.Equal(t, "the retention", s.openings[3].RetainUntil, retainUntil)
}

func TestErasureWritesAtMost32BatchesAtOnce(t *testing.T) {
	s := newMemoryStorage(1)
	n := s.runNode(t, audit.Options{})
	for range 33 {
		n.beginBatch("192.0.2.1", "192.0.2.2")
	}

	var sizes []uint64
	s.on("Openings", func() error {
		sizes = append(sizes, n.Head().Size-34)
		return nil
	})

	expect.Equal(t, "the erased notes", must(n.erase("192.0.2.1")), 33)
	expect.Equal(t, "the erasures before each page", sizes, []uint64{0, 32, 33})
}

func TestErasureGivesUpAfterAThousandConflicts(t *testing.T) {
	expect.Boundary(t, "conflicts", 1000, 1001, func(conflicts int) error {
		s := newMemoryStorage(1)
		n := s.runNode(t, audit.Options{})
		n.signIn("192.0.2.1")

		s.on("Apply", func() error {
			if conflicts--; conflicts >= 0 {
				return audit.ErrConflict
			}
			return nil
		})
		return errorOf(n.erase("192.0.2.1"))
	})
}

func TestRetentionLogsEachDaysResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(1)
		n := s.runNode(t, audit.Options{Retain: time.Hour})
		n.signIn("192.0.2.1")
		s.fail("Scrub", errStorage)

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var day int
		s.on("Openings", func() error {
			switch day++; day {
			case 2:
				return errStorage
			case 5: // the third day reads twice
				stop()
			}
			return ctx.Err()
		})

		expect.ErrorIs(t, "RunRetention", n.RunRetention(ctx), nil)
		expect.Equal(t, "the openings", len(s.openings), 0)
		expect.Equal(t, "the failures", n.log.count("could not be erased"), 1)
		expect.Equal(t, "the erasures", n.log.count("are erased"), 1)
		expect.Equal(t, "the warnings", n.log.count("may stay in the database's log files"), 1)
	})
}

func TestRefusalsSurviveAFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(1)
		n := s.runNode(t, audit.Options{})
		ctx, stop := context.WithCancel(t.Context())
		ended := inBackground(func() error { return n.RunRefusals(ctx) })
		began := time.Now()

		s.failOnce("commit", errStorage)
		n.Refused(audit.Refusal{Kind: "acme", Detail: "order", Client: "192.0.2.1"})
		n.Refused(audit.Refusal{Kind: "acme", Client: "192.0.2.2"})
		time.Sleep(3 * time.Minute)

		fields := shownFields(must(n.Leaf(t.Context(), 1)).Fields)
		delete(fields, "address") // salted
		expect.Equal(t, "the entry", fields,
			shown{"refusal": "acme", "count": uint64(2), "since": uint64(began.Unix()), "reason": "order", "node": "this"})
		expect.Equal(t, "the addresses", s.openings[1].Openings[0].Lines(), []string{"192.0.2.1", "192.0.2.2"})
		expect.Equal(t, "the warnings", n.log.count("could not be written to the audit log yet"), 1)

		s.fail("commit", errStorage)
		n.Refused(audit.Refusal{Kind: "acme"})
		stop()
		expect.ErrorIs(t, "RunRefusals", <-ended, nil)
		expect.Equal(t, "the last warnings", n.log.count("the last refusals were not written"), 1)
	})
}

func deflated(text string) []byte {
	var b bytes.Buffer
	w := must(flate.NewWriter(&b, flate.BestSpeed))
	must(0, errors.Join(errorOf(w.Write([]byte(text))), w.Close()))
	return b.Bytes()
}

func TestReadNotesRefusesMalformedOpenings(t *testing.T) {
	read := func(text string) error { return errorOf(audit.ReadNotes(deflated(text))) }

	expect.Boundary(t, "the length", 2*audit.MaxNotes, 2*audit.MaxNotes+1, func(n int) error {
		return read("s\x00" + strings.Repeat("x", n-2))
	})
	expect.Boundary(t, "the number", audit.MaxUses, audit.MaxUses+1, func(n int) error { return read("s" + strings.Repeat("\x00", n)) })
	expect.Boundary(t, "a digit of the hash", "0", "z", func(digit string) error { return read("\x00-" + strings.Repeat(digit, 64)) })

	whole := deflated("s\x00address=192.0.2.1")
	expect.Error(t, "a truncated opening", errorOf(audit.ReadNotes(whole[:len(whole)-1])), "cannot be read")
}

func TestValueWithoutANameIsFound(t *testing.T) {
	opening := audit.Opening{Tag: audit.TagAsked, Value: []byte("=jane")}
	expect.Equal(t, "Is", opening.Is("jane"), true)
}

func TestMalformedUsesAreRefused(t *testing.T) {
	_, leaf, _ := someUses(1)
	changed := func(tag audit.Tag, change func([]byte) []byte) audit.Leaf {
		l := audit.Leaf{Op: leaf.Op}
		for _, f := range leaf.Fields {
			if f.Tag == tag {
				f.Value = change(bytes.Clone(f.Value))
			}
			l.Fields = append(l.Fields, f)
		}
		return l
	}
	n := newMemoryStorage(1).openNode(t, audit.Options{})

	noUses := changed(audit.TagUses, func([]byte) []byte { return nil })
	expect.Error(t, "no use", errorOf(n.Uses(t.Context(), 1, noUses)), "does not list 1 to 256 uses")

	secondCaller := changed(audit.TagUses, func(list []byte) []byte {
		list[1] = 1
		return list
	})
	expect.Error(t, "a caller beyond the list", errorOf(secondCaller.Uses()), "not listed")
}

func TestLargeBatchIndexesNewCiphertextsBySecond(t *testing.T) {
	for size, numbers := range map[int]int{7: 7, 8: 2} {
		var uses audit.Uses
		for i := range size {
			uses.List = append(uses.List, audit.Use{Action: "seal", Subject: []byte{0, 0, 0, byte(i % 2), 0, 0, byte(i), 0}})
		}
		expect.Equal(t, fmt.Sprintf("the numbers of %d uses", size), len(uses.IndexNumbers()), numbers)
	}
}

func TestErasureFailsIfItsValuesCannotBeRecalled(t *testing.T) {
	s := newMemoryStorage(1)
	n := s.runNode(t, audit.Options{Recall: func(context.Context, uint64) error { return errStorage }})
	n.signIn("192.0.2.1")

	erased, err := n.erase("192.0.2.1")
	expect.Error(t, "Erase", err, "fetching personal values from the archive: "+errStorage.Error())
	expect.Equal(t, "the erased and the stored values", []int{erased, len(s.openings)}, []int{0, 1})
}

func TestEachEntryCommitsToItsValueWithAnIDAndASaltOfItsOwn(t *testing.T) {
	s := newMemoryStorage(1)
	n := s.runNode(t, audit.Options{})
	ids := map[audit.OpID]bool{}
	salts := map[[32]byte]bool{}

	for index := uint64(1); index <= 2; index++ {
		n.signIn("192.0.2.1")
		entry := must(n.Leaf(t.Context(), index))
		opening := s.openings[index].Openings[0]

		expect.Equal(t, "whether the stored value opens the commitment", opening.Opens(entry), true)
		ids[entry.ID] = true
		salts[opening.Salt] = true
	}

	expect.Equal(t, "the different IDs and salts", []int{len(ids), len(salts)}, []int{2, 2})
}

func TestOpeningsAreDecodedOnlyWhole(t *testing.T) {
	for _, last := range []string{"", "192.0.2.1"} {
		openings := []audit.Opening{
			{Tag: audit.TagAsked, Salt: [32]byte{1}, Value: []byte("a")},
			{Tag: audit.TagAddress, Value: []byte(last)},
		}
		encoded := audit.EncodeOpenings(openings)

		decoded, err := audit.DecodeOpenings(encoded)
		expect.ErrorIs(t, "DecodeOpenings", err, nil)
		expect.Equal(t, "the openings", decoded, openings)
		expect.Error(t, "without the last byte", errorOf(audit.DecodeOpenings(encoded[:len(encoded)-1])), "openings are truncated")
	}
}
