package admin_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/test/kit/expect"
)

func TestMalformedParametersAreRefusedWithTheirCause(t *testing.T) {
	n := newNode(t, func(cfg *admin.Config, _ *admin.Action) { cfg.SignerTerms = webLimits{} })
	notUTF8 := quorum.UserList{RPID: "\xff"}

	for reason, err := range map[string]error{
		"parameters: not a JSON object: json":   errorOf(admin.WithReason([]byte(`[]`), "why")),
		"reason: json":                          errorOf(admin.WithReason([]byte(`{}`), "\xff")),
		"parameters: not valid JSON":            errorOf(n.WithTerms(t.Context(), testAction, []byte(`{`))),
		`parameters: not a JSON object: "[]"`:   errorOf(n.WithTerms(t.Context(), testAction, []byte(`[]`))),
		"the parameters do not fit this action": errorOf(admin.DecodeParameters[admin.Why]([]byte(`{"other":1}`))),
		`unknown object member name "other"`:    errorOf(admin.UserListActs([]byte(`{"other":1}`))),
		"invalid UTF-8":                         errorOf(admin.ChangeParameters(n.userList, notUTF8)),
	} {
		expect.Error(t, "malformed parameters", err, reason)
	}
}

func TestMalformedSignedRequestIsRefusedWithItsCause(t *testing.T) {
	n := newNode(t, nil)
	ask := n.signedByCyd(newKey)
	ask.Proposal = ask.Proposal[:len(ask.Proposal)/2]
	expect.Error(t, "half a proposal", errorOf(n.Propose(t.Context(), ask)), errorOf(quorum.DecodeProposal(ask.Proposal)).Error())

	n = newNode(t, func(_ *admin.Config, action *admin.Action) {
		action.Acts = func(context.Context, []byte) ([]string, error) { return nil, nil }
	})
	unsigned := errorOf(n.Propose(t.Context(), newKey))
	expect.Error(t, "a request without acts", errorOf(n.Propose(t.Context(), n.signedByCyd(newKey))), unsigned.Error())

	ask = newKey
	ask.Signature = []byte{1}
	expect.Error(t, "a signature without an officer", errorOf(n.Propose(t.Context(), ask)), "must name its officer")
}

func TestActOfASubordinateHasTheHashOfALongList(t *testing.T) {
	longest := strings.Repeat("a", quorum.MaxAct/4)
	hash := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(longest+"a")))

	for name, want := range map[string]string{longest: longest, longest + "a": hash} {
		_, got, _ := strings.Cut(admin.SubordinateParameters{Permit: []string{name}}.Act(), " permit ")
		expect.Equal(t, "the permitted names", got, want)
	}
}

func TestActOfACertificateMentionsOnlyChosenNames(t *testing.T) {
	p := admin.IssueParameters{Profile: "web", Issuer: "issuing"}
	plain := fmt.Sprintf("issue-certificate web issuing %x", sha256.Sum256(nil))
	expect.Equal(t, "the act without names", p.Act(), plain)

	p.Names = []string{"dns:www.example"}
	expect.Contains(t, "the act with names", p.Act(), plain+" names ")
}

func TestGenesisWithUnreadableActsIsNotResumed(t *testing.T) {
	genesis := audit.Leaf{Kind: audit.KindGenesis, Fields: audit.Fields{{Tag: audit.TagActs, Value: []byte{0, 9, 'a'}}}}
	expect.ErrorIs(t, "ResumeGenesis", errorOf(admin.ResumeGenesis(genesis, nil)), audit.ErrLeaf)
}

func TestRequestThatIsNotJSONIsRefusedAsSuch(t *testing.T) {
	err := newNode(t, nil).Check(t.Context(), admin.Ask{Action: testAction, Parameters: []byte(`{`)})
	expect.Error(t, "Check", err, "parameters: not valid JSON")
}
