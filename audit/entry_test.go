package audit_test

import (
	"bytes"
	"encoding/hex"
	"math"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/logformat"
	"chancery/test/kit/expect"
)

// shown are the fields of an entry by name, as readers see them.
type shown map[string]any

func shownFields(fields []audit.Field) shown {
	all := shown{}
	for _, f := range fields {
		all[f.Tag.String()] = f.Show()
	}
	return all
}

func hashOf(first byte) string { return hex.EncodeToString([]byte{first}) + strings.Repeat("00", 31) }

func TestIntentRecordsEachField(t *testing.T) {
	for name, c := range map[string]struct {
		intent audit.Intent
		want   shown
	}{
		"certificate": {
			audit.Intent{
				Key: [32]byte{1}, Algorithm: []byte{2}, TBSHash: [32]byte{3}, Issuer: [32]byte{4}, Serial: []byte{5}, Shard: 6,
				Profile: [32]byte{7}, Evidence: [32]byte{8}, Requester: "alice", Grant: [32]byte{9}, Approval: []byte{10},
			},
			shown{
				"key": hashOf(1), "algorithm": "02", "tbs_hash": hashOf(3), "issuer": hashOf(4), "serial": "05", "shard": uint64(6),
				"profile": hashOf(7), "evidence": hashOf(8), "requester": "alice", "grant": hashOf(9), "approval": "0a",
			},
		},
		"delta CRL": {
			audit.Intent{CRL: &audit.CRLScope{
				Number: 1, ThisUpdate: time.Unix(2, 0), Covers: 3, Shard: 4, Base: &audit.CRLBase{Number: 5, Covers: 6},
			}},
			shown{
				"crl_number": uint64(1), "this_update": uint64(2), "covers": uint64(3), "shard": uint64(4),
				"base_number": uint64(5), "base_covers": uint64(6),
			},
		},
		"SSH certificate": {audit.Intent{SSHSerial: 42}, shown{"ssh_serial": "42"}},
		"batch":           {audit.Intent{Batch: 3}, shown{"batch": uint64(3)}},
		"key proof":       {audit.Intent{HSM: "0123"}, shown{"serial_number": "0123"}},
		"checked file":    {audit.Intent{Checked: audit.CheckedByServer}, shown{"checked": "server"}},
	} {
		c.intent.Op = audit.OpCMS
		c.intent.Purpose = audit.PurposeCode
		c.intent.TBSLength = 99
		c.intent.MaxAttempts = 2
		c.want["purpose"] = uint64(audit.PurposeCode)
		c.want["tbs_length"] = uint64(99)
		c.want["max_attempts"] = uint64(2)
		c.want["node"] = "this"
		c.want["build"] = "1.2.3"

		opened := must(newMemoryStorage(1).runNode(t, audit.Options{Build: "1.2.3"}).Begin(t.Context(), c.intent))
		expect.Equal(t, name, shownFields(opened.Leaf.Fields), c.want)
	}
}

func TestClosingEntriesRecordEachField(t *testing.T) {
	n := newMemoryStorage(1).runNode(t, audit.Options{})
	opened := audit.Opened{Index: 1, Hash: [32]byte{1}, Leaf: audit.Leaf{Op: audit.OpCMS}}
	attempts := []audit.Attempt{{HSM: "a", Count: 2}}
	const encodedAttempts = "000161" + "000400000002"

	outcome := audit.Done{Signature: [32]byte{2}, Artefact: [32]byte{3}, Attempts: attempts, Results: []byte{4}, Withheld: []byte{5}}
	done := must(n.Done(t.Context(), opened, outcome))
	expect.Equal(t, "a done entry", shownFields(done.Leaf.Fields), shown{
		"intent_hash": hashOf(1), "signature": hashOf(2), "artefact": hashOf(3), "attempts": encodedAttempts,
		"results": "04", "withheld": "05",
	})

	failed := must(n.Failed(t.Context(), opened, "no HSM", attempts))
	expect.Equal(t, "a failed entry", shownFields(failed.Leaf.Fields),
		shown{"intent_hash": hashOf(1), "attempts": encodedAttempts, "reason": "no HSM"})

	expect.Equal(t, "the attempts", audit.ParseAttempts(unhex(t, encodedAttempts)), attempts)
	expect.Equal(t, "truncated attempts", audit.ParseAttempts(unhex(t, encodedAttempts+"00")), nil)
}

func TestEventsRecordEachField(t *testing.T) {
	n := newMemoryStorage(1).runNode(t, audit.Options{})
	expect.ErrorIs(t, "Session", n.Session(t.Context(), audit.Session{Requester: "alice", Out: true}), nil)
	expect.Equal(t, "a sign-out", shownFields(must(n.Leaf(t.Context(), 1)).Fields),
		shown{"requester": "alice", "outcome": "signed out", "node": "this"})

	adopted := audit.AdoptRows{Counts: []string{"users 2"}, Digest: [32]byte{1}}.Entry("this", "upgrade")
	expect.Equal(t, "an adoption of rows", shownFields(adopted.Fields), shown{
		"state": "rows-adopted", "requester": "node:this", "findings": []string{"users 2"}, "subject": hashOf(1), "reason": "upgrade",
	})

	g := audit.Genesis{
		Random: [32]byte{1}, Dev: true, Domain: "ca.example", Previous: "a note", CheckpointKeys: [][]byte{{2}},
		UserList: [32]byte{3}, Acts: []string{"an act"},
	}
	expect.Equal(t, "a genesis", shownFields(must(g.Leaf(storageTime)).Fields), shown{
		"random": hashOf(1), "mode": uint64(audit.ModeDev), "domain": "ca.example", "previous": "a note", "checkpoint_keys": "000102",
		"roster": hashOf(3), "acts": []string{"an act"},
	})
}

func TestEntryThatCannotBeEncodedIsNotWritten(t *testing.T) {
	s := newMemoryStorage(1)
	s.rewrite()
	n := s.runNode(t, audit.Options{})

	huge := audit.Genesis{Previous: strings.Repeat("x", audit.MaxLeaf)}
	expect.Error(t, "a huge genesis", n.Genesis(t.Context(), huge), "at most 65535 allowed")
	expect.ErrorIs(t, "a genesis", n.Genesis(t.Context(), audit.Genesis{Domain: "ca.example"}), nil)

	twice := audit.Fields{{Tag: audit.TagNode, Value: []byte("a")}, {Tag: audit.TagNode, Value: []byte("b")}}
	expect.Error(t, "a repeated field", errorOf(n.Append(t.Context(), audit.Event(audit.OpCounts, twice))), "tags must increase")
	expect.Equal(t, "the size of the audit log", n.Head().Size, 1)
}

func TestLimitsOfALeaf(t *testing.T) {
	event := func(fields ...audit.Field) audit.Leaf {
		return audit.Leaf{Kind: audit.KindEvent, Op: audit.OpCounts, Time: storageTime, Closes: audit.NoIndex, Fields: fields}
	}
	roundTrip := func(l audit.Leaf) error {
		encoded, err := l.Encode()
		if err != nil {
			return err
		}
		return errorOf(audit.DecodeKnown(encoded))
	}

	room := audit.MaxLeaf - len(must(event().Encode())) - 6
	expect.Boundary(t, "the size", room, room+1, func(size int) error {
		return roundTrip(event(audit.Field{Tag: audit.TagCounts, Value: make([]byte, size)}))
	})
	expect.Boundary(t, "an unknown tag", 0x8000, 0x7fff, func(tag audit.Tag) error {
		return roundTrip(event(audit.Field{Tag: tag, Value: make([]byte, 32)}))
	})
	expect.Boundary(t, "the purpose", byte(logformat.LastPurpose), byte(logformat.LastPurpose)+1, func(purpose byte) error {
		return roundTrip(event(audit.Field{Tag: audit.TagPurpose, Value: []byte{purpose}}))
	})
	expect.Boundary(t, "the length of a serial number", 20, 21, func(length int) error {
		return roundTrip(event(audit.Field{Tag: audit.TagSerial, Value: bytes.Repeat([]byte{1}, length)}))
	})

	latest := event()
	latest.Time = time.UnixMicro(math.MaxInt64)
	expect.ErrorIs(t, "the latest time", roundTrip(latest), nil)
	expect.ErrorIs(t, "an empty optional field", roundTrip(event(audit.Field{Tag: 0xffff})), nil)
	expect.Error(t, "DecodeKnown of a text", errorOf(audit.DecodeKnown([]byte("x"))), "not a CHL1 leaf")
}

func TestFieldsAreShownByTheirShape(t *testing.T) {
	votes := audit.Field{Tag: audit.TagVotes, Value: unhex(t, "0000000000000003"+"0000000000000004")}
	expect.Equal(t, "votes", votes.Show(), any([]uint64{3, 4}))
	expect.Equal(t, "the first unknown kind", (audit.KindEvent + 1).String(), "kind(6)")
	expect.Equal(t, "an empty last field of a proposal", audit.ProposalField([]byte{0, 1, 0, 0, 0, 0}, 1), []byte{})
}
