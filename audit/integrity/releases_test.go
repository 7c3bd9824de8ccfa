package integrity

import (
	"fmt"
	"testing"
	"time"

	"chancery/audit"
)

const bobApproves = `{"approvers": {"people": ["alice", "bob"], "need": 1}}`

func policyDigest(document string) [32]byte {
	return audit.Digest("policy", []byte("signing\x00k\x00"+document))
}

func (l *testLog) setPolicy(document string) {
	row := PolicyRow{Kind: signingPolicy, Name: "k", Digest: policyDigest(document)}
	row.Leaf = l.granted("", audit.OpPolicy, tags{
		audit.TagPolicyKind: row.Kind, audit.TagPolicyName: row.Name, audit.TagState: "active", audit.TagSubject: row.Digest,
	})
	l.policies = []PolicyRow{row}
}

func (l *testLog) requestRelease(file, policy string) {
	l.request(fmt.Sprintf("sign-release k %x %s - - server", hashOf("k"), file), tags{audit.TagApprovers: policy})
}

func signedRelease(l *testLog) {
	const act = "policy signing k active %x"
	l.begin(fmt.Sprintf(act, policyDigest(bobApproves)), fmt.Sprintf(act, policyDigest("{}")))
	l.setPolicy(bobApproves)

	l.requestRelease("first", bobApproves)
	grant := l.grant(l.approve("bob"))
	index := l.intent("signature", audit.OpCMS, tags{audit.TagGrant: grant, audit.TagKey: hashOf("k"), audit.TagRequester: "ci"})
	l.done("", audit.OpCMS, index, nil)
}

func TestUnapprovedReleasesAreReported(t *testing.T) {
	checkTampering(t, byBoth, signedRelease, map[string]tampering{
		"claims a check": field("signature", audit.TagChecked, "approvers", "no approver signed that"),
		"checks itself":  field("signature", audit.TagChecked, "builder ci", "second builder that it names is the requester"),
		"other key":      field("signature", audit.TagKey, otherHash, "for signatures of files by the key k"),
		"other act":      field("proposal", audit.ProposalActs, listOf("retire-cluster"), "something other than a release"),
		"other policy":   field("request", audit.TagApprovers, bobApproves+" ", "is not in force for the key k"),
		"no policy":      field("request", audit.TagApprovers, nil, "too few approvals"),
		"signs a certificate": then("for signatures of files", func(l *testLog) {
			l.intent("", audit.OpCertificate, tags{audit.TagGrant: l.proposals[0].Grant, audit.TagKey: hashOf("k")})
		}),
		"policy without approvers": then("names no approvers", func(l *testLog) {
			l.setPolicy("{}")
			l.requestRelease("second", "{}")
		}),
		"malformed policy": then("names no approvers", func(l *testLog) {
			const document = `{"approvers": {"people": ["bob"], "need": "all"}}`
			*l = *newLog(l.t)
			l.begin(fmt.Sprintf("policy signing k active %x", policyDigest(document)))
			l.setPolicy(document)
			l.requestRelease("first", document)
		}),
		"policy replaced a minute ago": then("", func(l *testLog) {
			l.setPolicy("{}")
			l.now = today.Add(time.Minute)
			l.requestRelease("second", bobApproves)
		}),
		"replaced policy": then("is not in force for the key k", func(l *testLog) {
			l.setPolicy("{}")
			l.now = today.Add(61 * time.Second)
			l.requestRelease("second", bobApproves)
		}),
	})
}

func TestChangedPolicyRowsAreReported(t *testing.T) {
	checkTampering(t, byBoth, signedRelease, map[string]tampering{
		"changed": then("other than the one the officers approved", func(l *testLog) { l.policies[0].Digest = otherHash }),
		"deleted": then("has 0 policies in force", func(l *testLog) { l.policies = nil }),
	})
}

func TestRetiredPolicyHasNoRow(t *testing.T) {
	scenario := func(l *testLog) {
		const act = "policy signing k %s %x"
		l.begin(fmt.Sprintf(act, "active", policyDigest("{}")), fmt.Sprintf(act, "retired", [32]byte{}))
		l.setPolicy("{}")
		l.granted("", audit.OpPolicy, tags{audit.TagPolicyKind: signingPolicy, audit.TagPolicyName: "k", audit.TagState: "retired"})
		l.policies = nil
	}

	checkTampering(t, byBoth, scenario, map[string]tampering{
		"still in force": then("other than the one the officers approved", func(l *testLog) {
			l.policies = []PolicyRow{{Kind: signingPolicy, Name: "k", Digest: policyDigest("{}"), Leaf: 1}}
		}),
	})
}
