package main_test

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
)

const (
	releaseKey  = "the key of releases"
	panelPolicy = `{"approvers":{"need":1,"people":["officer-3"]}}`
)

// putInForce has the officers approve a policy of the key release.
func (l *made) putInForce(document string) {
	digest := policy.Digest("signing", "release", []byte(document))
	raw := l.proposal(func(p *quorum.Proposal) {
		p.Action = admin.ChangePolicy
		p.Acts = []string{"policy signing release active " + hex.EncodeToString(digest[:])}
	})

	_, grant, _, _ := l.decide(raw, l.cliVoter(0), l.cliVoter(1))
	l.event(audit.OpPolicy, func(f *audit.Fields) {
		f.Hash(audit.TagGrant, grant)
		f.Hash(audit.TagSubject, digest)
		f.Text(audit.TagPolicyKind, "signing")
		f.Text(audit.TagPolicyName, "release")
		f.Text(audit.TagState, "active")
	})
}

// release returns the proposal of a release.
func (l *made) release(key string, checked audit.CheckedBy) []byte {
	spki := fmt.Sprintf("%x", sha256.Sum256([]byte(releaseKey)))
	return l.proposal(func(p *quorum.Proposal) {
		p.Action = admin.SignRelease
		parameters := admin.ReleaseParameters{Key: key, SPKI: spki, Signatures: 1, List: spki, CheckedBy: checked}
		p.Acts = []string{admin.SignReleaseAct(parameters)}
	})
}

// proposeTo records a proposal that the approvers of a policy are to decide.
func (l *made) proposeTo(document string, raw []byte) uint64 {
	return l.event(audit.OpProposal, func(f *audit.Fields) {
		f.Bytes(audit.TagProposal, raw)
		f.Hash(audit.TagProposalHash, audit.Digest("proposal", raw))
		f.Bytes(audit.TagApprovers, []byte(document))
	})
}

// approvedRelease has the one approver of the key grant a release.
func (l *made) approvedRelease(checked audit.CheckedBy) [32]byte {
	raw := l.release("release", checked)
	l.proposeTo(panelPolicy, raw)
	_, grant := l.grant(raw, l.approve(raw, 2))
	return grant
}

// signFile records the signature of a file, and returns its intent.
func (l *made) signFile(key string, grant [32]byte, checked audit.CheckedBy) uint64 {
	intent := l.intent(audit.OpCode, audit.PurposeCode, []byte(key), []byte("attributes"), func(f *audit.Fields) {
		f.Hash(audit.TagGrant, grant)
		f.Text(audit.TagChecked, string(checked))
	})
	l.closing(audit.KindDone, intent, []byte("sig"), fmt.Append(nil, "cms ", l.size), nil)
	return intent
}

func TestBothVerifiersHoldAReleaseToItsApprovers(t *testing.T) {
	t.Parallel()

	for name, story := range map[string]struct {
		says, audit string // what chancery-verify and audit verify say; "": the same
		do          func(l *made) uint64
	}{
		"a policy that nobody approved": {"is not in force", "", func(l *made) uint64 {
			return l.proposeTo(strings.Replace(panelPolicy, "3", "1", 1), l.release("release", audit.Unchecked))
		}},
		"the policy of another key": {"is not in force", "", func(l *made) uint64 {
			return l.proposeTo(panelPolicy, l.release("other", audit.Unchecked))
		}},
		"a policy that was replaced": {"is not in force", "", func(l *made) uint64 {
			l.putInForce(`{}`)
			l.now = l.now.Add(2 * time.Minute)
			return l.proposeTo(panelPolicy, l.release("release", audit.Unchecked))
		}},
		"approvers who generate a key": {"something other than a release", "", func(l *made) uint64 {
			return l.proposeTo(panelPolicy, l.proposal(nil))
		}},
		"an officer who is not an approver": {"no officer signed this", "", func(l *made) uint64 {
			raw := l.release("release", audit.Unchecked)
			l.proposeTo(panelPolicy, raw)
			return l.approve(raw, 0)
		}},
		"one vote without a policy": {"only 1 approvals of 2", "too few approvals", func(l *made) uint64 {
			_, _, _, grant := l.decide(l.release("release", audit.Unchecked), l.cliVoter(2))
			return grant
		}},
		"a signature by another key": {"for signatures of files by the key", "", func(l *made) uint64 {
			return l.signFile("another key", l.approvedRelease(audit.Unchecked), audit.Unchecked)
		}},
		"a check that no approver signed": {"no approver signed that", "", func(l *made) uint64 {
			return l.signFile(releaseKey, l.approvedRelease(audit.Unchecked), audit.CheckedByApprovers)
		}},
		"a builder that agrees with itself": {"is the requester", "", func(l *made) uint64 {
			return l.signFile(releaseKey, [32]byte{}, audit.CheckedByBuilder("acme:0123456789abcdef"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newMade(t, nil)
			l.putInForce(panelPolicy)
			index := story.do(l)

			_, err := integrity.Ledger(t.Context(), l.source().VerifySource(), nil)
			broken(t, index, story.says, l.finish())

			want := cmp.Or(story.audit, story.says)
			if v, ok := errors.AsType[*audit.Violation](err); !ok || v.Index != index || !strings.Contains(v.What, want) {
				t.Errorf("audit verify: %v; want entry %d and %q", err, index, want)
			}
		})
	}
}

func TestVerifierTellsCheckedHashesFromStatedOnes(t *testing.T) {
	l := newMade(t, nil)
	l.putInForce(panelPolicy)
	l.signFile(releaseKey, l.approvedRelease(audit.CheckedByApprovers), audit.CheckedByApprovers)
	l.signFile(releaseKey, [32]byte{}, audit.CheckedByServer)
	l.signFile(releaseKey, [32]byte{}, audit.Unchecked)

	out := program.Must(t, nil, program.Verifier(t), "--any-ledger", l.finish())
	expect.Contains(t, "the report", out, "2 checked by somebody besides the requester, 1 only stated")
}
