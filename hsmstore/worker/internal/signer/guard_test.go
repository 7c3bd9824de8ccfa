package signer

import (
	"crypto/sha256"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// guardedWorker returns a worker of a separate signer, without a token.
func guardedWorker(t *testing.T) *worker {
	folder := protocol.SignerFolder(t.TempDir())
	check(t, folder.Create())
	setup := protocol.Setup{Journal: filepath.Join(folder.Journals(), "m1"), Folder: folder, Guard: &protocol.Guard{}}

	w := &worker{child: &child.Process{Setup: setup}, account: setup.Account(), serial: "17"}
	check(t, w.openJournal(setup))
	opened := w.journal
	t.Cleanup(func() { opened.f.Close() })
	return w
}

func approve(t *testing.T, w *worker, act string) {
	a, err := statelog.Read(w.child.Setup.Authority())
	check(t, err)
	check(t, a.Append("approved %x", sha256.Sum256([]byte(act))))
}

func TestRetirementNeedsApproval(t *testing.T) {
	w := guardedWorker(t)
	expect.Error(t, "before the approval", w.mayRetire(), "have not retired the cluster")

	approve(t, w, quorum.RetireAct())
	expect.Outcome(t, "after the approval", w.mayRetire(), "")
}

func TestOnlyAnApprovedRecoveryResetsCheckpoints(t *testing.T) {
	w := guardedWorker(t)
	approved := quorum.RecoverAct(5, [32]byte{}, 5, 9)
	approve(t, w, approved)
	approve(t, w, quorum.RetireAct())

	for act, reason := range map[string]string{
		approved:                               "",
		quorum.RecoverAct(4, [32]byte{}, 4, 9): "have not approved",
		quorum.RetireAct():                     "is not a recovery",
	} {
		expect.Outcome(t, act, w.learnRecovery(act, protocol.LastCheckpoint{Size: 9}), reason)
	}
}

func TestWorkerServesOnlyTheSignersLog(t *testing.T) {
	w := guardedWorker(t)
	own := quorum.HexHash([32]byte{1})
	check(t, os.WriteFile(w.child.Setup.Authority(), []byte("ledger "+own+"\n"), 0o600))
	load := func(ledger, origin string) error {
		return w.pinLedger(protocol.LoadRequest{Ledger: ledger, Origin: origin})
	}

	expect.Error(t, "another log", load(quorum.HexHash([32]byte{2}), "log"), "the signer serves audit log")
	expect.Outcome(t, "its own log", load(own, "log"), "")
	expect.Error(t, "another origin afterwards", load(own, "other"), "this worker serves audit log")
}

func workerWithToken(t *testing.T) *worker {
	tier.Real(t)
	module, session := tokentest.New(t)
	w := guardedWorker(t)
	info, err := module.GetSessionInfo(session)
	check(t, err)
	w.token = &token.Token{Module: module, Session: session, Slot: info.SlotID}
	return w
}

// generateLabelled generates a P-256 key with any label.
func generateLabelled(t *testing.T, w *worker, label string, purpose logformat.Purpose) protocol.PinnedKey {
	p := protocol.PinnedKey{ID: protocol.NewKeyID("k"), Name: "k", Algorithm: "P-256", Purpose: purpose}
	alg, err := keyalg.ByName(p.Algorithm)
	check(t, err)

	mechanism, parameters := (&keyops.Token{Token: w.token}).GenerationMechanism(alg)
	handle, _, err := w.token.Module.GenerateKeyPair(w.token.Session, token.Mechanism(mechanism, nil),
		append(keyops.PublicTemplate(p.ID, label, nil), parameters[0]...), keyops.PrivateTemplate(p.ID, label, nil, false))
	check(t, err)

	public, err := w.token.PublicKey(handle)
	check(t, err)
	p.SPKI, err = x509.MarshalPKIXPublicKey(public)
	check(t, err)
	return p
}

func TestWorkerLoadsKeysOnlyAsApproved(t *testing.T) {
	type pin = protocol.PinnedKey
	w := workerWithToken(t)
	own := generateLabelled(t, w, "chancery:code:k", logformat.PurposeCode)
	unfit := generateLabelled(t, w, "chancery:decrypt:k", logformat.PurposeDecrypt)
	adopted := generateLabelled(t, w, "legacy", logformat.PurposeCode)
	adopted.Adopted = &protocol.Adopted{Label: "legacy"}
	approve(t, w, quorum.AdoptKeyAct("k", "code", "P-256", nil, sha256.Sum256(adopted.SPKI)))

	for name, c := range map[string]struct {
		key    pin
		change func(*pin)
		reason string
	}{
		"own":                    {own, func(*pin) {}, ""},
		"own, other purpose":     {own, func(p *pin) { p.Purpose = logformat.PurposeDigest }, "generated for code, not for digest"},
		"own, other public key":  {own, func(p *pin) { p.SPKI = adopted.SPKI }, "not the pinned one"},
		"own as adopted":         {own, func(p *pin) { p.Adopted = &protocol.Adopted{CKAID: p.ID[:]} }, "not an adopted key"},
		"unfit algorithm":        {unfit, func(*pin) {}, "cannot serve the purpose decrypt"},
		"adopted":                {adopted, func(*pin) {}, ""},
		"adopted, other purpose": {adopted, func(p *pin) { p.Purpose = logformat.PurposeDigest }, "have not approved"},
		"adopted, other name":    {adopted, func(p *pin) { p.Name = "other" }, "have not approved"},
		"adopted as own":         {adopted, func(p *pin) { p.Adopted = nil }, "no Chancery label"},
	} {
		c.change(&c.key)
		_, err := w.findKey(c.key)
		expect.Outcome(t, name, err, c.reason)
	}
}

func TestWorkerKeepsToTheRoleOfItsToken(t *testing.T) {
	w := workerWithToken(t)
	bound := &statelog.Account{Role: string(protocol.RoleCheckpoint)}
	expect.Outcome(t, "the same role", w.bindRole(bound, protocol.RoleCheckpoint), "")
	expect.Error(t, "no role", w.bindRole(bound, protocol.RoleAll), "was bound to role checkpoint")

	_, err := w.findKey(generateLabelled(t, w, "chancery:code:k", logformat.PurposeCode))
	expect.Error(t, "loading a code key", err, "has the role checkpoint")
	expect.Error(t, "starting with a code key", w.bindRole(bound, protocol.RoleCheckpoint), "needs a token of its own")
}

func TestWorkerSignsOnlyTheCheckpointThatTheSignerHasRead(t *testing.T) {
	w := guardedWorker(t)
	folder := w.child.Setup.Folder
	check(t, os.WriteFile(folder.Authority(), []byte("ledger 01\n"), 0o600))

	read := logformat.Tree{Size: 2, Range: []tlog.Hash{{1}}}
	start := protocol.Start{Tree: read, Ledger: "01"}
	check(t, follower.Start(folder, start, follower.ByServer))
	shown := protocol.Entries{Round: 1, Checkpoint: &protocol.Continuation{Size: 2, Root: read.Root()}}
	_, err := follower.Follow(folder, shown, time.Now())
	check(t, err)

	expect.Outcome(t, "that tree", w.checkRead(tlog.Tree{N: 2, Hash: read.Root()}), "")
	expect.ErrorIs(t, "an earlier tree", w.checkRead(tlog.Tree{N: 1}), errOvertaken)
	expect.Error(t, "another root", w.checkRead(tlog.Tree{N: 2}), "has not shown")
	expect.Error(t, "a later tree", w.checkRead(tlog.Tree{N: 3, Hash: read.Root()}), "has not shown")
}

func TestCertificatesComeOneAtATime(t *testing.T) {
	for _, kind := range []keyuse.Kind{keyuse.KindCertificate, keyuse.KindSSH, keyuse.KindCRL} {
		expect.Error(t, "two of "+kind.String(), checkOneKind(nil, kind, [][]byte{{1}, {2}}), "a request of its own")
	}
}
