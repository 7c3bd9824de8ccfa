package integrity

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/test/kit/expect"
)

func TestSummaryKeepsTheEntriesThatStateFollowsFrom(t *testing.T) {
	sign := func(l *testLog, kind audit.Kind, f tags) {
		l.close("", kind, audit.OpCMS, l.intent("", audit.OpCMS, f), nil)
	}
	crl := func(l *testLog, kind audit.Kind) {
		l.close("", kind, audit.OpCRL, l.intent("", audit.OpCRL, tags{audit.TagCRLNumber: l.head.Size}), nil)
	}
	newCheckpointKey := func(l *testLog) { l.event("", audit.OpKeyGenerate, tags{audit.TagPurpose: audit.PurposeCheckpoint}) }

	// The segment begins with entry 256, and its last entry always stays.
	for name, c := range map[string]struct {
		write func(*testLog)
		want  []uint64
	}{
		"signature":         {func(l *testLog) { sign(l, audit.KindDone, nil) }, nil},
		"granted signature": {func(l *testLog) { sign(l, audit.KindDone, tags{audit.TagGrant: otherHash}) }, []uint64{256, 257}},
		"orphan":            {func(l *testLog) { sign(l, audit.KindOrphan, nil) }, []uint64{256, 257}},
		"open intent":       {func(l *testLog) { l.intent("", audit.OpCMS, nil) }, []uint64{256}},
		"earlier intent":    {func(l *testLog) { l.done("", audit.OpCMS, 255, nil) }, []uint64{256}},
		"last CRL and last attempt": {func(l *testLog) {
			crl(l, audit.KindDone)
			crl(l, audit.KindDone)
			crl(l, audit.KindFailed)
			crl(l, audit.KindFailed)
		}, []uint64{258, 259, 262, 263}},
		"signature before a checkpoint key": {func(l *testLog) {
			sign(l, audit.KindDone, nil)
			newCheckpointKey(l)
		}, []uint64{256, 257, 258}},
	} {
		l := newLog(t)
		l.begin()
		l.fillSegment()
		c.write(l)

		summary, err := Summarize(l.fillSegment())
		expect.Outcome(t, name, err, "")
		expect.Equal(t, name+": the entries that stay", summary.Kept, append(c.want, 511))
	}
}

func TestSummaryChecksACertificateInTheFirstEntries(t *testing.T) {
	l := newLog(t)
	l.changes = map[string]tags{"leaf": {audit.TagTBSHash: otherHash}}
	l.begin()
	l.fillSegment()

	_, err := Summarize(l.fillSegment(l.issue("leaf", 1, false, nil)))
	expect.Error(t, "Summarize", err, "not the one that was recorded")
}

func TestSummaryCountsAttemptsInAFixedOrder(t *testing.T) {
	l := newLog(t)
	l.begin()

	var attempts []archive.Attempts
	var nodes []string
	for n := range byte(10) {
		intent := l.intent("", audit.OpCMS, tags{audit.TagKey: [32]byte{9 - n}, audit.TagNode: fmt.Sprint(9 - n)})
		l.done("", audit.OpCMS, intent, tags{audit.TagAttempts: attemptsOf(2)})
		attempts = append(attempts, archive.Attempts{Key: archive.Hash{n}, Member: "a", Count: 2})
		nodes = append(nodes, fmt.Sprint(n))
	}

	summary := must(Summarize(l.fillSegment()))
	expect.Equal(t, "the attempts", summary.Attempts, attempts)
	expect.Equal(t, "the nodes", summary.Nodes, nodes)
}

func TestSweeperCountsTheSignaturesOfArchivedEntries(t *testing.T) {
	l := newLog(t)
	l.begin()
	key := sha256.Sum256(testSPKI)
	intent := l.intent("", audit.OpCMS, tags{audit.TagKey: key})
	l.done("", audit.OpCMS, intent, tags{audit.TagAttempts: attemptsOf(2)})
	l.announce(l.fillSegment())

	s := l.sweeper()
	s.advanceFront(t.Context())
	compared := s.tally.Compare(SignatureCount{Token: "T1", Key: key, To: tomorrow}, noJournals{}, 0)
	expect.Equal(t, "the signatures that the audit log accounts for", compared.Most, 2)
}

func TestEveryReaderOfTheLogCountsTheSameSignatures(t *testing.T) {
	l := newLog(t)
	l.begin()
	intent := l.intent("", audit.OpCMS, tags{audit.TagKey: otherHash, audit.TagMaxAttempts: uint8(3)})
	l.done("", audit.OpCMS, intent, tags{audit.TagAttempts: attemptsOf(2)})
	s := l.sweeper()
	s.advanceFront(t.Context())

	count := SignatureCount{Token: "T1", Key: otherHash, To: tomorrow}
	for name, tally := range map[string]*Tally{"the sweeper": s.tally, "ReadTally": must(ReadTally(t.Context(), l, l.head.Size))} {
		expect.Equal(t, "the signatures that "+name+" accounts for", tally.Compare(count, noJournals{}, 0).Most, 2)
	}
}

func TestSummaryVouchesWithTheFirstCheckpointOverANewKey(t *testing.T) {
	l := newLog(t)
	l.begin()
	var notes []string
	for _, op := range []audit.Op{audit.OpConfig, audit.OpKeyGenerate, audit.OpConfig, audit.OpConfig} {
		notes = append(notes, l.signedBy(testKey, l.head).note)
		l.event("", op, tags{audit.TagPurpose: audit.PurposeCheckpoint})
	}

	c := l.fillSegment()
	c.Checkpoints = notes
	expect.Equal(t, "the checkpoints", must(Summarize(c)).Vouching, []string{notes[0], notes[2]})
}

func TestSummaryOfALaterSegmentRefusesFalseClosingEntries(t *testing.T) {
	for reason, write := range map[string]func(*testLog){
		"not an open intent":         func(l *testLog) { l.done("", audit.OpCMS, l.event("", audit.OpConfig, nil), nil) },
		"that it records is missing": func(l *testLog) { l.done("", audit.OpCertificate, 0, nil) },
	} {
		l := newLog(t)
		l.begin()
		l.fillSegment()
		write(l)

		_, err := Summarize(l.fillSegment())
		expect.Error(t, "Summarize", err, reason)
	}
}
