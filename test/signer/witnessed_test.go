package signer

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/cosign"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/witnessed"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// addWitnesses serves some witnesses, introduces a running CA to them, and restarts its server with them in the settings.
func addWitnesses(p *site.WithSigner, witnesses ...*fakewitness.Witness) {
	var logKeys []note.Verifier
	for line := range strings.Lines(program.Must(p.T, nil, p.Bin, "audit", "keys", "--config", p.Config)) {
		logKeys = append(logKeys, must(note.NewVerifier(strings.Fields(line)[0])))
	}

	urls := map[string]string{}
	for _, w := range witnesses {
		w.Trust(logKeys...)
		server := httptest.NewServer(w)
		p.T.Cleanup(server.Close)
		urls[w.Key()] = server.URL
	}

	p.S.Stop()
	p.Write("chancery.yaml", strings.Replace(p.S.ReadFile(p.Config), "ledger:\n", site.WitnessSettings(urls), 1))
	p.Start()
}

// demand returns the command by which some keys sign only what all of some witnesses have seen.
func demand(p *site.WithSigner, keys []string, witnesses ...*fakewitness.Witness) []string {
	var listed []string
	for _, w := range witnesses {
		listed = append(listed, w.Key())
	}

	rules := map[string]any{}
	for _, key := range keys {
		rules[key] = map[string]any{"witnesses": listed}
	}
	return apply(p, "server/witnessed", string(must(json.Marshal(map[string]any{"keys": rules}))))
}

func TestKeySignsOnlyWhatWitnessesHaveSeen(whole *testing.T) {
	whole.Parallel()
	p := site.NewWithSigner(whole)
	t := story.Of(whole)
	one, two := fakewitness.New("one.example"), fakewitness.NewMLDSA("two.example")

	p.Found()
	addWitnesses(p, one, two)
	p.Act("key", "create", "release", "--purpose", "code", "--algorithm", "P-256")
	p.Act("key", "create", "images", "--purpose", "digest", "--algorithm", "P-256")

	files := 0
	sign := func() (out string, code int) {
		files++
		return p.Try("sign", p.Write(fmt.Sprint(files, ".txt"), fmt.Sprint(files)), "--key", "release")
	}
	expectSigns := func() {
		t.Helper()
		if out, code := sign(); code != 0 {
			t.Errorf("sign: exit code %d, want 0\n%s", code, out)
		}
	}
	signDigests := func() error {
		digests := [][]byte{make([]byte, 32), []byte(rand.Text() + "123456"), []byte(rand.Text() + "123456")}
		return post(p, "/api/v1/sign/batched", map[string]any{"key": "images", "hash": "sha256", "digests": digests}, nil)
	}

	t.Step("what could never work is refused before the vote", func() {
		for reason, command := range map[string][]string{
			"is not in the configuration file": demand(p, []string{"release"}, fakewitness.New("three.example")),
			"there is no such key":             demand(p, []string{"releases"}, one),
			"is for checkpoint":                demand(p, []string{"checkpoint-alpha"}, one),
			"NAME+ID+KEY":                      apply(p, "server/witnessed", `{"keys": {"root": {"witnesses": ["one.example"]}}}`),
		} {
			out, _ := p.Try(command...)
			expect.Contains(t, "the refusal", out, reason)
		}
	})

	t.Step("officers read what they demand", func() {
		_, shown := decide(p, demand(p, []string{"root", "release", "images"}, one, two)...)
		expect.Contains(t, "the request", shown, "what is in the audit log and cosigned by 2 of these witnesses: "+one.Key())
		p.Says(0, "it signs only what 2 of these have seen: one.example+", "key", "show", "release")
		expectSigningLimitsInStep(p)
	})

	t.Step("the keys sign files, batches, a CSR, and certificates under a warrant", func() {
		expectSigns()
		expect.ErrorIs(t, "a batch of digests", signDigests(), nil)
		p.Run(0, "ca", "csr", "root", "--out", filepath.Join(p.Dir, "root.csr"))
		decide(p, "ca", "sign", "mesh", "--csr", newCSR(p, "Mesh"), "--issuer", "root", "--permit", "dns:mesh.example", "--valid-for", "1y")
	})

	t.Step("a new version of a key and a new root have the witnesses too", func() {
		p.Act("key", "rotate", "release")
		expect.Equal(t, "the quorum of release.v2", p.Key("release.v2").Witnesses.Quorum, 2)
		expectSigns()

		decide(p, "ca", "rotate", "root", "--one-vote")
		expect.Equal(t, "the quorum of root-2", p.Key("root-2").Witnesses.Quorum, 2)
	})

	var waiting string
	t.Step("without a witness they sign nothing, and the other keys go on", func() {
		waiting = ask(p, "ca", "sign", "lab", "--csr", newCSR(p, "Lab"), "--issuer", "root-2", "--permit", "dns:lab.example",
			"--valid-for", "1y")
		two.Fail(http.StatusBadGateway)
		out, _ := sign()
		expect.Contains(t, "sign", out, "signs only what its witnesses have seen")
		expect.Error(t, "a batch of digests", signDigests(), "signs only what its witnesses have seen")

		await.Until(t, "the status names the key and the witness", func() bool {
			out, _ := p.Try("status")
			return strings.Contains(out, "root signs only what its witnesses have seen, and too few of them answer (witness two.example")
		})
		p.Certificate("unwitnessed")
	})

	t.Step("a request for a CA keeps its votes", func() {
		for _, officer := range []string{"alice", "bob"} {
			p.Try(append([]string{"approve", "sign", waiting}, as(p, officer)...)...)
		}
		p.Says(0, "witness two.example", "approve", "show", waiting)
	})

	t.Step("officers can do without the witness that has gone", func() {
		_, shown := decide(p, demand(p, []string{"root", "release"}, one)...)
		expect.Contains(t, "the request", shown, "key images signs WITHOUT witnesses")

		expectSigns()
		expect.ErrorIs(t, "a batch of digests", signDigests(), nil)
		out, _ := p.Try("status")
		expect.Lacks(t, "the status", out, "signs only what")

		await.Until(t, "the request that has waited is done", func() bool {
			var request site.Outcome
			p.Get("approvals/"+waiting, &request)
			return request.State == "done"
		})
	})

	t.Step("the signer has refused nothing, and the log verifies", func() {
		expectSigningLimitsInStep(p)
		p.VerifyAll()
	})
}

func TestRecoveryNeedsNoWitnessAndKeepsTheRule(whole *testing.T) {
	whole.Parallel()
	b := newBackedUp(whole)
	t := story.Of(whole)
	one := fakewitness.New("one.example")
	addWitnesses(b.WithSigner, one)
	act(b.WithSigner, demand(b.WithSigner, []string{"root"}, one)...)

	backups := filepath.Join(b.Dir, "backups")
	var last *x509.RevocationList
	t.Step("the root's CRLs are witnessed", func() {
		decide(b.WithSigner, "ca", "sign", "mesh", "--csr", newCSR(b.WithSigner, "Mesh"), "--issuer", "root",
			"--permit", "dns:mesh.example", "--valid-for", "1y")
		b.Run(0, "backup")
		program.Must(t, nil, "cp", "-a", backups, backups+".old")

		decide(b.WithSigner, "ca", "revoke", "mesh", "--cause", "superseded", "--reason", "a test")
		await.Until(t, "the CRL has the revocation", func() bool {
			last = b.S.CRL("root")
			return len(last.RevokedCertificateEntries) == 1
		})
	})

	t.Step("a recovery publishes the revocations of the journal while the witness is away", func() {
		one.Fail(http.StatusBadGateway)
		b.S.Kill()
		b.StopSigner(syscall.SIGTERM)
		b.lose("database/*", "backups")
		program.Must(t, nil, "mv", backups+".old", backups)
		b.recover()
		b.resume(2)

		expect.Equal(t, "the revocations in the root's CRL", len(b.S.CRL("root").RevokedCertificateEntries), 1)
		expect.Equal(t, "the quorum of the root", b.Key("root").Witnesses.Quorum, 1)
	})

	t.Step("a backup needs no witness either, and the ledger of its restore has the rule", func() {
		manifests := filepath.Join(b.Dir, "manifests")
		b.Run(0, "hsm", "backup", "far", "--out", manifests)
		b.crash(2)
		b.lose("database/*", "backups/*")
		b.recover(manifests)
		b.resume(1)

		expect.Equal(t, "the quorum of the root", b.Key("root").Witnesses.Quorum, 1)
	})
}

// forgery is a log of two entries that an intruder has had cosigned: the real entry 0, and an intent.
type forgery struct {
	origin    string
	announced []byte // the message of the intent
	at        time.Time
	cosigners []*fakewitness.Witness
}

func (in *intruder) evidenceOf(genesis audit.Leaf, key string, f forgery) []byte {
	keyHash, messageHash := sha256.Sum256(in.keys[key].SPKI), sha256.Sum256(f.announced)
	intent := audit.Leaf{Kind: audit.KindIntent, Op: audit.OpCode, Ledger: genesis.Ledger, Time: f.at, Closes: audit.NoIndex}
	intent.Fields = []audit.Field{{Tag: audit.TagKey, Value: keyHash[:]}, {Tag: audit.TagTBSHash, Value: messageHash[:]}}
	e := witnessed.Evidence{Genesis: must(genesis.Encode()), Intent: must(intent.Encode())}

	first := tlog.RecordHash(e.Genesis)
	text := fmt.Sprintf("%s\n2\n%s\n", f.origin, tlog.NodeHash(first, tlog.RecordHash(e.Intent)))
	signed := text + "\n"
	for _, w := range f.cosigners {
		signed += w.Cosign(text, uint64(time.Now().Unix()))
	}

	e.Sightings = []cosign.Sighting{{Note: signed, Proof: tlog.RecordProof{first}}}
	return must(json.Marshal(e))
}

// Threat (HSMs and officers): An intruder in the server signs with a root or a release key, and leaves it out of the audit log.
// Defence: the signer demands that witnesses have seen the intent, if the officers say so.
func TestIntruderGetsNothingThatWitnessesHaveNotSeen(whole *testing.T) {
	whole.Parallel()
	one, two := fakewitness.New("one.example"), fakewitness.NewMLDSA("two.example")

	in := takeOver(whole, func(p *site.WithSigner) {
		addWitnesses(p, one, two)
		p.Act("key", "create", "release", "--purpose", "code", "--algorithm", "P-256")
		p.Act("key", "create", "nightly", "--purpose", "code", "--algorithm", "P-256")
		act(p, demand(p, []string{"release"}, one, two)...)
	})
	t := story.Of(whole)
	in.t = t

	var genesis audit.Leaf
	readGenesis := func(_ uint64, encoded []byte) (err error) {
		genesis, err = audit.DecodeLeaf(encoded)
		return err
	}
	expect.ErrorIs(t, "reading entry 0", in.S.Database().Leaves(t.Context(), 0, 1, readGenesis), nil)

	w := in.workerOf(whole, []protocol.PinnedKey{in.pinned("release"), in.pinned("nightly")})
	release := in.keys["release"]
	message := attributesOf("a release")
	send := func(w *peer, request []byte, change func(*forgery)) error {
		f := forgery{origin: in.origin, announced: message, at: time.Now(), cosigners: []*fakewitness.Witness{one, two}}
		change(&f)
		_, err := w.exchange(protocol.SignWitnessedFrame(1, in.evidenceOf(genesis, "release", f), request))
		return err
	}
	request := protocol.SignFrame(1, release.ID, 1, message)
	asItIs := func(*forgery) {}

	t.Step("what the witnesses have cosigned is signed, and other keys need none", func() {
		expect.ErrorIs(t, "a witnessed message", send(w, request, asItIs), nil)
		expect.ErrorIs(t, "a message for another key", in.signOn(w, "nightly", message), nil)
	})

	t.Step("nothing else is", func() {
		in.refused("no evidence", in.signOn(w, "release", message), "no cosigned checkpoint")
		in.refused("another intent", send(w, request, func(f *forgery) { f.announced = attributesOf("harmless") }), "another message")
		in.refused("an old intent", send(w, request, func(f *forgery) { f.at = f.at.Add(-time.Hour) }), "not current")
		in.refused("too few witnesses", send(w, request, func(f *forgery) { f.cosigners = f.cosigners[:1] }), "it needs 2")

		ownWitness := func(f *forgery) { f.cosigners = []*fakewitness.Witness{fakewitness.New("evil.example")} }
		in.refused("their own witness", send(w, request, ownWitness), "none of its witnesses")
	})

	t.Step("no message hides behind a witnessed one, or behind a key proof", func() {
		hidden := attributesOf("malware")
		several := protocol.SignSeveralFrame(1, release.ID, 1, [][]byte{hidden, message})
		in.refused("a second message", send(w, several, asItIs), "another message")

		proof := keyuse.ProofText(genesis.Ledger, sha256.Sum256(release.SPKI), in.serials["alpha"], [32]byte{})
		_, err := w.exchange(protocol.SignSeveralFrame(1, release.ID, 1, [][]byte{hidden, proof}))
		in.refused("a message before a key proof", err, "of one kind")
	})

	t.Step("another log does not count, whatever the server calls this one", func() {
		theirs := audit.Origin("evil.example", genesis.Ledger)
		liar := *in
		liar.origin = theirs
		deceived, _ := liar.worker("beta", in.pinned("release"))
		in.refused("their own log", send(deceived, request, func(f *forgery) { f.origin = theirs }), "is of the log")
	})

	t.Step("the key does not leave, even with the officers' votes", func() {
		own := must(x509.MarshalPKIXPublicKey(must(rsa.GenerateKey(rand.Reader, 2048)).Public()))
		export := protocol.Export{Key: release.Object(), WrappingKey: own, Mechanism: protocol.ImportRSAAES}
		c := must(in.ceremony("alpha", in.approved(export.Act())))
		in.refused("an export", c.ask(protocol.CmdExport, export, nil), "so it cannot leave")
	})
}
