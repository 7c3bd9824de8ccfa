package integrity

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// checkpointedLog has a closed intent at index 1, a checkpoint of 3 entries, and an open intent at index 3.
func checkpointedLog(l *testLog) {
	l.begin()
	l.done("done", audit.OpCMS, l.intent("", audit.OpCMS, nil), nil)
	l.checkpoint(l.head)
	l.intent("", audit.OpCMS, nil)
}

func TestChangedEntriesAreReported(t *testing.T) {
	checkTampering(t, byBoth, checkpointedLog, map[string]tampering{
		"empty":           then("(table ledger_head)", func(l *testLog) { l.database = database{} }),
		"beyond the head": then("exist beyond the head", func(l *testLog) { l.beyondHead = 1 }),
		"other head":      then("do not hash to the head", func(l *testLog) { l.head.Range[0][0] ^= 1 }),
		"no genesis":      then("it is not a genesis", func(l *testLog) { l.leaves[0].Bytes = l.leaves[1].Bytes }),
		"deleted":         then("entry 2: it is missing", func(l *testLog) { l.deleted[2] = true }),
		"last deleted":    then("entry 3: it is missing", func(l *testLog) { l.deleted[3] = true }),
		"malformed":       then("invalid leaf", func(l *testLog) { l.leaves[3].Bytes = nil }),
		"second genesis":  then("another audit log or index", func(l *testLog) { l.leaves[3].Bytes = l.leaves[0].Bytes }),
		"row's kind":      then("its row is of kind event", func(l *testLog) { l.leaves[2].Kind = audit.KindEvent }),
		"row's intent":    then("and closes 0", func(l *testLog) { l.leaves[2].Closes = 0 }),
		"closed twice":    then("not an open intent", func(l *testLog) { l.done("", audit.OpCMS, 1, nil) }),
		"other operation": then("names another intent", func(l *testLog) { l.done("", audit.OpXML, 3, nil) }),
		"other intent":    field("done", audit.TagIntentHash, otherHash, "names another intent"),
		"listed as open":  then("listed as an open intent", func(l *testLog) { l.openIntents[1] = "node" }),
		"not listed":      then("are not listed as open", func(l *testLog) { clear(l.openIntents) }),
		"other node":      then(`listed for node "other"`, func(l *testLog) { l.openIntents[3] = "other" }),
		"other operation ID": then("names another intent", func(l *testLog) {
			done := l.leaf("", audit.KindDone, audit.OpCMS, tags{audit.TagIntentHash: [32]byte(audit.LeafHash(l.leaves[3].Bytes))})
			done.Closes = 3
			done.ID[0]++
			l.append(done)
		}),
		"other log": then("another audit log or index", func(l *testLog) {
			l.id = otherHash
			l.fillTo(5)
		}),
		"tile": then("do not hash to tile 0/0", func(l *testLog) {
			l.fillTo(audit.TileWidth)
			l.tiles[[2]uint64{0, 0}][0] ^= 1
		}),
	})
}

func TestInvalidCheckpointsAreReported(t *testing.T) {
	const different = "contains a different checkpoint"
	checkTampering(t, byBoth, checkpointedLog, map[string]tampering{
		"forged":     then("not signed by the audit log's key", func(l *testLog) { l.checkpoints[0] = l.signedBy(otherKey, l.head) }),
		"other tree": then("do not hash to the checkpoint", func(l *testLog) { l.checkpoint(audit.Head{Size: 4}) }),
		"empty tree": then("do not hash to the checkpoint", func(l *testLog) {
			l.checkpoint(audit.Head{})
			l.checkpoint(audit.Head{Size: 4})
		}),
		"rows out of order": then("do not hash to the checkpoint", func(l *testLog) { l.checkpoint(audit.Head{Size: 2}) }),
		"larger tree":       then("entries were cut off", func(l *testLog) { l.checkpoint(audit.Head{Size: 5}) }),
		"row's size":        then(different, func(l *testLog) { l.checkpoints[0].size++ }),
		"row's body":        then(different, func(l *testLog) { l.checkpoints[0].body = "x" }),
		"row's note":        then(different, func(l *testLog) { l.checkpoints[0].note = l.signedBy(testKey, l.head).note }),
		"other origin": then(different, func(l *testLog) {
			l.checkpoints = append(l.checkpoints, checkpointRow{size: l.head.Size, body: string(l.head.Body("other"))})
		}),
		"new key with another hash": then("its public key is invalid", func(l *testLog) {
			l.request("generate-key late checkpoint", nil)
			l.event("", audit.OpKeyGenerate, tags{
				audit.TagGrant:   l.grant(l.approve("bob"), l.approve("carol")),
				audit.TagKeyName: "late",
				audit.TagPurpose: audit.PurposeCheckpoint,
				audit.TagSPKI:    otherSPKI,
				audit.TagKey:     otherHash,
			})
		}),
	})
}

func TestSweeperRefusesAForgedLateCheckpoint(t *testing.T) {
	for reason, key := range map[string]ed25519.PrivateKey{"": testKey, "not signed by the audit log's key": otherKey} {
		l := newLog(t)
		l.begin()
		l.checkpoint(l.head)
		l.checkpoints[0].note = ""
		s := l.sweeper()
		s.advanceFront(t.Context())

		l.checkpoints[0] = l.signedBy(key, l.head)
		s.advanceFront(t.Context())
		expect.Outcome(t, "the sweeper", s.ledger.Broken(), reason)
	}
}

func TestJournalAndAnchorContradictTheDatabase(t *testing.T) {
	journals := func(index int) string {
		return fmt.Sprintf("%d %d %x - -\n%d - - - -\n", index, index, otherHash, index+1)
	}

	checkTampering(t, byCommand, checkpointedLog, map[string]tampering{
		"same journal": then("", func(l *testLog) {
			l.journal = fmt.Sprintf("3 3 %x - -\n4 - - - -\n", [32]byte(audit.LeafHash(l.leaves[3].Bytes)))
		}),
		"abandoned":      then("", func(l *testLog) { l.journal = journals(3) + "3 recovering - - -\n" }),
		"longer journal": then("the intent journal knows 5 entries", func(l *testLog) { l.journal = journals(4) }),
		"other entry":    then("not what the intent journal kept", func(l *testLog) { l.journal = journals(3) }),
		"longer anchor":  then("cut off", func(l *testLog) { l.anchor = l.signedBy(testKey, audit.Head{Size: 5}).note + "\n" }),
		"other anchor":   then("do not hash", func(l *testLog) { l.anchor = l.signedBy(testKey, audit.Head{Size: 4}).note + "\n" }),
		"entry that pretends to be from a newer version": then("not what the intent journal kept", func(l *testLog) {
			l.event("", 9999, nil)
			l.journal = journals(4)
		}),
	})
}

func TestAbandonedIntentIsReported(t *testing.T) {
	checkTampering(t, byCommand, checkpointedLog, map[string]tampering{
		"open for a minute": then("", func(l *testLog) {
			l.now = today.Add(time.Minute)
			l.fillTo(5)
		}),
		"open for over a minute": then("the intent was never closed", func(l *testLog) {
			l.now = today.Add(61 * time.Second)
			l.fillTo(5)
		}),
	})
}

func TestSweeperRefusesALateCheckpointOfAnotherTree(t *testing.T) {
	for _, keepsBody := range []bool{false, true} {
		l := newLog(t)
		l.begin()
		l.checkpoint(l.head)
		l.checkpoints[0].note = ""
		l.fillTo(3)
		s := l.sweeper()
		s.advanceFront(t.Context())
		expect.Outcome(t, "before the signature", s.ledger.Broken(), "")

		other := l.signedBy(testKey, audit.Head{Size: 1})
		if keepsBody {
			other.body = l.checkpoints[0].body
		}
		l.checkpoints[0] = other
		s.advanceFront(t.Context())
		expect.Error(t, fmt.Sprint("with the earlier body: ", keepsBody), s.ledger.Broken(), "contains a different checkpoint")
	}
}

func TestSweeperReportsALogThatShrinks(t *testing.T) {
	l := newLog(t)
	l.begin()
	earlier := l.head
	l.fillTo(3)
	s := l.sweeper()
	s.advanceFront(t.Context())
	expect.Outcome(t, "before the rollback", s.ledger.Broken(), "")

	l.head = earlier
	s.advanceFront(t.Context())
	expect.Error(t, "after the rollback", s.ledger.Broken(), "ends at 1 but had 3 entries")
}

func TestReportCountsTheEntries(t *testing.T) {
	l := newLog(t)
	l.begin()
	file := tags{audit.TagEvidence: otherHash}
	l.done("", audit.OpCMS, l.intent("", audit.OpCMS, file), nil)
	l.close("", audit.KindFailed, audit.OpCMS, l.intent("", audit.OpCMS, file), nil)

	l.now = l.now.Add(-audit.MaxBackward)
	l.close("", audit.KindOrphan, audit.OpCMS, l.intent("", audit.OpCMS, file), nil)
	l.now = l.now.Add(-audit.MaxBackward - time.Second)
	l.intent("", audit.OpCMS, file)
	l.checkpoint(l.head)

	report, err := Ledger(t.Context(), l.source(), nil, strings.NewReader(l.checkpoints[0].note+"\n"))
	expect.Outcome(t, "Ledger", err, "")
	expect.Equal(t, "the report", report, Report{
		Origin: audit.Origin("ca.example", l.id), Ledger: fmt.Sprintf("%x", l.id[:]), Root: fmt.Sprintf("%x", [32]byte(l.head.Root())),
		Size: 8, Intents: 4, Done: 1, Failed: 1, Orphans: 1, Open: 1, Backward: 1, Last: l.now,
		Checkpoints: 1, Anchored: 1, Signed: 8, Hashes: Hashes{Stated: 1},
	})
}

// newerEntry ends with an entry that only a newer version knows, at index 4.
func newerEntry(l *testLog) {
	checkpointedLog(l)
	l.event("", 9999, nil)
	l.checkpoint(l.head)
}

func TestLogOfANewerVersionIsDeclinedUnlessItsTreeIsWrong(t *testing.T) {
	for reason, change := range map[string]func(*testLog){
		"use the version of Chancery that wrote it": func(*testLog) {},
		"do not hash to the head":                   func(l *testLog) { l.head.Range[0][0] ^= 1 },
		"do not hash to the checkpoint":             func(l *testLog) { l.checkpoint(audit.Head{Size: 5}) },
	} {
		l := newLog(t)
		newerEntry(l)
		change(l)
		expect.Error(t, "Ledger", verifyOffline(l), reason)
	}
}

func TestCheckpointNeedsAKeyThatAnEarlierCheckpointCovers(t *testing.T) {
	scenario := func(l *testLog) {
		l.begin()
		l.request("generate-key late checkpoint", nil)
		l.event("", audit.OpKeyGenerate, tags{
			audit.TagGrant:   l.grant(l.approve("bob"), l.approve("carol")),
			audit.TagKeyName: "late",
			audit.TagPurpose: audit.PurposeCheckpoint,
			audit.TagSPKI:    otherSPKI,
			audit.TagKey:     sha256.Sum256(otherSPKI),
		})
		l.checkpoints = append(l.checkpoints, l.signedAs(otherSPKI, otherKey, l.head))
	}

	for _, isNewer := range []bool{false, true} {
		l := newLog(t)
		scenario(l)
		if isNewer {
			l.event("", 9999, nil)
		}

		const reason = "whose generation no earlier checkpoint covers"
		expect.Error(t, "Ledger", verifyOffline(l), reason)
		s := l.sweeper()
		s.advanceFront(t.Context())
		expect.Error(t, "the sweeper's front", s.ledger.Broken(), reason)
	}
}

// A newer version may have introduced a key in the entry that cannot be read. The first checkpoint over that entry needs a known key.
func TestOnlyTheFirstCheckpointOverANewerEntryNeedsAKnownKey(t *testing.T) {
	for reason, signers := range map[string][]ed25519.PrivateKey{
		"use the version of Chancery that wrote it": {testKey, testKey, otherKey},
		"not signed by the audit log's key":         {testKey, otherKey, testKey},
	} {
		l := newLog(t)
		l.begin()
		for _, key := range signers {
			l.checkpoints = append(l.checkpoints, l.signedAs(must(x509.MarshalPKIXPublicKey(key.Public())), key, l.head))
			l.event("", 9999, nil)
		}
		expect.Error(t, "Ledger", verifyOffline(l), reason)
	}
}

func TestNewerEntryBeyondTheHeadExcusesNoViolation(t *testing.T) {
	l := newLog(t)
	l.begin()
	v := newVerifier(l.source())
	v.head = l.head
	cutOff := violate(l.event("", 9999, nil), "entries were cut off")

	expect.ErrorIs(t, "declineIfNewer", v.declineIfNewer(t.Context(), cutOff, nil), cutOff)
}
