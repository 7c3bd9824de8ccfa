package signer

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/dbstore/tables"
	"chancery/formats/timestamp"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/rates"
	"chancery/hsmstore/protocol/statelog"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// signOn asks a worker for a signature, under an intent that the ledger does not have.
func (in *intruder) signOn(w *peer, key string, message []byte) error {
	_, err := w.exchange(protocol.SignFrame(1, in.keys[key].ID, 1_000_000, message))
	return err
}

// forgedCertificate returns a TBSCertificate in the name of a CA. Unless it is changed, the profile lab allows it.
func (in *intruder) forgedCertificate(issuer string, change func(*x509.Certificate)) []byte {
	c := &x509.Certificate{
		SerialNumber: big.NewInt(7), NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 18, 0), DNSNames: []string{"www.lab.example"},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	change(c)

	standIn := standInFor(in.keys[issuer].SPKI)
	der := must(x509.CreateCertificate(rand.Reader, c, &x509.Certificate{RawSubject: in.keys[issuer].Subject}, standIn.Public(), standIn))
	return must(x509.ParseCertificate(der)).RawTBSCertificate
}

// standInFor returns a key on the same curve, so that what it signs names the same algorithm.
func standInFor(spki []byte) *ecdsa.PrivateKey {
	return must(ecdsa.GenerateKey(must(x509.ParsePKIXPublicKey(spki)).(*ecdsa.PublicKey).Curve, rand.Reader))
}

func (in *intruder) forgedSSHCertificate(principal, command string) []byte {
	c := &ssh.Certificate{
		Nonce: make([]byte, 32), Key: newSSHKey(), Serial: 7, CertType: ssh.UserCert, ValidPrincipals: []string{principal},
		ValidAfter: uint64(time.Now().Unix()), ValidBefore: uint64(time.Now().Add(time.Hour).Unix()),
		SignatureKey: must(ssh.NewPublicKey(must(x509.ParsePKIXPublicKey(in.keys["ssh-user"].SPKI)))),
	}
	c.CriticalOptions = map[string]string{"force-command": command}

	unsigned := c.Marshal()
	return unsigned[:len(unsigned)-4]
}

// forgedTimestamp returns the signed attributes of a timestamp, and its TSTInfo.
func forgedTimestamp(at time.Time) (attributes, info []byte) {
	asked := timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, sha256.Size)}}
	info = must(timestamp.Info(must(x509.ParseOID("1.2.3")), asked, at))

	type attribute struct {
		ID     asn1.ObjectIdentifier
		Values []any `asn1:"set"`
	}
	digest := sha256.Sum256(info)
	contentType := attribute{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 3}, []any{timestamp.ContentType}}
	messageDigest := attribute{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 4}, []any{digest[:]}}
	return must(asn1.MarshalWithParams([]attribute{contentType, messageDigest}, "set")), info
}

// deliverSigningLimits shows the signer the grant of a change for which these people have voted, after an edit of its parameters.
func (in *intruder) deliverSigningLimits(people []*admin.OfficerKey, change signlimit.Entries, edit func([]byte) []byte) error {
	parameters := must(approvalterms.With([]byte("{}"), approvalterms.Terms{SigningLimits: change}))
	m := in.signedBy(people, admin.SetSigningLimits, parameters, quorum.SetSigningLimitsAct())

	return in.grant(m.SignedApproval, edit(parameters))
}

// Threat (HSMs and officers): An intruder in the server asks for 100 years or a foreign name. Defence: the signer enforces signing
// limits.
func TestIntruderStaysBelowTheSigningLimits(whole *testing.T) {
	whole.Parallel()

	var wide signlimit.Entries // from the time when the profile lab allowed four years
	in := takeOver(whole, func(p *site.WithSigner) {
		p.Act("connect", "default", "--for", "ssh", "--file", p.Write("ssh.json", deployRole))
		act(p, apply(p, "profiles/lab", labProfile("4y"))...)
		wide = signingLimitsOf(p)

		act(p, apply(p, "profiles/lab", labProfile("2y"))...)
		act(p, apply(p, "issuers/issuing", `{"ceiling": {"per_hour": 10}}`)...)
	})
	t := story.Of(whole)
	in.t = t

	keys := []protocol.PinnedKey{in.pinned("issuing"), in.pinned("root"), in.pinned("ssh-user"), in.pinned("timestamp")}
	w := in.workerOf(whole, keys)
	certificate := func(change func(*x509.Certificate)) error {
		return in.signOn(w, "issuing", in.forgedCertificate("issuing", change))
	}
	asItIs := func(*x509.Certificate) {}
	threeYears := func(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(3, 0, 0) }

	t.Step("what the officers allow is signed", func() {
		expect.Outcome(t, "a certificate", certificate(asItIs), "")
		expect.Outcome(t, "an SSH certificate", in.signOn(w, "ssh-user", in.forgedSSHCertificate("deploy", "make")), "")
	})

	t.Step("no certificate exceeds its profile", func() {
		in.refused("a hundred years", certificate(func(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(100, 0, 0) }), "its end")
		in.refused("a foreign name", certificate(func(c *x509.Certificate) { c.DNSNames = []string{"bank.example"} }), "bank.example")

		everything := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageAny} }
		in.refused("a forbidden usage", certificate(everything), "its usages")
		in.refused("a certificate by the root", in.signOn(w, "root", in.forgedCertificate("root", asItIs)), "signing limit of key root")
	})

	t.Step("what is meant for the server's own keys is for no other", func() {
		forMail := func(c *x509.Certificate) {
			c.DNSNames = nil
			c.NotAfter = time.Now().Add(time.Hour)
			c.Subject = pkix.Name{CommonName: "Document signing, key document", Locality: []string{"Anywhere"}}
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageEmailProtection}
		}
		in.refused("a certificate for mail", certificate(forMail), "its key is not the signer's")
	})

	t.Step("a key has the ceiling of its label, whatever the server calls it", func() {
		root := in.pinned("root")
		root.Name = "issuing"
		renamed, _ := in.worker("beta", root)
		in.refused("a certificate by the root", in.signOn(renamed, "root", in.forgedCertificate("root", asItIs)),
			"signing limit of key root")
	})

	t.Step("no SSH certificate exceeds its role", func() {
		in.refused("a foreign principal", in.signOn(w, "ssh-user", in.forgedSSHCertificate("root", "make")), "the name")
		in.refused("another command", in.signOn(w, "ssh-user", in.forgedSSHCertificate("deploy", "sh")), "force-command")
	})

	t.Step("no timestamp is backdated", func() {
		current, currentInfo := forgedTimestamp(time.Now())
		old, oldInfo := forgedTimestamp(time.Now().AddDate(-1, 0, 0))
		expect.Outcome(t, "one of now", in.signOn(w, "timestamp", slices.Concat(current, currentInfo)), "")
		in.refused("one of last year", in.signOn(w, "timestamp", slices.Concat(old, oldInfo)), "its time")
		in.refused("the same with the content of now", in.signOn(w, "timestamp", slices.Concat(old, currentInfo)), "with its TSTInfo")
	})

	t.Step("no message hides behind one that needs no allowance", func() {
		root := in.keys["root"]
		proof := keyuse.ProofText([32]byte(must(hex.DecodeString(in.ledger))), sha256.Sum256(root.SPKI), in.serials["alpha"], [32]byte{})
		_, err := w.exchange(protocol.SignSeveralFrame(1, root.ID, 1_000_000, [][]byte{in.forgedCertificate("root", asItIs), proof}))
		in.refused("a certificate before a key proof", err, "of one kind")
	})

	unchanged := func(parameters []byte) []byte { return parameters }
	t.Step("an older ceiling does not come back", func() {
		before := signingLimitsAtSigner(in.WithSigner)
		expect.Outcome(t, "delivering it", in.deliverSigningLimits(in.officers, wide, unchanged), "")
		expect.Equal(t, "the signer's ceilings", signingLimitsAtSigner(in.WithSigner), before)
		in.refused("three years", certificate(threeYears), "its end")
	})

	raised := signlimit.Entries{"profile lab": {Version: 9, Allowances: wide["profile lab"].Allowances}}
	t.Step("only the officers raise a ceiling", func() {
		renumber := func([]byte) []byte {
			return must(approvalterms.With([]byte("{}"), approvalterms.Terms{SigningLimits: raised}))
		}
		in.refused("an old ceiling with a new version", in.deliverSigningLimits(in.officers, wide, renumber), "not shown the parameters")

		strangers := []*admin.OfficerKey{must(admin.NewOfficerKey("alice")), must(admin.NewOfficerKey("bob"))}
		in.refused("the votes of strangers", in.deliverSigningLimits(strangers, raised, unchanged), "not those in force")
		in.refused("three years", certificate(threeYears), "its end")
	})

	t.Step("a running worker sees the officers' change at once", func() {
		expect.Outcome(t, "delivering it", in.deliverSigningLimits(in.officers, raised, unchanged), "")
		expect.Outcome(t, "three years", certificate(threeYears), "")
	})

	t.Step("a rate holds, and a new worker does not reset it", func() {
		// The hour may end at any moment, and the counts with it.
		await.Until(t, "both refusals come in the same hour", func() bool {
			hour := rates.Hour(time.Now())
			var first error
			for range 11 {
				first = certificate(asItIs)
			}

			in.StopSigner(syscall.SIGKILL)
			w.conn.Close()
			in.StartSigner()
			w = in.workerOf(whole, keys)
			second := certificate(asItIs)
			if rates.Hour(time.Now()) != hour {
				return false
			}

			expect.Error(t, "the eleventh certificate", first, "above its signing limit")
			in.refused("one more by a new worker", second, "above its signing limit")
			return true
		})
	})
}

// An intruder can make the server ask for a repeated init, whose workers are not guarded.
func TestRepeatedInitSignsNoCertificate(t *testing.T) {
	t.Parallel()
	p := site.NewWithSigner(t)
	p.Init("--designate", "far")

	changeDatabase(p, "DELETE FROM setting WHERE name = 'genesis-done'")
	changeDatabase(p, "DELETE FROM issuer WHERE name = 'issuing'")
	out := asRoot(p, 3, append(p.InitArguments(), "--designate", "far")...)
	expect.Contains(t, "init", out, "somebody has changed the database")

	db := must(tables.OpenSnapshot(t.Context(), p.Database))
	defer db.Close()
	expect.Equal(t, "the number of issuers", len(must(db.CA().Issuers(t.Context()))), 1)
}

func TestIntruderGetsNothingFromASignerWithoutSigningLimits(t *testing.T) {
	t.Parallel()
	in := takeOver(t, func(*site.WithSigner) {})
	expect.ErrorIs(t, "losing the ceilings", os.Remove(filepath.Join(in.Folder.Journals(), "hsm-signer.ceilings")), nil)

	w := in.workerOf(t, []protocol.PinnedKey{in.pinned("issuing"), in.pinned("root")})
	in.refused("a certificate", in.signOn(w, "issuing", in.forgedCertificate("issuing", func(*x509.Certificate) {})), "has no allowance")

	asCA := func(c *x509.Certificate) {
		c.BasicConstraintsValid = true
		c.IsCA = true
		c.KeyUsage = x509.KeyUsageCertSign
	}
	in.refused("a CA", in.signOn(w, "root", in.forgedCertificate("root", asCA)), "signed approval")
}

// workerOf starts a worker of alpha that lasts as long as a test.
func (in *intruder) workerOf(t testing.TB, keys []protocol.PinnedKey) *peer {
	lasting := *in
	lasting.t = t
	w, _ := lasting.worker("alpha", keys...)
	return w
}

func signingLimitsOf(p *site.WithSigner) signlimit.Entries {
	c := statelog.SigningLimitsOf(p.Folder)
	defer c.Close()

	set, _, err := c.Current()
	if err != nil {
		p.T.Fatal(err)
	}
	return set.Entries()
}
