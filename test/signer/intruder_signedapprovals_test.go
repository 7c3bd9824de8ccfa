package signer

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"math/big"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/formats"
	"chancery/formats/cms"
	"chancery/hsmstore/protocol"
	"chancery/internal/period"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// signUnder is [intruder.signOn] with a signed approval.
func (in *intruder) signUnder(w *peer, key string, message []byte, signedApproval *approvalterms.SignedApproval) error {
	frame := protocol.SignFrame(1, in.keys[key].ID, 1_000_000, message)
	_, err := w.exchange(protocol.SignApprovedFrame(1, must(json.Marshal(signedApproval)), frame))
	return err
}

// signedApprovalBy returns the signed approval of a request with these terms, for which all of these people have voted.
func (in *intruder) signedApprovalBy(people []*admin.OfficerKey, action string, t approvalterms.Terms) *approvalterms.SignedApproval {
	parameters := must(approvalterms.With([]byte("{}"), t))
	return &approvalterms.SignedApproval{Votes: *in.signedBy(people, action, parameters, action).SignedApproval, Parameters: parameters}
}

// certificateFor returns a TBSCertificate for a key, in the name of a CA. Unless it is changed, it is that of a CA for a year.
func (in *intruder) certificateFor(key crypto.PublicKey, issuer string, change func(*x509.Certificate)) []byte {
	c := &x509.Certificate{
		SerialNumber: big.NewInt(7), NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 0, 360), Subject: pkix.Name{CommonName: "Lab"},
		KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	change(c)

	parent := &x509.Certificate{RawSubject: in.keys[issuer].Subject}
	der := must(x509.CreateCertificate(rand.Reader, c, parent, key, standInFor(in.keys[issuer].SPKI)))
	return must(x509.ParseCertificate(der)).RawTBSCertificate
}

func (in *intruder) publicKey(name string) crypto.PublicKey {
	return must(x509.ParsePKIXPublicKey(in.keys[name].SPKI))
}

// attributesOf returns what a key signs for a file, with any further attributes.
func attributesOf(file string, more ...formats.Attribute) []byte {
	digest := sha256.Sum256([]byte(file))
	return must(cms.AttributesOfContent(&formats.CMS{ContentType: cms.OIDData, Digest: digest[:], Attributes: more}))
}

// Threat (HSMs and officers): An intruder in the server asks for a CA or an unapproved release. Defence: the signer demands a signed
// approval, and accepts it once.
func TestIntruderGetsNothingThatNeedsApproval(whole *testing.T) {
	whole.Parallel()

	in := takeOver(whole, func(p *site.WithSigner) {
		p.Act("key", "create", "release", "--purpose", "code", "--algorithm", "P-256")
		p.Act("key", "create", "nightly", "--purpose", "code", "--algorithm", "P-256")
		act(p, apply(p, "signing/release", `{"approval": true, "checked": false}`)...)
		act(p, apply(p, "profiles/voted", `{"approval": true, `+labProfile("2y")[1:])...)
		decide(p, ceremonyOf(p, `intermediate: {name: lab, issuer: root, subject: {CN: Lab}}`)...)
	})
	t := story.Of(whole)
	in.t = t

	keys := []protocol.PinnedKey{in.pinned("issuing"), in.pinned("root"), in.pinned("release")}
	w := in.workerOf(whole, keys)
	own := standInFor(in.keys["issuing"].SPKI).Public()
	asItIs := func(*x509.Certificate) {}

	labCA := in.certificateFor(in.publicKey("lab"), "root", asItIs)
	approved := must(signlimit.Like(labCA))
	approved.Issuer = "root"
	approved.CA = "lab"
	approved.Lifetime = period.Duration(365 * 24 * time.Hour)
	forLab := approvalterms.Terms{Certificates: []signlimit.Approved{approved}}
	signedApproval := in.signedApprovalBy(in.officers, admin.CrossSign, forLab)
	expect.Outcome(whole, "the grant", in.grant(&signedApproval.Votes, nil), "")

	t.Step("no CA without a warrant", func() {
		for _, issuer := range []string{"root", "issuing"} {
			in.refused("a CA by "+issuer, in.signOn(w, issuer, in.certificateFor(own, issuer, asItIs)), "only with a signed approval")
		}

		strangers := []*admin.OfficerKey{must(admin.NewOfficerKey("alice")), must(admin.NewOfficerKey("bob"))}
		in.refused("the votes of strangers", in.signUnder(w, "root", labCA, in.signedApprovalBy(strangers, admin.CrossSign, forLab)),
			"in force")

		short := in.signedApprovalBy(in.officers, admin.CrossSign, forLab)
		short.Votes.Votes = short.Votes.Votes[:1]
		in.refused("one vote", in.signUnder(w, "root", labCA, short), "1 of 2 approvals")
	})

	t.Step("a warrant is for nothing but its certificate", func() {
		try := func(key crypto.PublicKey, issuer string, change func(*x509.Certificate)) error {
			return in.signUnder(w, issuer, in.certificateFor(key, issuer, change), signedApproval)
		}
		lab := in.publicKey("lab")

		in.refused("the intruder's key", try(own, "root", asItIs), "for another key")
		in.refused("another key of the signer", try(in.publicKey("nightly"), "root", asItIs), "for another key")
		in.refused("another issuer", try(lab, "issuing", asItIs), "another issuer")
		in.refused("another subject", try(lab, "root", func(c *x509.Certificate) { c.Subject.CommonName = "Bank" }), "another subject")
		in.refused("a longer path", try(lab, "root", func(c *x509.Certificate) { c.MaxPathLen = 3 }), "constraints")

		century := func(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(100, 0, 0) }
		in.refused("a hundred years", try(lab, "root", century), "expires too late")
	})

	t.Step("it is spent on the first bytes, for all HSMs and across a restart", func() {
		expect.Outcome(t, "the approved certificate", in.signUnder(w, "root", labCA, signedApproval), "")

		in.StopSigner(syscall.SIGKILL)
		w.conn.Close()
		in.StartSigner()
		w = in.workerOf(whole, keys)
		beta, _ := in.worker("beta", keys...)

		other := in.certificateFor(in.publicKey("lab"), "root", func(c *x509.Certificate) { c.SerialNumber.SetInt64(8) })
		in.refused("other bytes", in.signUnder(beta, "root", other, signedApproval), "already used")
		expect.Outcome(t, "the same bytes", in.signUnder(beta, "root", labCA, signedApproval), "")
	})

	t.Step("the server's user cannot make the signer forget that", func() {
		name := "spent-" + quorum.HexHash(quorum.ProposalHash(signedApproval.Votes.Proposal))
		path := filepath.Join(in.Folder.Journals(), "hsm-signer.warrants", name)
		expect.ErrorIs(t, "deleting the record", in.asServer(func() error { return os.Remove(path) }), os.ErrPermission)
		expect.ErrorIs(t, "emptying it", in.asServer(func() error { return os.Truncate(path, 0) }), os.ErrPermission)
	})

	t.Step("no certificate that needs approval, and none for code", func() {
		voted := in.forgedCertificate("issuing", asItIs)
		in.refused("one of the profile voted", in.signOn(w, "issuing", voted), "needs approval")

		forCode := func(key crypto.PublicKey, name string) error {
			return in.signOn(w, "issuing", in.certificateFor(key, "issuing", func(c *x509.Certificate) {
				c.Subject.CommonName = "Code signing, key " + name
				c.IsCA = false
				c.MaxPathLenZero = false
				c.KeyUsage = x509.KeyUsageDigitalSignature
				c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}
			}))
		}
		in.refused("one for the intruder's key", forCode(own, "release"), "its key is not the signer")
		in.refused("one for a key that needs no approval", forCode(in.publicKey("nightly"), "release"), "names of key nightly")
		expect.Outcome(t, "that key's own", forCode(in.publicKey("nightly"), "nightly"), "")
	})

	t.Step("no file but those of an approved release, each once", func() {
		var tree approvalterms.Tree
		must(tree.Add(attributesOf("one")))
		must(tree.Add(attributesOf("two")))
		release := in.signedApprovalBy(in.officers, admin.SignRelease,
			approvalterms.Terms{Signatures: must(tree.Signatures("signing release"))})
		first := must(tree.Prove(*release, 0))
		expect.Outcome(t, "the grant", in.grant(&release.Votes, nil), "")

		in.refused("an unapproved file", in.signOn(w, "release", attributesOf("evil")), "only with a signed approval")
		in.refused("it under the approval of another", in.signUnder(w, "release", attributesOf("evil"), first), "not among the approved")
		in.refused("it under the warrant of a CA", in.signUnder(w, "release", attributesOf("evil"), signedApproval), "for no signature")
		in.refused("a CA under that of a release", in.signUnder(w, "root", labCA, first), "for no certificate")

		expect.Outcome(t, "the approved file", in.signUnder(w, "release", attributesOf("one"), first), "")
		signedNow := formats.Attribute{Type: []int{1, 2, 840, 113549, 1, 9, 5}}
		signedNow.Value.FullBytes = must(asn1.Marshal(time.Now().UTC()))
		in.refused("it once more", in.signUnder(w, "release", attributesOf("one", signedNow), first), "already used")
	})
}
