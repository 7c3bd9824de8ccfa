package integrity

import (
	"fmt"
	"slices"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// revoke revokes the certificate with serial 1.
func (l *testLog) revoke(reason string) {
	row := RevocationRow{Issuer: testIssuer, Serial: []byte{1}, Reason: reason, At: today, NotAfter: nextYear, Expires: nextYear}
	row.Leaf = l.event("revocation", audit.OpRevoke, tags{
		audit.TagIssuer: testIssuer, audit.TagSerial: row.Serial, audit.TagReason: reason, audit.TagRevokedAt: today,
	})
	l.revocations = []RevocationRow{row}
}

func TestChangedRevocationsAreReported(t *testing.T) {
	const mismatch = "the row of its revocation of 01 does not match"
	scenario := func(l *testLog) {
		l.begin()
		l.revoke("superseded")
	}

	checkTampering(t, byBoth, scenario, map[string]tampering{
		"deleted":         then("which the database does not", func(l *testLog) { l.revocations = nil }),
		"added":           then("which no entry does", func(l *testLog) { l.revocations = append(l.revocations, RevocationRow{}) }),
		"duplicate":       then("two rows", func(l *testLog) { l.revocations = slices.Repeat(l.revocations, 2) }),
		"reason":          field("revocation", audit.TagReason, reasonKeyCompromise, mismatch),
		"date":            field("revocation", audit.TagRevokedAt, tomorrow, mismatch),
		"listing period":  field("revocation", audit.TagListedUntil, nextYear, mismatch),
		"shard":           then(mismatch, func(l *testLog) { l.revocations[0].Shard = 1 }),
		"serial's shard":  then(mismatch, func(l *testLog) { l.revocations[0].Place = 1 }),
		"expiry":          then(mismatch, func(l *testLog) { l.revocations[0].NotAfter = today }),
		"compromise date": then(mismatch, func(l *testLog) { l.revocations[0].Since = today }),
		"no compromise":   field("revocation", audit.TagCompromised, today, "revokes for another reason"),
		"no recovery":     field("revocation", audit.TagState, stateLost, "without a recovery"),
		"no expiry":       field("revocation", audit.TagForeign, otherHash, "does not say when"),
		"key not blocked": field("revocation", audit.TagBlocked, otherHash, "its record of key"),
		"key blocked":     then("that no entry supports", func(l *testLog) { l.blocked = []BlockedRow{{}} }),
		"more serious":    then("", func(l *testLog) { l.revoke(reasonKeyCompromise) }),
		"revoked again":   then("already revoked", func(l *testLog) { l.revoke("unspecified") }),
		"put on hold":     then("already revoked", func(l *testLog) { l.revoke(reasonHold) }),
		"compromise at time zero": {
			changes: map[string]tags{"revocation": {audit.TagReason: reasonKeyCompromise, audit.TagCompromised: 0}},
			reason:  "or with no time",
		},
		"own certificate passed off as foreign": {
			changes: map[string]tags{"revocation": {audit.TagForeign: otherHash, audit.TagNotAfter: tomorrow}},
			reason:  "wrong expiry time",
		},
	})
}

func releasedHold(l *testLog) {
	l.begin()
	l.revoke(reasonHold)
	index := l.event("", audit.OpRelease, tags{audit.TagIssuer: testIssuer, audit.TagSerial: []byte{1}})
	l.revocations = nil
	l.releases = []ReleaseRow{{Issuer: testIssuer, Serial: []byte{1}, Leaf: index}}
}

func TestOnlyAHoldCanBeReleased(t *testing.T) {
	checkTampering(t, byBoth, releasedHold, map[string]tampering{
		"permanent":   field("revocation", audit.TagReason, reasonKeyCompromise, "which is not on hold"),
		"other shard": then("which the database does not", func(l *testLog) { l.releases[0].Shard = 1 }),
		"added":       then("which no entry does", func(l *testLog) { l.releases = append(l.releases, ReleaseRow{}) }),
		"revoked in its name": then("entry 2: it releases the hold on 01, which the database does not", func(l *testLog) {
			l.revocations = []RevocationRow{{Issuer: testIssuer, Serial: []byte{1}, Leaf: l.releases[0].Leaf}}
			l.releases = nil
		}),
	})
}

func TestRevocationOnlyBecomesMoreSerious(t *testing.T) {
	ascending := []rowEvent{
		{reason: reasonHold},
		{reason: "superseded"},
		{reason: reasonKeyCompromise},
		{reason: reasonKeyCompromise, since: 2},
		{reason: reasonKeyCompromise, since: 1},
	}

	for i, before := range ascending {
		for j, after := range ascending {
			expect.Equal(t, fmt.Sprintf("revocation %d may replace %d", j, i), after.mayReplace(before), j > i)
		}
	}
}

// blockedKey blocks a key, and unblocks it.
func blockedKey(l *testLog) {
	l.begin()
	key := tags{audit.TagBlocked: otherHash}
	l.event("", audit.OpKeyBlock, key)
	l.blocked = []BlockedRow{{SPKI: otherHash, Leaf: l.event("", audit.OpKeyUnblock, key)}}
}

func TestChangedBlockedKeysAreReported(t *testing.T) {
	blockAgain := func(l *testLog) uint64 { return l.event("", audit.OpKeyBlock, tags{audit.TagBlocked: otherHash}) }

	checkTampering(t, byBoth, blockedKey, map[string]tampering{
		"deleted":       then("entry 1: its record of key", func(l *testLog) { l.blocked = nil }),
		"still blocked": then("entry 2: its record of key", func(l *testLog) { l.blocked[0].Blocked = true }),
		"block is lost": then("entry 3: its record of key", func(l *testLog) { blockAgain(l) }),
		"repeated block keeps the first row": then("", func(l *testLog) {
			l.blocked = []BlockedRow{{SPKI: otherHash, Leaf: blockAgain(l), Blocked: true}}
			blockAgain(l)
		}),
		"other reason": then("entry 3: its record of key", func(l *testLog) {
			l.blocked = []BlockedRow{{SPKI: otherHash, Leaf: blockAgain(l), Blocked: true, Reason: "other"}}
		}),
	})
}

func TestOrphanedCertificateMustBeRevoked(t *testing.T) {
	scenario := func(l *testLog) {
		l.begin()
		intent := l.intent("", audit.OpCertificate, tags{audit.TagIssuer: testIssuer, audit.TagSerial: []byte{1}})
		index := l.close("", audit.KindOrphan, audit.OpCertificate, intent, nil)
		l.serials = []SerialRow{{Issuer: testIssuer, Serial: []byte{1}, Intent: intent}}
		l.revocations = []RevocationRow{{Issuer: testIssuer, Serial: []byte{1}, Reason: "unspecified", Leaf: index}}
	}

	checkTampering(t, byBoth, scenario, map[string]tampering{
		"not revoked": then("entry 2: it revokes 01, which the database does not", func(l *testLog) { l.revocations = nil }),
	})
}

// The sweeper's round may have passed the first revocation while the row was still there.
func TestRoundAcceptsAnEarlierDateOnlyForAKeyCompromise(t *testing.T) {
	scenario := func(l *testLog) {
		l.begin()
		l.revoke(reasonKeyCompromise)
	}

	checkTampering(t, bySweeper, scenario, map[string]tampering{
		"earlier": then("", func(l *testLog) { l.revocations[0].At = yesterday }),
		"later":   then("does not match", func(l *testLog) { l.revocations[0].At = tomorrow }),
	})
}

func TestRevocationIsRememberedOnlyUntilItsLastChange(t *testing.T) {
	for name, scenario := range map[string]func(*testLog){
		"a released hold": releasedHold,
		"a raised revocation": func(l *testLog) {
			l.begin()
			l.revoke("superseded")
			l.revoke(reasonKeyCompromise)
		},
	} {
		l := newLog(t)
		scenario(l)
		v := newVerifier(l.source())

		_, err := v.verifyAll(t.Context(), nil, nil)
		expect.Outcome(t, name, err, "")
		expect.Equal(t, name+": the revocations in memory", len(v.rows.revocations.earlier), 0)
	}
}
