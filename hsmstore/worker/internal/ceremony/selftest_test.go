package ceremony

import (
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
)

// withLaxKEK returns one end of a copy whose KEK has no unwrap template, and a key that this KEK has wrapped.
func withLaxKEK(t *testing.T) (*wrapper, *tokentest.Quirks, protocol.TestKey) {
	g, quirks := onQuirkyToken(t, "act")
	wr := newWrapper(g.ceremony)
	kek := must(g.tok.GenerateSecret([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_WRAP, true), token.Attr(pkcs11.CKA_UNWRAP, true)}))
	wr.keks[pkcs11.CKK_EC] = kek

	pair := must(g.tok.ThrowAwayKey(p256, keyops.SimplePrivate(token.Attr(pkcs11.CKA_EXTRACTABLE, true))))
	blob := must(g.tok.WrapKey(kek, pair.Private, protocol.Ways[0]))
	return wr, quirks, protocol.TestKey{Algorithm: p256.Name, SPKI: must(keyalg.MarshalPublic(pair.Key)), Blobs: map[int][]byte{0: blob}}
}

func TestSelfTestNamesTheStepThatFails(t *testing.T) {
	wr, quirks, key := withLaxKEK(t)
	expect.Equal(t, "the verdict", must(wr.unwrapTest(key)), protocol.TestVerdict{Weak: true})

	for why, fail := range map[string]func(){
		"the target refuses C_UnwrapKey: ":         func() { quirks.Answer(tokentest.UnwrapKey, removed) },
		"does not sign: " + removed.Error():        func() { quirks.Answer(tokentest.SignInit, removed) },
		"its signature does not verify":            func() { quirks.ShowOutput(tokentest.Sign, make([]byte, 64)) },
		"template refuses could not be determined": func() { quirks.AnswerAfter(tokentest.UnwrapKey, 1, removed) },
	} {
		quirks.Reset()
		fail()

		verdict := must(wr.unwrapTest(key))
		expect.Equal(t, "the method", verdict.Way, -1)
		expect.Contains(t, "the reason", verdict.Why, why)
	}

	quirks.Reset()
	quirks.AnswerAfter(tokentest.UnwrapKey, 2, pkcs11.CKR_TEMPLATE_INCONSISTENT)
	expect.Equal(t, "the verdict if weaker templates are refused", must(wr.unwrapTest(key)), protocol.TestVerdict{})
}

func TestEachSelfTestHasItsOwnKeyAndText(t *testing.T) {
	wr, quirks, key := withLaxKEK(t)
	generated := recordIDs(quirks, tokentest.GenerateKeyPair, 4)
	unwrapped := recordIDs(quirks, tokentest.UnwrapKey, 5)
	signed := map[string]bool{}
	quirks.Handle(tokentest.Sign, func(c tokentest.Call) pkcs11.Error {
		signed[string(c.Bytes(1))] = true
		return c.Pass()
	})

	for range 2 {
		must(wr.wrapTest(protocol.WrapTest{Algorithm: p256.Name}))
		must(wr.unwrapTest(key))
	}
	expect.Equal(t, "the IDs at the source", len(generated), 2)
	expect.Equal(t, "the IDs at the target", len(unwrapped), 2)
	expect.Equal(t, "the digests", len(signed), 2)
}

func TestWeakCopyIsRemovedOnlyIfItIsNew(t *testing.T) {
	wr, quirks, trial := withLaxKEK(t)
	tok := wr.ceremony.tok
	copied := protocol.WrappedKey{Key: newKeyObject(logformat.PurposeCode), Blob: trial.Blobs[0]}
	copied.Key.SPKI = trial.SPKI
	storeWeak := func() error {
		quirks.ShowAttribute(pkcs11.CKA_SENSITIVE, false)
		defer quirks.Reset()
		return errorOf(wr.storeCopy(tok, copied))
	}

	expect.Error(t, "a new copy", storeWeak(), "did not honour SENSITIVE=true")
	expect.ErrorIs(t, "the new copy afterwards", errorOf(tok.FindLabelled(copied.Key)), protocol.ErrAbsent)

	must(wr.storeCopy(tok, copied))
	expect.Error(t, "an earlier copy", storeWeak(), "did not honour SENSITIVE=true")
	expect.ErrorIs(t, "the earlier copy afterwards", errorOf(tok.FindLabelled(copied.Key)), nil)
}

func TestStepsOfACopyRefuseAMalformedPublicKey(t *testing.T) {
	const reason = "not a SubjectPublicKeyInfo"
	wr := newWrapper(newGuarded(t, "act").ceremony)
	wr.receivers[1] = &protocol.Voucher{}
	malformed := protocol.WrappedKey{Key: newKeyObject(logformat.PurposeCode)}

	expect.Error(t, "checkBeforeVouching", wr.checkBeforeVouching(nil, malformed, 1, 2), reason)
	expect.Error(t, "unwrapKey", errorOf(wr.unwrapKey(nil, malformed)), reason)
	expect.Error(t, "completePublic", wr.completePublic(nil, malformed.Key), reason)
}

func TestKeyWithoutASubjectIsCopiedWithTheApprovedOne(t *testing.T) {
	g, _ := onQuirkyToken(t, "act")
	key := newKeyObject(logformat.PurposeCode)
	key.SPKI = must(g.generateKey(key)).SPKI
	key.Subject = []byte{0x30, 0}

	wr := newWrapper(g.ceremony)
	wr.receivers[1] = &protocol.Voucher{}
	objects := must(g.tok.FindLabelled(key))
	expect.ErrorIs(t, "checkBeforeVouching", wr.checkBeforeVouching(g.tok, protocol.WrappedKey{Key: key}, 1, objects), nil)
}

func TestDestroyedKEKsAreForgotten(t *testing.T) {
	wr, _, _ := withLaxKEK(t)
	wr.receivers[wr.keks[pkcs11.CKK_EC]] = &protocol.Voucher{}
	check(t, wr.dropKEKs())
	expect.Equal(t, "the receivers of a copy", len(wr.receivers), 0)

	wr.keks[pkcs11.CKK_EC] = 1
	must(wr.dropBackupKEKs(struct{}{}))
	expect.Equal(t, "the KEKs of a backup", len(wr.keks), 0)
}

func TestWeakTargetReportsARefusedTransportKey(t *testing.T) {
	g, quirks := onQuirkyToken(t, "act")
	g.setup = protocol.Setup{Weak: true}
	quirks.Answer(tokentest.CreateObject, removed)
	expect.ErrorIs(t, "newKEKs", errorOf(newWrapper(g.ceremony).newKEKs(protocol.NewKEKs{})), removed)
}

func TestMessageThatCannotBeEncodedHasNoVoucher(t *testing.T) {
	g := newGuarded(t, "act")
	unencodable := make(chan int)

	expect.Error(t, "vouch", errorOf(g.vouch(transportKey, unencodable)), "encoding the transport key")
	expect.Error(t, "checkVoucher", g.checkVoucher(&protocol.Voucher{}, transportKey, unencodable), "encoding the transport key")
}

func TestRestoreNeedsASignedApproval(t *testing.T) {
	g, _ := onQuirkyToken(t, "act")
	noApproval(g)
	expect.Error(t, "the replay check", newWrapper(g.ceremony).checkSignedApprovalUnused(g.tok), "needs the officers' signed approval")
}
