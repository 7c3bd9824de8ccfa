package ceremony

import (
	"fmt"
	"slices"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/pkcs11faults"
)

// In these tests each step of a ceremony meets each of its faults once: a call of the module that fails, a missing PIN, or a malformed
// request. It must fail each time, and then succeed.

// faultyHSM is one side of a ceremony.
type faultyHSM struct {
	*wrapper
	t *testing.T
}

func newFaultyHSMs(t *testing.T, target string, acts ...string) (key protocol.KeyObject, from, to faultyHSM) {
	s := newStage(t, "P-256")
	pkcs11faults.Enable(t, token.FunctionList(s.source.Module))
	return s.key, faultyHSM{s.wrapperOn(t, s.source, "m1", acts...), t}, faultyHSM{s.wrapperOn(t, s.target, target, acts...), t}
}

// step runs a command that logs in as some users, with each of its faults, and returns its result.
func step[Q, A any](h faultyHSM, what string, command func(Q) (A, error), request func() Q, users []uint, spared ...string) (reply A) {
	h.t.Helper()
	c := h.ceremony
	pin, soPIN := c.pin, c.soPIN

	pkcs11faults.EachFault(h.t, what, func() (err error) {
		c.pin, c.soPIN = pin, soPIN
		if slices.Contains(users, pkcs11.CKU_USER) {
			c.pin = inject.Input(pin, "")
		}
		if slices.Contains(users, pkcs11.CKU_SO) {
			c.soPIN = inject.Input(soPIN, "")
		}

		reply, err = command(request())
		return err
	}, spared...)
	return reply
}

var (
	asUser = []uint{pkcs11.CKU_USER}
	asSO   = []uint{pkcs11.CKU_SO}
	asBoth = []uint{pkcs11.CKU_USER, pkcs11.CKU_SO}
)

func fixed[Q any](request Q) func() Q { return func() Q { return request } }

// withoutKEKs is fixed for importKEKs. A real ceremony ends at its first failure, so each attempt forgets the KEKs of the last.
func (h faultyHSM) withoutKEKs(request []protocol.WrappedKEK) func() []protocol.WrappedKEK {
	return func() []protocol.WrappedKEK {
		clear(h.keks)
		return request
	}
}

// triesEachWay names the functions that take a failure for "this method does not work", and go on to the next.
var triesEachWay = []string{"(*wrapper).wrapEach", "(*Token).UnenforcedAttributes"}

func TestCopyingAKeyReportsEachFault(t *testing.T) {
	key, source, target := newFaultyHSMs(t, "m2", quorum.RepairKeyAct("ca", "m2"))
	types := []uint{pkcs11.CKK_EC, pkcs11.CKK_AES}

	transport := step(source, "newTransport", source.newTransport, fixed(struct{}{}), asSO)
	keks := step(target, "newKEKs", target.newKEKs, fixed(protocol.NewKEKs{Transport: transport, Types: types}), asBoth)
	step(source, "importKEKs", source.importKEKs, source.withoutKEKs(keks), asSO)

	for _, algorithm := range []string{"P-256", keyalg.AES256} {
		request := func() protocol.WrapTest {
			return protocol.WrapTest{Algorithm: inject.Name(algorithm), Ways: []int{inject.Input(0, len(protocol.Ways))}}
		}
		trial := step(source, "wrapTest", source.wrapTest, request, asUser, triesEachWay...)

		verdict := step(target, "unwrapTest", target.unwrapTest, func() protocol.TestKey {
			sent := trial
			sent.SPKI = inject.DER(trial.SPKI)
			return sent
		}, asUser, "(*wrapper).unwrapTest") // a failure of the module is its verdict
		expect.Equal(t, "the method that copies a key for "+algorithm, verdict.Way, 0)
	}

	wrapped := step(source, "wrap", source.wrap, func() []protocol.WrappedKey {
		sent := protocol.WrappedKey{Key: key, Target: "m2", Serial: "m2", Way: inject.Input(0, -1)}
		sent.Key.SPKI = inject.DER(key.SPKI)
		return []protocol.WrappedKey{sent}
	}, asUser)
	created := step(target, "unwrap", target.unwrap, fixed(wrapped), asUser)
	expect.Equal(t, "the public key of the copy", created[0].SPKI, key.SPKI)
	expect.Equal(t, "the KEKs that are left", len(source.keks)+len(target.keks), 0)
}

func TestBackupAndRestoreReportEachFault(t *testing.T) {
	manifest := [32]byte{1}
	key, source, backup := newFaultyHSMs(t, "far", quorum.BackupAct("far", "far"), quorum.RestoreAct(manifest))
	backup.ceremony.setup.Backup = true

	transport := step(source, "newTransport", source.newTransport, fixed(struct{}{}), nil)
	keks := step(backup, "openBackup", backup.openBackup, func() protocol.OpenBackup {
		backup.storedKEKs = nil // their handles end with the login of the last attempt
		return protocol.OpenBackup{Recipient: "far", Transport: transport, Types: []uint{pkcs11.CKK_EC}}
	}, asBoth)
	kek := keks[0].BackupKEK
	step(backup, "findKEKs", backup.findKEKs, fixed([]protocol.BackupKEK{kek}), asUser)

	step(source, "importKEKs", source.importKEKs, source.withoutKEKs([]protocol.WrappedKEK{keks[0].Wrapped}), nil)
	wrapped := step(source, "wrap", source.wrap, fixed([]protocol.WrappedKey{{Key: key, Target: "far", Serial: "far", KEK: &kek}}), nil)

	// A failure of one key's proof is part of the reply.
	prove := func(q protocol.ProveBackup) ([]protocol.BackupProof, error) {
		proofs, err := backup.proveBackup(q)
		if err == nil && proofs[0].Why != "" {
			err = fmt.Errorf("the proof failed: %s", proofs[0].Why)
		}
		return proofs, err
	}
	step(backup, "proveBackup", prove, func() protocol.ProveBackup {
		keys := slices.Clone(wrapped)
		keys[0].Key.SPKI = inject.DER(key.SPKI)
		keys[0].Way = inject.Input(0, len(protocol.Ways))
		return protocol.ProveBackup{Ledger: inject.Name(backup.ceremony.open.Ledger), Keys: keys, Nonces: [][]byte{make([]byte, 32)}}
	}, asUser, triesEachWay...)

	step(backup, "markRestored of another approval", backup.markRestored, func() protocol.RestoreMark {
		return protocol.RestoreMark{Manifest: inject.Name(quorum.HexHash(manifest))}
	}, asUser)
	backup.ceremony.open.SignedApproval = newGuarded(t, "other").officers.SignedApproval(t, 2, quorum.RestoreAct(manifest))
	step(backup, "restoreKeys", backup.restoreKeys, func() protocol.RestoreKeys {
		return protocol.RestoreKeys{Manifest: inject.Name(quorum.HexHash(manifest)), Keys: wrapped}
	}, asUser)

	step(backup, "dropBackupKEKs", backup.dropBackupKEKs, fixed(struct{}{}), asUser)
	if _, err := backup.findKEKs([]protocol.BackupKEK{kek}); err == nil {
		t.Error("findKEKs after dropBackupKEKs = nil, want an error")
	}
}

func TestGeneratingAndDestroyingReportEachFault(t *testing.T) {
	_, hsm, _ := newFaultyHSMs(t, "m2", "act")
	c := hsm.ceremony

	key := newKeyObject(logformat.PurposeCode)
	created := step(hsm, "generateKey", c.generateKey, func() protocol.KeyObject {
		sent := key
		sent.Algorithm = inject.Name(key.Algorithm)
		return sent
	}, asUser, "(*Forms).probeForms")
	key.SPKI = created.SPKI

	noReply := func(command func(protocol.PinnedKey) error) func(protocol.PinnedKey) (struct{}, error) {
		return func(p protocol.PinnedKey) (struct{}, error) { return struct{}{}, command(p) }
	}
	step(hsm, "checkAdoptedObject", noReply(c.checkAdoptedObject), func() protocol.PinnedKey {
		return protocol.PinnedKey{ID: key.ID, Algorithm: key.Algorithm, SPKI: inject.DER(key.SPKI)}
	}, asUser, "(*Token).PublicKey")

	c.generated = []protocol.KeyObject{key}
	step(hsm, "undoGenerate", c.undoGenerate, fixed([]protocol.KeyID{key.ID}), asUser, "(*Token).PublicOf")
	_, err := c.tok.FindLabelled(key)
	expect.ErrorIs(t, "the key afterwards", err, protocol.ErrAbsent)
}
