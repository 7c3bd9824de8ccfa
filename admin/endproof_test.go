package admin_test

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/json/v2"
	"fmt"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/logformat"
	"chancery/test/kit/expect"
)

type checkpointKey struct {
	private ed25519.PrivateKey
	spki    []byte
}

func newCheckpointKey(seed string) checkpointKey {
	sum := sha256.Sum256([]byte(seed))
	private := ed25519.NewKeyFromSeed(sum[:])
	return checkpointKey{private, must(x509.MarshalPKIXPublicKey(private.Public()))}
}

// offlineLog makes what a reader without a server gets to see of an audit log.
type offlineLog struct {
	*college
	key     checkpointKey
	genesis audit.Leaf
}

func newOfflineLog() *offlineLog {
	l := &offlineLog{college: newCollege(2, "ada", "bob"), key: newCheckpointKey("first")}
	genesis := audit.Genesis{Domain: "ca.example", CheckpointKeys: [][]byte{l.key.spki}, UserList: l.userList.Digest(), Acts: []string{"a"}}
	l.genesis = must(genesis.Leaf(time.Unix(1790000000, 0)))
	return l
}

func (l *offlineLog) event(op audit.Op, f audit.Fields) []byte {
	leaf := audit.Leaf{Kind: audit.KindEvent, Op: op, Ledger: l.genesis.Ledger, Time: l.genesis.Time, Closes: audit.NoIndex}
	leaf.Fields = f.Sorted()
	return must(leaf.Encode())
}

// proof returns the tlog-proof of the only entry of a tree.
func (l *offlineLog) proof(key checkpointKey, entry []byte) string {
	encode := base64.StdEncoding.EncodeToString
	name := logformat.Origin("ca.example", l.genesis.Ledger)
	root := audit.LeafHash(entry)
	body := fmt.Sprintf("%s\n1\n%s\n", name, encode(root[:]))

	id := binary.BigEndian.AppendUint32(nil, must(audit.NoteVerifier(name, key.spki)).KeyHash())
	signature := append(id, ed25519.Sign(key.private, []byte(body))...)
	return fmt.Sprintf("c2sp.org/tlog-proof@v1\nextra %s\nindex 0\n\n%s\n\u2014 %s %s\n", encode(entry), body, name, encode(signature))
}

// signed returns a request with the approvals of both officers.
func (l *offlineLog) signed(action, act string) *quorum.SignedApproval {
	p := l.terms(l.genesis.Ledger).Draft(action, []string{act}, []byte("{}"), quorum.AdminToken, l.genesis.Time, 0)
	raw := must(p.Encode())
	return &quorum.SignedApproval{Proposal: raw, Votes: []quorum.VoteRecord{l.vote(0, raw, 0), l.vote(1, raw, 1)}, UserList: l.userList}
}

func (l *offlineLog) withEvidence(op audit.Op, f audit.Fields, evidence ...[]byte) []byte {
	f.List(audit.TagWarrant, evidence...)
	return l.event(op, f)
}

// replacement returns a replacement whose officers named one key, and whose entry has another or the same.
func (l *offlineLog) replacement(named, recorded checkpointKey) *admin.Replacement {
	w := l.signed(admin.ReplaceHSMs, quorum.ReplaceAct(9, [32]byte{1}, named.spki))

	var f audit.Fields
	f.Hash(audit.TagGrant, w.Grant())
	f.Bytes(audit.TagSPKI, recorded.spki)
	return &admin.Replacement{Entry: l.withEvidence(audit.OpReplace, f, w.Evidence()...), Officers: admin.History{Base: l.userList}}
}

func TestReplacementNamesAKeyOnlyWithTheVotesOfThisAuditLog(t *testing.T) {
	l := newOfflineLog()
	key := newCheckpointKey("new")
	genuine := l.replacement(key, key)
	expect.Equal(t, "the key", must(genuine.Open(l.genesis)).SPKI, key.spki)

	strangers := newOfflineLog().replacement(key, key)
	withEntry := func(entry []byte) *admin.Replacement {
		return &admin.Replacement{Entry: entry, Officers: genuine.Officers}
	}
	badProposal := errorOf(quorum.DecodeProposal([]byte("damaged"))).Error()

	for reason, r := range map[string]*admin.Replacement{
		audit.ErrLeaf.Error():                 withEntry([]byte("damaged")),
		"the entry records none":              withEntry(l.event(audit.OpReplace, nil)),
		badProposal:                           withEntry(l.withEvidence(audit.OpReplace, nil, []byte("damaged"))),
		"not from officers of this audit log": withEntry(strangers.Entry),
		"not those that entry 0 names":        strangers,
		"is for something else":               l.replacement(key, l.key),
	} {
		expect.Error(t, "Open", errorOf(r.Open(l.genesis)), reason)
	}
}

func TestProofOfTheEndOfARequest(t *testing.T) {
	l := newOfflineLog()
	later := newCheckpointKey("later")
	proposal := l.signed(testAction, "a").Proposal
	genesis := must(l.genesis.Encode())

	var f audit.Fields
	f.Hash(audit.TagProposalHash, quorum.ProposalHash(proposal))
	f.Text(audit.TagOutcome, string(admin.Done))
	byFirstKey := l.proof(l.key, l.event(audit.OpGrantResult, f))
	byLaterKey := l.proof(later, l.event(audit.OpGrantResult, f))

	f = nil
	f.Bytes(audit.TagSPKI, later.spki)
	f.Hash(audit.TagKey, sha256.Sum256(later.spki))
	f.Uint8(audit.TagPurpose, uint8(audit.PurposeCheckpoint))
	f.Hash(audit.TagGrant, [32]byte{1})
	generation := l.event(audit.OpKeyGenerate, f)

	const unknownKey = "no verifiable signatures"
	for _, c := range []struct {
		name      string
		bundle    audit.Bundle
		laterKeys bool
		reason    string
	}{
		{"the first key", audit.Bundle{Proof: byFirstKey}, false, ""},
		{"an unknown key", audit.Bundle{Proof: byLaterKey}, false, unknownKey},
		{"a later key", audit.Bundle{Proof: byLaterKey, Keys: []string{"damaged", l.proof(l.key, generation)}}, true, ""},
		{"a key that vouches for itself", audit.Bundle{Proof: byLaterKey, Keys: []string{l.proof(later, generation)}}, false, unknownKey},
		{"a replacement", audit.Bundle{Proof: byLaterKey, Replacement: must(json.Marshal(l.replacement(later, later)))}, false, ""},
		{"an empty replacement", audit.Bundle{Proof: byFirstKey, Replacement: []byte("{}")}, false, "the replacement of its HSMs"},
		{"another entry", audit.Bundle{Proof: l.proof(l.key, generation)}, false, "for another request or another outcome"},
	} {
		c.bundle.Genesis = genesis
		laterKeys, err := admin.VerifyEnd(must(c.bundle.Encode()), proposal, admin.Done)
		expect.Outcome(t, c.name, err, c.reason)
		expect.Equal(t, c.name+": whether it uses later keys", laterKeys, c.laterKeys)
	}

	bundle := must(audit.Bundle{Genesis: genesis, Proof: byFirstKey}.Encode())
	expect.Error(t, "no proposal", errorOf(admin.VerifyEnd(bundle, nil, admin.Done)), errorOf(quorum.DecodeProposal(nil)).Error())
	expect.Error(t, "half a bundle", errorOf(admin.VerifyEnd(bundle[:20], proposal, admin.Done)), "unexpected")
	expect.ErrorIs(t, "no entry 0", errorOf(admin.VerifyEnd([]byte("{}"), proposal, admin.Done)), audit.ErrLeaf)
}

// oneEntry is an audit log in which every entry is the same.
type oneEntry struct {
	audit.Reader
	entry []byte
}

func (o oneEntry) Leaves(_ context.Context, from, _ uint64, fn func(uint64, []byte) error) error {
	return fn(from, o.entry)
}

func TestDamagedRecoveryIsReportedWithItsCause(t *testing.T) {
	l := newOfflineLog()
	evidence := l.signed(admin.RecoverLedger, "a").Evidence()
	badProposal := errorOf(quorum.DecodeProposal([]byte("damaged"))).Error()

	for reason, entry := range map[string][]byte{
		"":                              l.withEvidence(audit.OpRecovery, nil, evidence...),
		audit.ErrLeaf.Error():           []byte("damaged"),
		badProposal:                     l.withEvidence(audit.OpRecovery, nil, []byte("damaged")),
		"vote 0 is not from an officer": l.withEvidence(audit.OpRecovery, nil, evidence[0], evidence[1][:sha256.Size]),
	} {
		log := listedRecoveries{oneEntry{entry: entry}, []uint64{1}}
		_, err := admin.RecoveryResolutions(t.Context(), log, admin.History{Base: l.userList})
		expect.Outcome(t, "RecoveryResolutions", err, reason)
	}
}
