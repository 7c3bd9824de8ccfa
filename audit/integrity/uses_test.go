package integrity

import (
	"encoding/binary"
	"fmt"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// commit stores an opening for the next entry, and returns its commitment.
func (l *testLog) commit(tag audit.Tag, value string) [32]byte {
	opening := audit.Opening{Tag: tag, Value: []byte(value)}
	l.openings = append(l.openings, audit.StoredOpenings{Index: l.head.Size, Openings: []audit.Opening{opening}})
	return opening.Commitment(l.id, audit.OpID{})
}

func attemptsOf(count uint32) []byte {
	return audit.EncodeAttempts([]audit.Attempt{{HSM: "a", Count: count}})
}

// decrypt writes a batch of two uses. Unless it is empty, notes replaces their notes.
func (l *testLog) decrypt(notes string) {
	use := audit.Use{Action: "decrypt", Requester: "app", Subject: otherHash[:], Note: "context=1"}
	uses := audit.Uses{List: []audit.Use{use, use}}
	fields, private := uses.Encode()
	if notes == "" {
		notes = private.Value
	}

	index := l.intent("batch", audit.OpDecrypt, tagsOf(fields).with(tags{
		audit.TagTBSHash: uses.Root(), audit.TagMaxAttempts: uint8(1), audit.TagNotes: l.commit(audit.TagNotes, notes),
	}))
	l.done("done", audit.OpDecrypt, index, tags{audit.TagArtefact: uses.Root(), audit.TagAttempts: attemptsOf(2)})
}

func decryptedBatch(l *testLog) {
	l.begin()
	l.decrypt("")
}

func TestMiscountedUsesAreReported(t *testing.T) {
	checkTampering(t, byCommand, decryptedBatch, map[string]tampering{
		"no list":        field("batch", audit.TagUses, nil, "does not list 1 to 256 uses"),
		"other caller":   field("batch", audit.TagCallers, listOf("decrypt other"), "do not hash to its root"),
		"other notes":    then("its notes are not those of its uses", func(l *testLog) { l.decrypt("other") }),
		"not indexed":    then("missing from the index of uses", func(l *testLog) { l.unindexed = 1 }),
		"other root":     field("done", audit.TagArtefact, otherHash, "does not repeat the root"),
		"plaintext hash": field("done", audit.TagResults, otherHash, "it records 1 results"),
		"unknown use":    field("done", audit.TagWithheld, []byte{2}, "withholds use 2 of 2"),
		"both withheld":  field("done", audit.TagWithheld, []byte{0, 1}, ""),
		"withheld twice": field("done", audit.TagWithheld, []byte{1, 1}, "withholds use 1 of 2"),
		"more attempts":  field("done", audit.TagAttempts, attemptsOf(3), "it records 3 attempts"),
	})
}

func TestMiscountedBatchesAreReported(t *testing.T) {
	scenario := func(l *testLog) {
		l.begin()
		index := l.intent("batch", audit.OpOCSP, tags{audit.TagBatch: 2, audit.TagMaxAttempts: uint8(2)})
		l.done("done", audit.OpOCSP, index, tags{audit.TagAttempts: attemptsOf(4)})
	}

	checkTampering(t, byBoth, scenario, map[string]tampering{
		"empty":          field("batch", audit.TagBatch, 0, "an intent for a batch of 0"),
		"too large":      field("batch", audit.TagBatch, 4097, "an intent for a batch of 4097"),
		"certificates":   then("only OCSP responses", func(l *testLog) { l.intent("", audit.OpCertificate, tags{audit.TagBatch: 2}) }),
		"smallest":       then("", func(l *testLog) { l.intent("", audit.OpOCSP, tags{audit.TagBatch: 1}) }),
		"largest":        then("", func(l *testLog) { l.intent("", audit.OpOCSP, tags{audit.TagBatch: 4096}) }),
		"fewer attempts": field("done", audit.TagAttempts, attemptsOf(1), "it records 1 attempts"),
		"more attempts":  field("done", audit.TagAttempts, attemptsOf(5), "it records 5 attempts"),
	})
}

func TestChangedPersonalDataIsReported(t *testing.T) {
	checkTampering(t, byCommand, decryptedBatch, map[string]tampering{
		"changed": then("does not match the commitment", func(l *testLog) { l.openings[0].Openings[0].Salt = otherHash }),
		"deleted": then("no entry says that it was erased", func(l *testLog) { l.openings = nil }),
		"added":   then("which does not exist", func(l *testLog) { l.commit(audit.TagAddress, "192.0.2.1") }),
	})
}

func notesOf(index uint64) []byte {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(nil, index), uint16(audit.TagNotes))
}

func erasedNotes(l *testLog) {
	decryptedBatch(l)
	notes := l.openings[0].Openings[0].Value
	l.openings = nil

	index := l.event("erasure", audit.OpErase, tags{
		audit.TagErased:    notesOf(1),
		audit.TagCount:     1,
		audit.TagNotesOf:   1,
		audit.TagNotesRoot: must(audit.ReadNotes(notes)).Root(),
		audit.TagNotes:     l.commit(audit.TagNotes, string(notes)),
	})
	l.keptNotes = map[uint64]uint64{1: index}
}

func TestFalseErasuresAreReported(t *testing.T) {
	checkTampering(t, byCommand, erasedNotes, map[string]tampering{
		"other count":  field("erasure", audit.TagCount, 2, "is not one of 2"),
		"other entry":  field("erasure", audit.TagErased, notesOf(2), "still stored or never existed"),
		"other notes":  field("erasure", audit.TagNotesRoot, otherHash, "its notes are not those of its uses"),
		"hidden notes": then("cannot be found from entry 1", func(l *testLog) { l.keptNotes = nil }),
	})
}

func TestNoOpeningsAreDemandedOfSegmentsWithoutAKey(t *testing.T) {
	o := openings{keyless: []Unread{{256, 512}, {512, 768}, {1024, 1280}}}
	for index, want := range map[uint64]bool{255: false, 256: true, 512: true, 767: true, 768: false, 1024: true, 1280: false} {
		expect.Equal(t, fmt.Sprint("lacksKey of entry ", index), o.lacksKey(index), want)
	}
}
