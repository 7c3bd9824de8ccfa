package signer

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// show has the signer read entries that the intruder has written. shown has the decisions that go with them.
func (in *intruder) show(shown protocol.Entries, entries ...audit.Entry) error {
	var leaves [][]byte
	for _, e := range entries {
		leaf := audit.Leaf{Kind: e.Kind, Op: e.Op, Time: time.Now(), Closes: e.Closes, Fields: e.Fields.Sorted()}
		leaves = append(leaves, must(leaf.Encode()))
	}

	shown.Round = must(follower.Read(in.Folder)).Round
	shown.Leaves = protocol.JoinItems(leaves)
	return in.service().ask(protocol.OpFollow, protocol.ServiceRequest{Entries: &shown}, nil)
}

// nextEntry returns the index of the entry that the signer reads next.
func (in *intruder) nextEntry() uint64 { return must(follower.Read(in.Folder)).Tree.Size }

// entryAbout returns an event that names a request.
func entryAbout(w *quorum.SignedApproval, op audit.Op, outcome admin.State) audit.Entry {
	var f audit.Fields
	f.Hash(audit.TagProposalHash, quorum.ProposalHash(w.Proposal))
	f.Text(audit.TagOutcome, string(outcome))
	return audit.Event(op, f)
}

// grant shows the signer the grant of a request.
func (in *intruder) grant(w *quorum.SignedApproval, parameters []byte) error {
	grants := map[uint64]quorum.Resolution{in.nextEntry(): {SignedApproval: *w, Parameters: parameters}}
	return in.show(protocol.Entries{Grants: grants}, entryAbout(w, audit.OpGrant, ""))
}

// hiddenCertificate has the issuing CA sign a certificate, and returns its serial number in hex.
func (in *intruder) hiddenCertificate(w *peer, intent uint64, name string) string {
	in.t.Helper()

	serial := must(rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120)))
	tbs := in.forgedCertificate("issuing", func(c *x509.Certificate) {
		c.SerialNumber = serial
		c.DNSNames = []string{name}
		c.NotAfter = time.Now().AddDate(0, 1, 0)
	})
	_, err := w.exchange(protocol.SignFrame(1, in.keys["issuing"].ID, intent, tbs))
	expect.Outcome(in.t, "the hidden certificate", err, "")
	return fmt.Sprintf("%x", serial.Bytes())
}

func expectOnCRL(p *site.WithSigner, serial string) {
	p.T.Helper()

	await.Until(p.T, "the CRL lists "+serial, func() bool {
		return site.Revokes(must(x509.ParseRevocationList(p.S.Published("/crl/issuing.crl"))), serial)
	})
}

// Threat (HSMs and officers): An intruder in the server leaves a certificate out of the audit log. Defence: the signer compares its journal
// with the log, names the certificate, and stops.
func TestIntruderCannotHideACertificate(whole *testing.T) {
	whole.Parallel()
	in := takeOver(whole, func(p *site.WithSigner) {
		p.Act("connect", "default", "--for", "ssh", "--file", p.Write("ssh.json", deployRole))
	})
	t := story.Of(whole)

	w, _ := in.worker("alpha", in.pinned("issuing"), in.pinned("ssh-user"))
	hidden := map[string]string{
		"far.lab.example":  in.hiddenCertificate(w, 1_000_000, "far.lab.example"),
		"next.lab.example": in.hiddenCertificate(w, in.nextEntry(), "next.lab.example"),
		"old.lab.example":  in.hiddenCertificate(w, 3, "old.lab.example"),
	}
	expect.Outcome(whole, "an SSH certificate", in.signOn(w, "ssh-user", in.forgedSSHCertificate("deploy", "make")), "")
	w.conn.Close()

	t.Step("the journal says what was signed", func() {
		for name, serial := range hidden {
			byName := in.Signer(0, "journal", "--name", strings.ToUpper(name), "--since", "1h")
			expect.Contains(t, "the search by name", byName, "certificate by key issuing, serial "+serial+"  dns:"+name)
			expect.Equal(t, "the search by serial", in.Signer(0, "journal", "--serial", serial), byName)
		}
		expect.Contains(t, "the search by key", in.Signer(0, "journal", "--key", "ssh-user", "--json"), `"serial":"7","names":["deploy"]`)
		expect.Contains(t, "the search in the future", in.Signer(0, "journal", "--since", "2999-01-01"), "No key use matches")
	})

	t.Step("the real log lacks the certificates, so the signer names them and stops", func() {
		in.S = in.Serve()
		await.Until(t, "the signer has missed all four", func() bool { return len(firstOf(follower.Missing(in.Folder))) == 4 })

		status := in.Signer(7, "status")
		for name, serial := range hidden {
			expect.Contains(t, "chancery-hsm status", status, serial+"  dns:"+name)
			expect.Contains(t, "the signer's log", in.SignerLog.String(), serial+`" names="dns:`+name)
		}

		_, err := in.S.Issue(in.S.Client(), in.S.Token(), "honest.lab.example")
		expect.Error(t, "an honest request", err, "the signer has stopped signing")
		in.Says(1, "has not found all of its key uses", "status")
		in.S.Stop()

		w, _ := in.worker("alpha", in.pinned("issuing"))
		defer w.conn.Close()
		another := in.forgedCertificate("issuing", func(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(0, 1, 0) })
		expect.Error(t, "another certificate", in.signOn(w, "issuing", another), "only CRLs and checkpoints")
	})

	t.Step("one command revokes them, and the CRL is signed although the signer has stopped", func() {
		revoked := asRoot(in.WithSigner, 0, "audit", "revoke-missing")
		expect.Equal(t, "how many are revoked", strings.Count(revoked, ": revoked"), 4)
		again := asRoot(in.WithSigner, 0, "audit", "revoke-missing")
		expect.Equal(t, "how many were revoked before", strings.Count(again, ": already revoked"), 4)

		in.S = in.Serve()
		for _, serial := range hidden {
			expectOnCRL(in.WithSigner, serial)
		}
	})

	t.Step("after the acknowledgement the CA works, and the evidence has the alarm", func() {
		expect.Contains(t, "the acknowledgement", in.Signer(0, "acknowledge"), "The signer signs again")
		in.Certificate("again")
		in.Signer(0, "status")
		asRoot(in.WithSigner, 0, "audit", "verify")
		expectEvidence(in.WithSigner, "the audit log lacks key uses")
	})
}

func firstOf[T any](first T, _ int, err error) T { return must(first, err) }

// expectEvidence expects a text in the report of today's evidence, which the independent verifier makes.
func expectEvidence(p *site.WithSigner, text string) {
	p.T.Helper()

	today := time.Now().UTC().Format(time.DateOnly)
	pack := filepath.Join(p.T.TempDir(), "evidence.zip")
	out, _ := p.Try("audit", "evidence", "--from", time.Now().UTC().AddDate(0, 0, -1).Format(time.DateOnly), "--to", today, "--out", pack)
	report, _ := program.Run(p.T, nil, "unzip", "-p", pack, "report.html")
	expect.Contains(p.T, "the evidence", out+report, text)
}

func TestSignerStopsWhileTheServerShowsNothing(whole *testing.T) {
	whole.Parallel()
	in := takeOver(whole, func(*site.WithSigner) {})
	t := story.Of(whole)

	in.StopSigner(syscall.SIGTERM)
	in.StartSigner("CHANCERY_TEST_SIGNER_DEADLINE=3s")

	t.Step("a server that has crashed after a signature causes no alarm", func() {
		// The server shows new entries once a second, so it seldom has time to.
		await.Until(t, "a use is waiting after a crash", func() bool {
			in.S = in.Serve()
			must(in.S.Issue(in.S.Client(), in.S.Token(), "crash.lab.example"))
			in.S.Kill()

			waiting := false
			expect.ErrorIs(t, "reading the journals", must(follower.Read(in.Folder)).Unconfirmed(in.Folder, func(uint64, journal.Use) {
				waiting = true
			}), nil)
			return waiting
		})
		await.Until(t, "the use is overdue", func() bool { return follower.IsOverdue(in.Folder) })
		expect.Contains(t, "chancery-hsm status", in.Signer(8, "status"), "Refusals     none")
		expect.Contains(t, "revoke-missing", asRoot(in.WithSigner, 0, "audit", "revoke-missing"), "Nothing was revoked")

		in.S = in.Serve()
		in.Certificate("after-the-crash")
		in.S.Stop()
		in.Signer(0, "status")
		expect.Lacks(t, "the signer's log", in.SignerLog.String(), "ALARM")
	})

	t.Step("a server that runs and shows nothing does", func() {
		w, _ := in.worker("alpha", in.pinned("issuing"))
		defer w.conn.Close()
		serial := in.hiddenCertificate(w, 1_000_000, "silent.lab.example")

		await.Until(t, "the use is overdue", func() bool { return follower.IsOverdue(in.Folder) })
		expect.Contains(t, "chancery-hsm status", in.Signer(7, "status"), serial+"  dns:silent.lab.example")
		expect.Contains(t, "the signer's log", in.SignerLog.String(), "ALARM: the server has not shown the audit log")

		// The acknowledgement does not end this stop.
		in.Signer(0, "acknowledge")
		in.Signer(8, "status")
		expect.Error(t, "a further certificate", in.signOn(w, "issuing", in.forgedCertificate("issuing", func(*x509.Certificate) {})),
			"until the server shows it the audit log")
		revoked := asRoot(in.WithSigner, 0, "audit", "revoke-missing")
		expect.Contains(t, "revoke-missing", revoked, serial+", dns:silent.lab.example: revoked")
	})
}

// Threat (HSMs and officers): An intruder in the server records a certificate only in a history of their own. Defence: the signer then
// refuses the real log, and the recovery revokes the certificate.
func TestIntruderCannotHideACertificateInAFork(t *testing.T) {
	t.Parallel()
	in := takeOver(t, func(*site.WithSigner) {})

	tbs := in.forgedCertificate("issuing", func(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(0, 1, 0) })
	key := sha256.Sum256(in.keys["issuing"].SPKI)
	var f audit.Fields
	f.Hash(audit.TagKey, key)
	f.Hash(audit.TagIssuer, key)
	f.Hash(audit.TagTBSHash, sha256.Sum256(tbs))
	f.Bytes(audit.TagSerial, []byte{7})

	w, _ := in.worker("alpha", in.pinned("issuing"))
	_, err := w.exchange(protocol.SignFrame(1, in.keys["issuing"].ID, in.nextEntry(), tbs))
	expect.Outcome(t, "the certificate", err, "")
	w.conn.Close()
	intent := audit.Entry{Kind: audit.KindIntent, Op: audit.OpCertificate, Closes: audit.NoIndex, Fields: f}
	expect.Outcome(t, "its intent", in.show(protocol.Entries{Complete: true}, intent), "")
	in.Signer(0, "status")

	refused, ready := in.TryServe()
	expect.Equal(t, "whether the server starts", ready, false)
	refused.Ended()
	expect.Contains(t, "the server's error", refused.Log.String(), "has another history")
	expect.Contains(t, "chancery-hsm status", in.Signer(7, "status"), "the audit log has forked")

	b := &backedUp{WithSigner: in.WithSigner, request: filepath.Join(in.Dir, "recovery.json")}
	asRoot(in.WithSigner, 0, "recover", "audit-log-only", "--request", b.request, "--reason", "a fork")
	b.signRequest()
	asRoot(in.WithSigner, 0, "recover", "audit-log-only", "--warrant", b.request)

	in.Signer(0, "acknowledge")
	in.Start()
	expectOnCRL(in.WithSigner, "07")
	awaitCheckpoint(in.WithSigner, 2)
	in.Signer(0, "status")
}

// Threat (HSMs and officers): An intruder in the server withholds a removal or a cancellation from the signer. Defence: the signer takes
// them from the audit log, and signs no checkpoint that it has not read.
func TestIntruderCannotWithholdADecision(whole *testing.T) {
	whole.Parallel()
	in := takeOver(whole, func(p *site.WithSigner) {
		p.Act("key", "create", "release", "--purpose", "code", "--algorithm", "P-256")
		act(p, apply(p, "signing/release", `{"approval": true, "checked": false}`)...)
	})
	t := story.Of(whole)
	w := in.workerOf(whole, []protocol.PinnedKey{in.pinned("release"), in.pinned("checkpoint-alpha")})

	release := func(file string) *approvalterms.SignedApproval {
		var tree approvalterms.Tree
		must(tree.Add(attributesOf(file)))
		approval := in.signedApprovalBy(in.officers, admin.SignRelease,
			approvalterms.Terms{Signatures: must(tree.Signatures("signing release"))})
		return must(tree.Prove(*approval, 0))
	}

	t.Step("a request that has all votes and was cancelled counts for nothing", func() {
		cancelled := release("cancelled")
		in.refused("it without a grant", in.signUnder(w, "release", attributesOf("cancelled"), cancelled), "has no grant")

		end := entryAbout(&cancelled.Votes, audit.OpProposalEnd, admin.Cancelled)
		expect.Outcome(t, "the cancellation", in.show(protocol.Entries{}, end), "")
		in.refused("a late grant", in.grant(&cancelled.Votes, nil), "is cancelled already")
		in.refused("it after the cancellation", in.signUnder(w, "release", attributesOf("cancelled"), cancelled), "is cancelled")

		ceremony := in.signedBy(in.officers, "generate-key", nil, quorum.RetireAct())
		end = entryAbout(ceremony.SignedApproval, audit.OpProposalEnd, admin.Cancelled)
		expect.Outcome(t, "the cancellation of a ceremony", in.show(protocol.Entries{}, end), "")
		_, err := in.ceremony("beta", ceremony)
		in.refused("the ceremony", err, "is cancelled")
	})

	// Carol takes the place of Bob, who has voted on the release.
	granted := release("granted")
	expect.Outcome(whole, "the grant of a release", in.grant(&granted.Votes, nil), "")
	before := granted.Votes.UserList
	next := before.Successor()
	next.Officers[1].Name = "carol"
	next.Officers[1].SPKI = must(must(admin.NewOfficerKey("carol")).Officer()).SPKI
	approval := in.signedBy(in.officers, quorum.ChangeUserList, nil, quorum.ChangeUserListAct(next.Version, before.Digest(), next.Digest()))
	var f audit.Fields
	f.Hash(audit.TagRoster, next.Digest())
	removal := audit.Event(audit.OpUserList, f)
	done := entryAbout(approval.SignedApproval, audit.OpGrantResult, admin.Done)

	t.Step("no checkpoint says that a removal is done unless the signer has it", func() {
		expect.Outcome(t, "its grant", in.grant(approval.SignedApproval, nil), "")
		in.refused("the result without the change", in.show(protocol.Entries{}, done), "the log does not have its change")
		in.refused("the entry without the list", in.show(protocol.Entries{}, removal, done), "has not shown how")

		// The workers would accept this tree, because it continues their last checkpoint.
		last := must(follower.Read(in.Folder)).Checkpoint
		tree := must(audit.TreeAt(t.Context(), in.S.Database(), uint64(last.N), uint64(last.N)))
		unread := audit.LeafHash([]byte("the removal"))
		proof := slices.Clone(tree.Range) // RFC 6962 §2.1.2 for one more leaf, whose siblings are the subtrees from right to left
		slices.Reverse(proof)
		proof = slices.Insert(proof, 1, unread)
		if len(tree.Range) == 1 {
			proof = proof[1:]
		}
		tree.Add(unread)

		body := fmt.Appendf(nil, "%s\n%d\n%s\n", in.origin, tree.Size, tree.Root())
		request := protocol.SignFrame(1, in.keys["checkpoint-alpha"].ID, audit.NoIndex, body)
		continuation := protocol.Continuation{Size: uint64(last.N), Root: last.Hash, Proof: proof}
		_, err := w.exchange(protocol.SignCheckpointFrame(1, continuation, request))
		in.refused("a checkpoint over unread entries", err, "has not shown the signer the entries")
	})

	t.Step("once it has, the removed officer's vote counts for nothing", func() {
		chain := approval.UserListChain
		chain.Changes = []quorum.UserListChange{{UserList: next, SignedApproval: *approval.SignedApproval}}
		shown := protocol.Entries{UserLists: map[uint64]protocol.UserListChain{in.nextEntry(): chain}}
		expect.Outcome(t, "the removal", in.show(shown, removal, done), "")

		// An honest server may have begun the signature just before, so there is no alarm yet.
		expect.Error(t, "the release", in.signUnder(w, "release", attributesOf("granted"), granted), `no voting officer "bob"`)
		in.Signer(0, "status")
	})
}

// Threat (HSMs and officers): An intruder in the server drops a revoked CA from the root's CRL, or adds a valid CA. Defence: the signer
// compares the CRL with the audit log.
func TestIntruderCannotChangeARootsCRL(t *testing.T) {
	t.Parallel()

	var revoked *big.Int
	in := takeOver(t, func(p *site.WithSigner) {
		decide(p, ceremonyOf(p, `intermediate: {name: lab, issuer: root, subject: {CN: Lab}}`)...)
		decide(p, "ca", "revoke", "lab", "--cause", "cessationOfOperation")
		await.Until(t, "the root's CRL lists the CA", func() bool {
			entries := must(x509.ParseRevocationList(p.S.Published("/crl/root.crl"))).RevokedCertificateEntries
			if len(entries) > 0 {
				revoked = entries[0].SerialNumber
			}
			return revoked != nil
		})
		p.Signer(0, "status")
	})

	// A refusal just after a revocation is no alarm, so the revocation is made to look older.
	for _, path := range must(filepath.Glob(filepath.Join(in.Folder.Journals(), "hsm-signer.revoked-*"))) {
		expect.ErrorIs(t, "dating the revocation back", os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour)), nil)
	}

	w := in.workerOf(t, []protocol.PinnedKey{in.pinned("root")})
	crl := func(serials ...*big.Int) error {
		list := &x509.RevocationList{Number: big.NewInt(99), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
		for _, serial := range serials {
			list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
				x509.RevocationListEntry{SerialNumber: serial, RevocationTime: time.Now()})
		}

		root := &x509.Certificate{RawSubject: in.keys["root"].Subject, KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
		der := must(x509.CreateRevocationList(rand.Reader, list, root, standInFor(in.keys["root"].SPKI)))
		return in.signOn(w, "root", must(x509.ParseRevocationList(der)).RawTBSRevocationList)
	}

	in.refused("a CRL without the revoked CA", crl(), fmt.Sprintf("lacks serial %x", revoked.Bytes()))
	in.refused("a CRL with a valid CA", crl(revoked, big.NewInt(0x1234)), "disagree on whether serial 1234 is revoked")
	expect.Outcome(t, "the true CRL", crl(revoked), "")
}
