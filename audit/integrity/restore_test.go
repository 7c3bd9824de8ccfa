package integrity

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// signedApproval returns the fields of an entry that bob and carol approved offline.
func (l *testLog) signedApproval(ledger audit.LedgerID, act string) tags {
	proposal := l.proposal(ledger, act)
	hash := audit.Digest("proposal", proposal)
	items := []string{string(proposal)}
	preimage := hash[:]

	for i, officer := range []string{"bob", "carol"} {
		key := hashOf(officer)
		items = append(items, string(key[:])+voteSignature(officer, audit.DecisionApprove, proposal))
		preimage = binary.BigEndian.AppendUint64(preimage, uint64(i))
	}
	return tags{audit.TagWarrant: listOf(items...), audit.TagGrant: audit.Digest("grant", preimage)}
}

// restoredLog continues a predecessor, and carries one revocation over.
func restoredLog(l *testLog) {
	old := newLog(l.t)
	old.begin()
	l.restoreFrom(old)
}

func (l *testLog) restoreFrom(old *testLog) {
	act := fmt.Sprintf("restore %x", hashOf("manifest"))
	l.beginAfter(old.signedBy(testKey, old.head).note, act)

	from := tags{audit.TagSource: audit.Origin("ca.example", old.id), audit.TagManifest: hashOf("manifest")}
	l.granted("start", audit.OpRestore, from.with(l.signedApproval(old.id, act)).with(tags{audit.TagPredecessor: old.leaves[0].Bytes}))
	index := l.granted("revocation", audit.OpRevoke, from.with(tags{audit.TagSerial: []byte{1}}))
	l.revocations = []RevocationRow{{Serial: []byte{1}, Leaf: index}}
	l.granted("end", audit.OpRestore, from.with(tags{audit.TagState: stateComplete, audit.TagCount: 1}))
}

func TestUnapprovedRestoresAreReported(t *testing.T) {
	unrelated := newLog(t)
	unrelated.begin("other")

	checkTampering(t, byBoth, restoredLog, map[string]tampering{
		"other source":        field("start", audit.TagSource, "other", `it restores from "other"`),
		"no approval":         field("start", audit.TagWarrant, nil, "exactly one signed approval"),
		"second approval":     field("end", audit.TagWarrant, "x", "exactly one signed approval"),
		"malformed approval":  field("start", audit.TagWarrant, "x", "its signed approval cannot be read"),
		"no predecessor":      field("start", audit.TagPredecessor, nil, "leaf 0 of the predecessor"),
		"other predecessor":   field("start", audit.TagPredecessor, unrelated.leaves[0].Bytes, "not signed by that audit log's keys"),
		"unapproved manifest": field("start", audit.TagManifest, otherHash, "is for something else, or is used up"),
		"second manifest":     field("end", audit.TagManifest, otherHash, "it restores from a manifest other"),
		"lost revocation":     field("end", audit.TagCount, 2, "2 revocations were carried over, 1 were"),
		"unfinished":          field("end", audit.TagState, nil, "was never finished"),
		"early revocation":    field("revocation", audit.TagNotAfter, nextYear, "has ended or not yet ended"),
		"foreign revocation":  field("revocation", audit.TagSource, "other", `it revokes what "other" issued`),
		"unlisted revocation": field("revocation", audit.TagManifest, otherHash, "carries a revocation over from a manifest other"),
		"other action":        field("proposal", audit.ProposalAction, "backup", "its signed approval is for something else"),
		"other act":           field("proposal", audit.ProposalActs, listOf("restore 00"), "its signed approval is for something else"),
		"other log":           field("proposal", audit.ProposalLedger, otherHash, "its signed approval is for something else"),
		"other roster":        field("proposal", audit.ProposalUserList, otherHash, "from other officers"),
		"expired":             field("proposal", audit.ProposalExpires, yesterday, "was not in force"),
		"requester approves":  field("proposal", audit.ProposalRequester, "officer:bob", "a vote of its signed approval"),
		"officers that the predecessor never had": then("from other officers", func(l *testLog) {
			old := newLog(l.t)
			genesis := must(audit.Genesis{Domain: "ca.example", CheckpointKeys: [][]byte{testSPKI}, UserList: otherHash}.Leaf(today))
			old.id = genesis.Ledger
			old.append(genesis)

			*l = *newLog(l.t)
			l.restoreFrom(old)
		}),
		"after the end": then("after the restore had ended", func(l *testLog) {
			l.append(must(audit.DecodeLeaf(l.leaves[3].Bytes)))
		}),
	})
}

func TestRestoreNeedsAPredecessor(t *testing.T) {
	checkTampering(t, byBoth, func(l *testLog) { l.begin() }, map[string]tampering{
		"restore":    then("names no predecessor", func(l *testLog) { l.granted("", audit.OpRestore, nil) }),
		"revocation": extra(audit.OpRevoke, tags{audit.TagSource: "other"}, "but there is none"),
	})
}

func recoveredLog(l *testLog) {
	l.begin()
	f := l.signedApproval(l.id, fmt.Sprintf("recover-ledger 1 %x 1 9", [32]byte(l.head.Root())))
	l.recoveries = []uint64{l.event("recovery", audit.OpRecovery, f.with(tags{audit.TagCommon: 1, audit.TagKnown: 9}))}
}

func TestUnapprovedRecoveriesAreReported(t *testing.T) {
	checkTampering(t, byBoth, recoveredLog, map[string]tampering{
		"larger loss":        field("recovery", audit.TagKnown, 10, "its signed approval is for something else"),
		"requester approves": field("proposal", audit.ProposalRequester, "officer:bob", "a vote of its signed approval"),
		"other entry listed": then("entry 0 is listed as a recovery", func(l *testLog) { l.recoveries[0] = 0 }),
		"later entry of the recovery listed": then("the database lists it as a recovery", func(l *testLog) {
			first := must(audit.DecodeLeaf(l.leaves[1].Bytes))
			l.recoveries[0] = l.event("", audit.OpRecovery, tagsOf(first.Fields).with(tags{audit.TagWarrant: nil}))
		}),
	})
}

// unreadableRecovery lists a recovery at an index that it fails to read.
type unreadableRecovery struct{ *database }

func (unreadableRecovery) Recoveries(context.Context) ([]uint64, error) { return []uint64{7}, nil }

func (u unreadableRecovery) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	if from == 7 {
		return audit.ErrUnavailable
	}
	return u.database.Leaves(ctx, from, to, fn)
}

// A recovery passes over a database with a violation, and would then use older data.
func TestFailureToReadARecoveryIsNoViolation(t *testing.T) {
	l := newLog(t)
	l.begin()
	source := l.source()
	source.Ledger = unreadableRecovery{&l.database}

	_, err := Ledger(t.Context(), source, nil, nil)
	expect.ErrorIs(t, "Ledger", err, audit.ErrUnavailable)
}

func (l *testLog) replaceHSMs(spki []byte) {
	act := fmt.Sprintf("replace-hsms %d %x %x", l.head.Size, [32]byte(l.head.Root()), sha256.Sum256(spki))
	l.event("replacement", audit.OpReplace, l.signedApproval(l.id, act).with(tags{audit.TagSPKI: spki}))
}

func TestUnapprovedReplacementsAreReported(t *testing.T) {
	scenario := func(l *testLog) {
		l.begin()
		l.replaceHSMs(otherSPKI)
	}

	checkTampering(t, byBoth, scenario, map[string]tampering{
		"other key":          field("replacement", audit.TagSPKI, testSPKI, "its signed approval is for something else"),
		"no recovery":        field("replacement", audit.TagState, audit.StateWithRecovery, "does not follow one"),
		"requester approves": field("proposal", audit.ProposalRequester, "officer:bob", "a vote of its signed approval"),
		"no rosters":         then("from officers that the database does not contain", func(l *testLog) { l.userLists = nil }),
		"invalid key":        then("its checkpoint key is invalid", func(l *testLog) { l.replaceHSMs([]byte("x")) }),
	})
}

func TestRestoreTakesOverIssuersAndPolicies(t *testing.T) {
	scenario := func(l *testLog) {
		der := newLog(t).issue("", 1, true, nil).DER
		l.changes = map[string]tags{"end": {
			audit.TagIssuer: testIssuer, audit.TagArtefact: sha256.Sum256(der),
			audit.TagPolicyKind: "profile", audit.TagPolicyName: "web", audit.TagSubject: otherHash,
		}}
		restoredLog(l)
		l.issuers = []IssuerRow{{SPKI: testIssuer, DER: der}}
		l.policies = []PolicyRow{{Kind: "profile", Name: "web", Digest: otherHash, Leaf: l.head.Size - 1}}
	}

	checkTampering(t, byBoth, scenario, map[string]tampering{
		"policy deleted": then("has 0 policies in force", func(l *testLog) { l.policies = nil }),
	})
}

// The signed approval of recoveredLog gives up the entries 1 to 8.
func TestRecoveryExcusesOnlyTheAnchoredCheckpointsThatItGaveUp(t *testing.T) {
	anchored := func(size uint64, reason string) tampering {
		return then(reason, func(l *testLog) { l.anchor = l.signedBy(testKey, audit.Head{Size: size}).note + "\n" })
	}

	// The generation of a key may be among the lost entries.
	byLostKey := func(size uint64) tampering {
		return then("", func(l *testLog) { l.anchor = l.signedAs(otherSPKI, otherKey, audit.Head{Size: size}).note + "\n" })
	}

	checkTampering(t, byCommand, recoveredLog, map[string]tampering{
		"other entries by a lost key": byLostKey(2),
		"last lost by a lost key":     byLostKey(9),
		"other entries":               anchored(2, ""),
		"last lost":                   anchored(9, ""),
		"later":                       anchored(10, "entries were cut off"),
		"not anchored":                then("do not hash to the checkpoint", func(l *testLog) { l.checkpoint(audit.Head{Size: 2}) }),
	})
}

func TestReplacementGrantsItsActs(t *testing.T) {
	l := newLog(t)
	l.begin()
	l.replaceHSMs(otherSPKI)
	replacement := must(audit.DecodeLeaf(l.leaves[1].Bytes))
	grant, _ := replacement.Hash(audit.TagGrant)
	next := l.leaf("", audit.KindEvent, audit.OpConfig, tags{audit.TagGrant: grant})
	l.append(next)
	expect.Outcome(t, "Ledger", verifyOffline(l), "")

	rules := NewRules(must(audit.DecodeLeaf(l.leaves[0].Bytes)))
	expect.Error(t, "Admit before the replacement", rules.Admit(1, next), "was never made")
	expect.Outcome(t, "Admit of the replacement", rules.Admit(1, replacement), "")
	expect.Outcome(t, "Admit after it", rules.Admit(2, next), "")
}

func TestFalselyListedRecoveryIsAViolation(t *testing.T) {
	l := newLog(t)
	l.begin()
	l.recoveries = []uint64{0}

	_, isViolation := errors.AsType[*audit.Violation](verifyOffline(l))
	expect.Equal(t, "whether Ledger reports a violation", isViolation, true)
}

func TestReplacementWithoutASignedApprovalGrantsNothing(t *testing.T) {
	l := newLog(t)
	l.begin()
	grant := tags{audit.TagGrant: otherHash}
	rules := NewRules(must(audit.DecodeLeaf(l.leaves[0].Bytes)))

	expect.Outcome(t, "Admit of the replacement", rules.Admit(1, l.leaf("", audit.KindEvent, audit.OpReplace, grant)), "")
	expect.Error(t, "Admit after it", rules.Admit(2, l.leaf("", audit.KindEvent, audit.OpConfig, grant)), "was never made")
}

func TestTruncatedEntryNamesNoRoot(t *testing.T) {
	l := newLog(t)
	recoveredLog(l)

	for length, want := range map[int]bool{7: false, 8: true} {
		expect.Equal(t, fmt.Sprint("a recovery of ", length, " bytes"), signedApprovalNamesRoot(l.leaves[1].Bytes[:length]), want)
	}
}
