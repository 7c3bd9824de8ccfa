package logentry_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore/protocol/logentry"
	"chancery/test/kit/expect"
)

func encode(t testing.TB, op audit.Op, f audit.Fields) []byte {
	t.Helper()

	leaf := audit.Leaf{Kind: audit.KindIntent, Op: op, Time: time.Unix(2e9, 0), Closes: audit.NoIndex, Fields: f.Sorted()}
	encoded, err := leaf.Encode()
	expect.ErrorIs(t, "Encode", err, nil)
	return encoded
}

func certificateIntent(t testing.TB) []byte {
	var f audit.Fields
	f.Hash(audit.TagKey, [32]byte{1})
	f.Hash(audit.TagTBSHash, [32]byte{2})
	return encode(t, audit.OpCertificate, f)
}

func TestMalformedEntriesAreRefused(t *testing.T) {
	valid := certificateIntent(t)
	_, err := logentry.Read(valid)
	expect.Outcome(t, "the unchanged entry", err, "")

	const magic, ledgerAt, lastField = 4, 7, 2 + 4 + sha256.Size
	for name, entry := range map[string][]byte{
		"no magic":       valid[magic:],
		"short header":   valid[:magic],
		"short log ID":   valid[:ledgerAt+16],
		"no time":        valid[:ledgerAt+sha256.Size+16],
		"short field":    valid[:len(valid)-sha256.Size],
		"repeated field": slices.Concat(valid, valid[len(valid)-lastField:]),
	} {
		_, err := logentry.Read(entry)
		expect.ErrorIs(t, name, err, logentry.ErrMalformed)
	}
}

func TestOriginIsThatOfEntryZero(t *testing.T) {
	genesis, err := audit.Genesis{Domain: "ca.example"}.Leaf(time.Unix(2e9, 0))
	expect.ErrorIs(t, "entry 0", err, nil)
	encoded, err := genesis.Encode()
	expect.ErrorIs(t, "Encode", err, nil)

	origin, err := logentry.Origin(genesis.Ledger, encoded)
	expect.ErrorIs(t, "its own ID", err, nil)
	expect.Equal(t, "the origin", origin, audit.Origin("ca.example", genesis.Ledger))

	_, err = logentry.Origin(audit.LedgerID{1}, encoded)
	expect.Error(t, "another ID", err, "another audit log")
}

func TestNumbersAreThoseOfTheAuditLog(t *testing.T) {
	expect.Equal(t, "the kinds", []audit.Kind{logentry.Intent, logentry.Done, logentry.Failed, logentry.Orphan, logentry.Event},
		[]audit.Kind{audit.KindIntent, audit.KindDone, audit.KindFailed, audit.KindOrphan, audit.KindEvent})

	for ours, its := range map[audit.Op]audit.Op{
		logentry.OpOCSP: audit.OpOCSP, logentry.OpRevoke: audit.OpRevoke, logentry.OpGrant: audit.OpGrant,
		logentry.OpGrantResult: audit.OpGrantResult, logentry.OpProposalEnd: audit.OpProposalEnd, logentry.OpUserList: audit.OpUserList,
		logentry.OpHSMState: audit.OpHSMState,
		logentry.OpRelease:  audit.OpRelease, logentry.OpSeal: audit.OpSeal, logentry.OpEnvelope: audit.OpEnvelope,
	} {
		expect.Equal(t, "an operation", ours, its)
	}
	for op := range audit.Op(200) {
		expect.Equal(t, fmt.Sprint("whether uses are listed by ", op), op >= logentry.OpSeal && op <= logentry.OpEnvelope, op.ListsUses())
	}

	for ours, its := range map[logentry.Tag]audit.Tag{
		logentry.TagDomain: audit.TagDomain, logentry.TagUserList: audit.TagRoster, logentry.TagKey: audit.TagKey,
		logentry.TagTBSHash: audit.TagTBSHash, logentry.TagIssuer: audit.TagIssuer, logentry.TagSerial: audit.TagSerial,
		logentry.TagAttempts: audit.TagAttempts, logentry.TagProposalHash: audit.TagProposalHash, logentry.TagOutcome: audit.TagOutcome,
		logentry.TagShard: audit.TagShard, logentry.TagBatch: audit.TagBatch, logentry.TagUses: audit.TagUses,
		logentry.TagMaxAttempts: audit.TagMaxAttempts, logentry.TagReason: audit.TagReason, logentry.TagRevokedAt: audit.TagRevokedAt,
		logentry.TagState: audit.TagState, logentry.TagBlocked: audit.TagBlocked,
		logentry.TagSSHSerial: audit.TagSSHSerial, logentry.TagListedUntil: audit.TagListedUntil, logentry.TagApproval: audit.TagApproval,
	} {
		expect.Equal(t, "a tag", audit.Tag(ours), its)
	}
}

func TestOnlyARunOfTheAnnouncedDigestsPasses(t *testing.T) {
	for digests, want := range map[string]bool{"aa": true, "bbcc": true, "ab": false, "aacc": false, "ccdd": false, "": false} {
		expect.Equal(t, "Announces("+digests+")", logentry.Announces([]byte("aabbcc"), []byte(digests), 2), want)
	}
}

// The signer must read in an entry what an auditor reads.
func FuzzRead(f *testing.F) {
	f.Add(certificateIntent(f))

	// These uses share their caller and the first bytes of their subjects.
	for _, op := range []audit.Op{audit.OpDigestBatch, audit.OpSeal} {
		size := op.SubjectSize()
		alike := audit.Uses{List: []audit.Use{{Subject: make([]byte, size)}, {Subject: append(make([]byte, size-1), 1)}}}
		listed, _ := alike.Encode()
		f.Add(encode(f, op, listed))
	}

	f.Fuzz(func(t *testing.T, encoded []byte) {
		got, err := logentry.Read(encoded)
		digests, _ := got.Digests()
		got.Attempts()
		want, invalid := audit.DecodeLeaf(encoded)
		if invalid != nil {
			return
		}

		expect.ErrorIs(t, "Read", err, nil)
		expect.Equal(t, "the header", []any{audit.Kind(got.Kind), audit.Op(got.Op), got.Ledger, got.Time, got.Closes},
			[]any{want.Kind, want.Op, want.Ledger, want.Time, want.Closes})
		for _, field := range want.Fields {
			expect.Equal(t, fmt.Sprint("field ", field.Tag), string(got.Get(logentry.Tag(field.Tag))), string(field.Value))
		}

		if uses, err := want.Uses(); err == nil {
			var subjects []byte
			for _, u := range uses.List {
				subjects = append(subjects, u.Subject...)
			}
			expect.Equal(t, "the subjects", digests, subjects)
		}
	})
}

func TestNumbersAndAttemptsAreReadFromTheirFields(t *testing.T) {
	var f audit.Fields
	f.Uint64(audit.TagBatch, 1<<40)
	f.Bytes(audit.TagAttempts, audit.EncodeAttempts([]audit.Attempt{{HSM: "alpha", Count: 2}, {HSM: "beta", Count: 3}}))
	e, err := logentry.Read(encode(t, audit.OpOCSP, f))
	expect.ErrorIs(t, "Read", err, nil)

	expect.Equal(t, "Number", e.Number(logentry.TagBatch), 1<<40)
	expect.Equal(t, "Attempts", e.Attempts(), 5)
}

func TestOnlyOperationsThatListUsesIgnoreTheSingleDigest(t *testing.T) {
	for op, want := range map[uint16]int{logentry.OpSeal - 1: 32, logentry.OpSeal: 0, logentry.OpEnvelope: 0, logentry.OpEnvelope + 1: 32} {
		e, err := logentry.Read(certificateIntent(t))
		expect.ErrorIs(t, "Read", err, nil)

		e.Op = op
		digests, _ := e.Digests()
		expect.Equal(t, fmt.Sprint("the bytes of the digests of operation ", op), len(digests), want)
	}
}

func TestMalformedEntryZeroHasNoOrigin(t *testing.T) {
	_, err := logentry.Origin(audit.LedgerID{}, nil)
	expect.ErrorIs(t, "Origin", err, logentry.ErrMalformed)
}
