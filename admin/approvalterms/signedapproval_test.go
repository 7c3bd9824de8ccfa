package approvalterms_test

import (
	"crypto"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/internal/pgptrailer"
	"chancery/test/kit/expect"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var asked = time.Date(2030, 6, 1, 12, 0, 0, 0, time.UTC)

// attributes returns the CMS signed attributes of a file, with a signing time for each that is given.
func attributes(file string, times ...time.Time) []byte {
	type attribute struct {
		ID     asn1.ObjectIdentifier
		Values []any `asn1:"set"`
	}

	digest := sha256.Sum256([]byte(file))
	all := []attribute{{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 4}, []any{digest[:]}}}
	for _, at := range times {
		all = append(all, attribute{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 5}, []any{at}})
	}
	return must(asn1.MarshalWithParams(all, "set"))
}

func openPGP(file string, kind byte, at time.Time) []byte {
	h := sha256.New()
	h.Write([]byte(file))
	trailer := pgptrailer.Trailer{Type: kind, Algorithm: pgptrailer.ECDSA, Hash: crypto.SHA256, Time: uint32(at.Unix())}
	return slices.Concat(must(pgptrailer.Save(h)), trailer.Bytes())
}

// court has the officers alice and bob, of whom bob alone approves for the key release. The officers approve for the key other.
type court struct {
	approvalterms.Evaluator
	userList quorum.UserList
	people   []*admin.OfficerKey
	tree     approvalterms.Tree
}

func newCourt() *court {
	c := &court{userList: quorum.UserList{Quorum: 2}}
	for _, name := range []string{"alice", "bob"} {
		key := must(admin.NewOfficerKey(name))
		c.people = append(c.people, key)
		c.userList.Officers = append(c.userList.Officers, must(key.Officer()))
	}

	entry := func(key string, approvers *quorum.Panel) signlimit.Entry {
		a := signlimit.Allowance{Keys: []string{key}, PerHour: 10, Use: signlimit.Signatures, Approval: true, Checked: true}
		a.Approvers = approvers
		return signlimit.Entry{Version: 1, Allowances: []signlimit.Allowance{a}}
	}
	c.SigningLimits = must(signlimit.NewSet(signlimit.Entries{
		"signing release": entry("release", &quorum.Panel{People: []string{"bob"}, Need: 1}),
		"signing other":   entry("other", nil),
	}))
	c.Clock = signlimit.SignerClock(asked.Add(time.Hour))
	c.Tenure = quorum.TenureOf(c.userList.Digest())

	for _, m := range [][]byte{attributes("one"), []byte("DSSEv1 two"), openPGP("three", pgptrailer.Binary, asked)} {
		must(c.tree.Add(m))
	}
	return c
}

// signedApproval returns that for a leaf of the tree, with the votes of some people.
func (c *court) signedApproval(leaf int64, checkedBy string, voters ...*admin.OfficerKey) *approvalterms.SignedApproval {
	parameters := must(approvalterms.With([]byte("{}"), approvalterms.Terms{Signatures: must(c.tree.Signatures("signing release"))}))
	votes := c.votes(parameters, checkedBy, voters...)
	return must(c.tree.Prove(approvalterms.SignedApproval{Votes: votes, Parameters: parameters}, leaf))
}

func (c *court) votes(parameters []byte, checkedBy string, voters ...*admin.OfficerKey) quorum.SignedApproval {
	draft := admin.Terms{UserListDigest: c.userList.Digest(), PolicyDigest: c.userList.PolicyDigest()}
	acts := []string{"sign-release release checked-by " + checkedBy}

	votes := quorum.SignedApproval{UserList: c.userList}
	votes.Proposal = must(draft.Draft(admin.SignRelease, acts, parameters, quorum.AdminToken, asked, time.Hour).Encode())
	for i, key := range voters {
		votes.Votes = append(votes.Votes, quorum.VoteRecord{
			Officer: key.Name, SPKI: must(key.Officer()).SPKI, Decision: quorum.Approve,
			Signature: must(key.SignVote(quorum.Approve, votes.Proposal)), Leaf: uint64(i),
		})
	}
	return votes
}

func (c *court) byBob(leaf int64) *approvalterms.SignedApproval {
	return c.signedApproval(leaf, "approvers", c.people[1])
}

func (c *court) sign(key string, message []byte, w *approvalterms.SignedApproval) (*approvalterms.Use, error) {
	verdict := must(c.SigningLimits.Check(signlimit.Request{Key: key, Form: signlimit.OfSignature, Messages: [][]byte{message}}, c.Clock))
	return c.Check(key, verdict.SignedApprovals[0], message, w)
}

func TestOnlyApprovedFilesAreSigned(t *testing.T) {
	c := newCourt()
	now := c.Clock.Now

	for _, try := range []struct {
		name    string
		leaf    int64
		message []byte
		reason  string
	}{
		{"attributes with a time", 0, attributes("one", now), ""},
		{"a text", 1, []byte("DSSEv1 two"), ""},
		{"OpenPGP at a later time", 2, openPGP("three", pgptrailer.Binary, now), ""},
		{"another file", 0, attributes("evil", now), "not among the approved"},
		{"a file under the index of another", 1, attributes("one", now), "not among the approved"},
		{"another type of OpenPGP", 2, openPGP("three", pgptrailer.Text, now), "not among the approved"},
		{"a time before the request", 0, attributes("one", asked.Add(-time.Hour)), "signing time"},
		{"a time in the future", 2, openPGP("three", pgptrailer.Binary, now.Add(time.Hour)), "signing time"},
		{"two times", 0, attributes("one", now, asked), "twice"},
	} {
		use, err := c.sign("release", try.message, c.byBob(try.leaf))
		expect.Outcome(t, try.name, err, try.reason)
		if err == nil {
			expect.Equal(t, "the index of "+try.name, use.Index, try.leaf)
		}
	}
}

func TestOnlyTheApproversOfTheSigningLimitDecide(t *testing.T) {
	c := newCourt()
	edited := c.byBob(0)
	edited.Parameters = []byte("{}")

	for _, try := range []struct {
		name, key      string
		signedApproval *approvalterms.SignedApproval
		reason         string
	}{
		{"no signed approval", "release", nil, "there is none"},
		{"an officer who is no approver", "release", c.signedApproval(0, "approvers", c.people[0]), "no voting officer"},
		{"files that nobody has checked", "release", c.signedApproval(0, "nobody", c.people[1]), "nobody has checked"},
		{"other parameters", "release", edited, "not those that were signed"},
		{"the warrant of another key", "other", c.signedApproval(0, "approvers", c.people...), "for another key"},
		{"the people of another CA", "release", newCourt().byBob(0), "not those in force"},
	} {
		_, err := c.sign(try.key, attributes("one"), try.signedApproval)
		expect.Error(t, try.name, err, try.reason)
	}
}

func TestSignedApprovalOutlastsItsRequestByADay(t *testing.T) {
	c := newCourt()
	for after, reason := range map[time.Duration]string{-time.Hour: "valid from", 25 * time.Hour: "", 26 * time.Hour: "valid from"} {
		c.Clock.Now = asked.Add(after)
		_, err := c.sign("release", attributes("one"), c.byBob(0))
		expect.Outcome(t, "a signature after "+after.String(), err, reason)
	}
}

func TestUserIDNeedsNoSignedApproval(t *testing.T) {
	use, err := newCourt().sign("release", openPGP("Releases", pgptrailer.Certification, asked), nil)
	expect.Outcome(t, "its signature", err, "")
	expect.Equal(t, "what it spends", use, nil)
}

func TestActionsApproveOnlyTheirOwnKind(t *testing.T) {
	forAHost := []signlimit.Approved{{Issuer: "root", CA: "a", Lifetime: 1, Subject: []byte{0x30, 0}}}
	signatures := must(newCourt().tree.Signatures("signing release"))

	expect.Outcome(t, "a certificate", approvalterms.Terms{Certificates: forAHost}.Check(admin.IssueCertificate), "")
	expect.Error(t, "it as a CA", approvalterms.Terms{Certificates: forAHost}.Check(admin.MakeIssuer), "of this kind")
	expect.Error(t, "it in a release", approvalterms.Terms{Certificates: forAHost}.Check(admin.SignRelease), "at most 0")
	expect.Error(t, "signatures with a key", approvalterms.Terms{Signatures: signatures}.Check(admin.GenerateKey),
		"cannot approve signatures")
}

// Whatever comes as a signed approval, only a message with an approved leaf is signed.
func FuzzSignedApproval(f *testing.F) {
	c := newCourt()
	f.Add(attributes("one", asked), must(json.Marshal(c.byBob(0))))
	f.Add(openPGP("three", pgptrailer.Binary, asked), must(json.Marshal(c.byBob(2))))

	f.Fuzz(func(t *testing.T, message, encoded []byte) {
		var alone approvalterms.Tree
		_, unreadable := alone.Add(message)

		var w *approvalterms.SignedApproval
		_ = json.Unmarshal(encoded, &w) // what could be read is tried too
		use, _ := c.sign("release", message, w)
		if use != nil && (unreadable != nil || use.Index < 0 || use.Index > 2) {
			t.Errorf("%x was signed as leaf %d", message, use.Index)
		}
	})
}

func TestTreeRefusesMalformedMessagesAndUnknownLeaves(t *testing.T) {
	tree := newCourt().tree
	_, err := tree.Add(attributes("four", asked, asked))
	expect.Error(t, "Add with two signing times", err, "is there twice")

	expect.Boundary(t, "the leaf to prove", 2, 3, func(leaf int64) error {
		_, err := tree.Prove(approvalterms.SignedApproval{}, leaf)
		return err
	})
}

func TestParseUseLimitsTheIndex(t *testing.T) {
	for index, want := range map[int64]bool{math.MaxInt32: true, math.MaxInt32 + 1: false} {
		_, ok := approvalterms.ParseUse(approvalterms.Use{Index: index}.Name(), make([]byte, sha256.Size))
		expect.Equal(t, fmt.Sprint("whether ParseUse accepts the index ", index), ok, want)
	}
}

func TestUnreadableSignedApprovalIsRefused(t *testing.T) {
	_, err := newCourt().sign("release", attributes("one"), &approvalterms.SignedApproval{})
	expect.ErrorIs(t, "signing", err, quorum.ErrProposal)
}

func TestSensitiveUsageOfAnUnreadableCertificateNeedsAnApproval(t *testing.T) {
	_, err := newCourt().Check("issuing", signlimit.NeededSignedApproval{Because: signlimit.SensitiveUsage}, []byte("damaged"), nil)
	expect.Error(t, "Check", err, "signs a certificate with this usage (")
}

func TestTermsOfANewerVersionApproveNothing(t *testing.T) {
	c := newCourt()
	parameters := []byte(`{"terms":{"newer":1}}`)
	w := &approvalterms.SignedApproval{Votes: c.votes(parameters, "approvers", c.people[1]), Parameters: parameters}

	_, err := c.sign("release", attributes("one"), w)
	expect.Error(t, "sign", err, "this version cannot read them")
}
