package signer

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// Threat (HSMs and officers): An intruder in the server reads a PIN, takes a key or edits a journal. Defence: the signer has its own
// user.
func TestIntruderGetsNoPINAndNoKey(whole *testing.T) {
	whole.Parallel()
	in := takeOver(whole, func(p *site.WithSigner) { foreignKey(p, "alpha", "other", "c0ffee") })
	t := story.Of(whole)

	own := must(rsa.GenerateKey(rand.Reader, 2048))
	ownSPKI := must(x509.MarshalPKIXPublicKey(own.Public()))
	strangers := []*admin.OfficerKey{must(admin.NewOfficerKey("alice")), must(admin.NewOfficerKey("bob"))}
	root := in.keys["root"].Object()

	t.Step("the PINs cannot be read, and the signer's files not changed", func() {
		journal := filepath.Join(in.Folder.Journals(), "hsm-alpha.journal")
		read := func(path string) func() error {
			return func() error {
				_, err := os.ReadFile(path)
				return err
			}
		}

		for attempt, do := range map[string]func() error{
			"reading the PIN":          read(in.TokenFile("alpha", "pin")),
			"reading the SO PIN":       read(in.TokenFile("alpha", "so-pin")),
			"reading the token":        read(in.TokenFile("alpha", "tokens")),
			"reading the identity key": read(filepath.Join(in.Folder.Private(), "identity.key")),
			"truncating the journal":   func() error { return os.Truncate(journal, 0) },
			"removing the journal":     func() error { return os.Remove(journal) },
			"emptying the account":     func() error { return os.Truncate(in.Folder.Authority(), 0) },
			"replacing the socket":     func() error { return os.Remove(in.Socket) },
			"changing the settings":    func() error { return os.Truncate(in.Config, 0) },
		} {
			expect.ErrorIs(t, attempt, in.asServer(do), fs.ErrPermission)
		}
		expect.ErrorIs(t, "reading the journal", in.asServer(read(journal)), nil)

		drop := protocol.ServiceRequest{HSM: "alpha", Part: filepath.Base(journal)}
		in.refused("dropping the journal", in.service().ask(protocol.OpDropPart, drop, nil), "not a closed part")
	})

	t.Step("what is the operator's is not offered", func() {
		_, err := in.launch(protocol.ServiceRequest{HSM: "alpha", Command: protocol.DoctorCommand})
		in.refused("a diagnosis", err, "the server cannot start")

		c := must(in.ceremony("alpha", in.approved(quorum.RetireAct())))
		in.refused("a new token", c.ask(protocol.CmdInit, protocol.InitToken{Label: "mine"}, nil), "for an operator's command")

		_, err = in.ceremony("alpha", protocol.Approval{Acts: []string{quorum.RetireAct()}, UserListChain: in.approved("x").UserListChain})
		in.refused("a genesis", err, "genesis is over")
	})

	t.Step("officers of their own count for nothing", func() {
		_, err := in.ceremony("alpha", in.signedBy(strangers, "retire-cluster", nil, quorum.RetireAct()))
		in.refused("their warrant", err, "not those in force")

		delivery := protocol.Delivery{UserListChain: in.signedBy(strangers, "retire-cluster", nil, "x").UserListChain}
		err = in.service().ask(protocol.OpStart, protocol.ServiceRequest{Start: &protocol.Start{Delivery: delivery}}, nil)
		in.refused("a new start with their roster", err, "follows the audit log already")

		w, _ := in.worker("alpha")
		defer w.conn.Close()
		in.refused("retiring the cluster", w.ask(protocol.OpRetire, struct{}{}, nil), "have not retired")
	})

	t.Step("a warrant is good once", func() {
		key := protocol.KeyObject{ID: protocol.NewKeyID("once"), Name: "once", Purpose: audit.PurposeDocument, Algorithm: "P-256"}
		key.Act = quorum.GenerateKeyAct(key.Name, "document", key.Algorithm, nil)
		approval := in.approved(key.Act)
		generate := func() error {
			return must(in.ceremony("alpha", approval)).ask(protocol.CmdGenerate, []protocol.KeyObject{key}, nil)
		}

		expect.ErrorIs(t, "the approved act", generate(), nil)
		in.refused("the act again", generate(), "already carried out")

		approval.Session = "another"
		_, err := in.ceremony("beta", approval)
		in.refused("the warrant on another HSM", err, "already used")
	})

	t.Step("a PIN is tried on its own token alone", func() {
		// The module shows both tokens, as it does in most installations.
		shown := filepath.Join(in.TokenFile("alpha", "tokens"), "beta")
		program.Must(t, nil, "cp", "-a", must(filepath.Glob(in.TokenFile("beta", "tokens/*")))[0], shown)
		defer os.RemoveAll(shown)

		pins := protocol.PINs{User: true}
		w := must(in.launch(protocol.ServiceRequest{HSM: "alpha", Command: protocol.WorkerCommand, PINs: pins}))
		defer w.conn.Close()
		err := w.ask(protocol.OpLoad, protocol.LoadRequest{Serial: in.serials["beta"]}, nil)
		in.refused("alpha's PIN on beta", err, "has the label")
	})

	t.Step("a key is generated only as approved", func() {
		generate := func(purpose audit.Purpose, on string, change func(*protocol.KeyObject)) error {
			key := protocol.KeyObject{ID: protocol.NewKeyID("new"), Name: "new", Purpose: purpose, Algorithm: "P-256"}
			key.Act = quorum.GenerateKeyAct(key.Name, purpose.String(), key.Algorithm, nil, on)
			change(&key)
			return must(in.ceremony("alpha", in.approved(key.Act))).ask(protocol.CmdGenerate, []protocol.KeyObject{key}, nil)
		}

		in.refused("on another HSM", generate(audit.PurposeDocument, "vault", func(*protocol.KeyObject) {}), "belongs on vault")
		err := generate(audit.PurposeCheckpoint, "alpha", func(o *protocol.KeyObject) { o.Replicable = true })
		in.refused("a checkpoint key that can be copied", err, "must not be able to leave")
		err = generate(audit.PurposeDocument, "alpha", func(o *protocol.KeyObject) { o.ID = root.ID })
		in.refused("a key with the root's CKA_ID", err, "was not made for this key")
	})

	t.Step("no key is exported", func() {
		export := protocol.Export{Key: root, WrappingKey: ownSPKI, Mechanism: protocol.ImportRSAAES, CAKeys: true}
		c := must(in.ceremony("alpha", protocol.Approval{}))
		in.refused("an export without a vote", c.ask(protocol.CmdExport, export, nil), "needs the officers' signed approval")

		c = must(in.ceremony("alpha", in.approved(export.Act())))
		in.refused("an export of the root against the settings", c.ask(protocol.CmdExport, export, nil), "never leaves the HSMs")
	})

	t.Step("an approved copy cannot be diverted", func() {
		approval := in.approved(quorum.RepairKeyAct("root", "beta"))
		types := []uint{keyalg.KeyTypeEC}

		ownHop := []protocol.Hop{{Class: 3, Modulus: own.N.Bytes()}}
		err := must(in.ceremony("alpha", approval)).ask(protocol.CmdHopImport, ownHop, nil)
		in.refused("their own key as the target's", err, "does not come from an HSM")

		ownTransport := protocol.NewKEKs{Transport: protocol.Transport{Modulus: own.N.Bytes()}, Types: types}
		err = must(in.ceremony("beta", approval)).ask(protocol.CmdNewKEKs, ownTransport, nil)
		in.refused("their own key as the source's", err, "does not come from an HSM")

		// From here on the keys are exchanged as an honest server does it.
		connect := func() (source, target *peer) {
			source, target = must(in.ceremony("alpha", approval)), must(in.ceremony("beta", approval))
			ask := protocol.NewKEKs{Types: types}
			var keks []protocol.WrappedKEK
			expect.ErrorIs(t, "the transport key", source.ask(protocol.CmdTransport, struct{}{}, &ask.Transport), nil)
			expect.ErrorIs(t, "the KEKs", target.ask(protocol.CmdNewKEKs, ask, &keks), nil)
			expect.ErrorIs(t, "the import of the KEKs", source.ask(protocol.CmdImportKEKs, keks, nil), nil)
			return source, target
		}

		source, target := connect()
		copies := []protocol.WrappedKey{{Key: root, Target: "beta", Serial: in.serials["beta"]}}
		expect.ErrorIs(t, "the approved copy", source.ask(protocol.CmdWrap, copies, &copies), nil)
		copies[0].Key.Purpose = audit.PurposeDigest
		copies[0].Key.ID = protocol.KeyID{2}
		in.refused("the root as a key for digests", target.ask(protocol.CmdUnwrap, copies, nil), "does not come from an HSM")

		clear := protocol.ClearKey{Name: "root", HSM: "beta", ID: root.ID}
		err = must(in.ceremony("alpha", approval)).ask(protocol.CmdClear, clear, nil)
		in.refused("clearing the good copy", err, "this is HSM alpha")
	})

	t.Step("a key gets no other use", func() {
		w, _ := in.worker("alpha")
		defer w.conn.Close()
		var found []protocol.TokenObject
		search := protocol.ObjectsRequest{Label: "other"}
		expect.ErrorIs(t, "finding the other program's key", w.ask(protocol.OpObjects, search, &found), nil)

		claimed := protocol.PinnedKey{
			ID: protocol.KeyID{3}, Name: "other", SPKI: found[0].SPKI, Algorithm: "P-256", Purpose: audit.PurposeDigest,
			Adopted: &protocol.Adopted{Label: "other", Weak: protocol.AcceptableWeaknesses},
		}
		var reply protocol.LoadReply
		expect.ErrorIs(t, "loading it", w.ask(protocol.OpLoad, protocol.LoadRequest{Keys: []protocol.PinnedKey{claimed}}, &reply), nil)
		in.refused("an adoption without a vote", errors.New(reply.Bad["03000000000000000000000000000000"]), "have not approved")

		// The officers approve the end of one key, and the command names the objects of another.
		doomed := in.keys["issuing"].Object().Destruction()
		doomed.Name = "once"
		act := quorum.DestroyKeyAct("once", sha256.Sum256(doomed.Pin.SPKI))
		err := must(in.ceremony("alpha", in.approved(act))).ask(protocol.CmdDestroy, doomed, nil)
		in.refused("destroying another key", err, "it is key issuing")
	})

	t.Step("the real server still works", func() { in.Start() })
}
