package keyops

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

const removed = pkcs11.Error(pkcs11.CKR_DEVICE_REMOVED)

func newQuirkyToken(t *testing.T) (*Token, *tokentest.Quirks) {
	tier.Real(t)
	module, session := tokentest.New(t)
	slot := must(module.GetSessionInfo(session)).SlotID

	hsm := &Token{Token: &token.Token{Module: module, Session: session, Slot: slot, User: pkcs11.CKU_USER}}
	return hsm, tokentest.Intercept(t, token.FunctionList(module))
}

func TestBackupKEKIsFoundOnlyAsItWasGenerated(t *testing.T) {
	hsm, _ := newQuirkyToken(t)
	first, _, err := hsm.NewBackupKEK(pkcs11.CKK_EC)
	check(t, err)
	second, _, err := hsm.NewBackupKEK(pkcs11.CKK_EC)
	check(t, err)

	expect.ErrorIs(t, "one of two KEKs", errorOf(hsm.FindKEK(first)), nil)

	second.KeyType = pkcs11.CKK_RSA
	expect.Error(t, "a KEK for another type", errorOf(hsm.FindKEK(second)), "somebody with the PIN has replaced it")
}

func TestOnlyThePublicKeyMayVanishDuringADestruction(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	key := someKey("P-256")
	key.SPKI = must(hsm.GeneratePair(key, p256, false)).SPKI

	quirks.Answer(tokentest.DestroyObject, invalidHandle)
	expect.ErrorIs(t, "without the private key", hsm.DestroyKey(key.Destruction()), invalidHandle)

	quirks.AnswerAfter(tokentest.DestroyObject, 1, invalidHandle)
	expect.ErrorIs(t, "without the public key", hsm.DestroyKey(key.Destruction()), nil)
}

func TestTransientFaultWeakensNoTemplate(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	type probe struct {
		Form, Attempts int
		Paused         time.Duration
	}

	for failures, want := range []probe{{0, 1, 0}, {0, 2, 50 * time.Millisecond}, {0, 4, 50 * time.Millisecond}} {
		synctest.Test(t, func(t *testing.T) {
			quirks.Reset()
			quirks.AnswerFirst(tokentest.GenerateKeyPair, failures, pkcs11.CKR_GENERAL_ERROR)
			fs := &Forms{t: hsm}
			began := time.Now()

			expect.Equal(t, "probeForms", fs.probeForms(), true)
			got := probe{fs.form, quirks.Calls(tokentest.GenerateKeyPair), time.Since(began)}
			expect.Equal(t, fmt.Sprint("the probe with ", failures, " failures"), got, want)
		})
	}
}

func TestKeyIsUnboundOnlyIfItLosesARequestedSubject(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	quirks.ShowAttribute(pkcs11.CKA_SUBJECT, "the device's own")

	key := someKey("P-256")
	expect.Equal(t, "whether a key without a subject is unbound", must(hsm.GeneratePair(key, p256, false)).Unbound, false)

	key.Subject = []byte{0x30, 0}
	expect.Equal(t, "whether a key with a subject is unbound", must(hsm.GeneratePair(key, p256, false)).Unbound, true)
}

func TestSecretKeyNeeds256Bits(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	hmac := must(keyalg.ByName(keyalg.HMAC256))

	expect.Boundary(t, "the length that the device shows", 32, 31, func(length int) error {
		quirks.ShowAttribute(pkcs11.CKA_VALUE_LEN, length)
		return errorOf(hsm.GenerateMACKey(someKey(hmac.Name), hmac, false))
	})
	expect.Equal(t, "the keys afterwards", objectsOn(t, hsm), 1)
}

func TestRestartReportsTheStepThatFails(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	hsm.MayRestart(tokentest.PIN)

	quirks.Answer(tokentest.OpenSession, removed)
	expect.ErrorIs(t, "without a session", hsm.restart(), removed)

	quirks.Answer(tokentest.CloseAllSessions, removed)
	expect.Error(t, "while sessions stay open", hsm.restart(), "initializing the module again")
}

func TestKeyThatIsLostInARestartIsNamed(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	hsm.MayRestart(tokentest.PIN)
	quirks.ShowAttribute(pkcs11.CKA_SENSITIVE, false)
	quirks.ShowAttribute(pkcs11.CKA_LOCAL, false)
	quirks.Answer(tokentest.FindObjectsInit, removed)

	key := someKey("P-256")
	expect.Error(t, "GeneratePair", errorOf(hsm.GeneratePair(key, p256, false)), fmt.Sprintf("CKA_ID %x may remain on the token", key.ID))
	expect.Equal(t, "the objects that were destroyed by their old handles", quirks.Calls(tokentest.DestroyObject), 0)
}

func TestLoginAtTheDeviceWaitsForTheLogout(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	quirks.Answer(tokentest.Login, pkcs11.CKR_OK)

	quirks.AnswerFirst(tokentest.Logout, 1, removed)
	expect.Error(t, "while the user stays logged in", LoginAtDevice(hsm), "C_Logout")
	expect.Equal(t, "who is logged in then", hsm.User, pkcs11.CKU_USER)

	expect.ErrorIs(t, "after the logout", LoginAtDevice(hsm), nil)
	expect.Equal(t, "who is logged in", hsm.User, pkcs11.CKU_SO)
}

func TestHopKeyThatCannotBeReadIsReported(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	quirks.Answer(tokentest.GenerateKeyPair, pkcs11.CKR_OK)

	_, _, err := hsm.NewHop(pkcs11.CKO_PRIVATE_KEY)
	expect.Error(t, "NewHop", err, "reading the transport key")
}

func TestPublicObjectNeedsAPoint(t *testing.T) {
	hsm, _ := newQuirkyToken(t)
	expect.Error(t, "MakePublic", errorOf(hsm.MakePublic("no key", p256, nil)), "has no point")
}

func TestSourceOfIVsIsUnknownWithoutAnEncryption(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	for _, c := range []struct {
		failing   tokentest.Function
		destroyed int
	}{{tokentest.GenerateKey, 0}, {tokentest.Encrypt, 1}} {
		quirks.Reset()
		quirks.Answer(c.failing, removed)

		expect.Equal(t, "whoMakesIVs", NewSurveyor(hsm).whoMakesIVs(), "")
		expect.Equal(t, "the destroyed keys", quirks.Calls(tokentest.DestroyObject), c.destroyed)
	}
}

func TestPaddingIsToldFromTheLengthOfAWrappedKey(t *testing.T) {
	const keyWrapPad = 0 // among the ways
	hsm, quirks := newQuirkyToken(t)
	for length, want := range map[int][]int{40: nil, 48: {keyWrapPad}} {
		quirks.ShowOutput(tokentest.WrapKey, make([]byte, length))
		expect.Equal(t, fmt.Sprint("the misnamed ways at ", length, " bytes"), hsm.Misnamed([]int{keyWrapPad}), want)
	}

	quirks.Answer(tokentest.GenerateKey, removed)
	expect.Equal(t, "the misnamed ways without a throwaway key", hsm.Misnamed([]int{keyWrapPad}), nil)
}

func TestWayThatCannotBeTriedIsNotMisnamed(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	quirks.ShowMechanisms(protocol.MechRSAAESKeyWrap)
	quirks.Answer(tokentest.GenerateKey, removed)

	expect.Equal(t, "the misnamed ways", hsm.Misnamed(protocol.PreferredWays[:1]), nil)
	expect.Equal(t, "the objects afterwards", objectsOn(t, hsm), 0)
}

func TestTrialsNoticeWhatARecipientWould(t *testing.T) {
	hsm, quirks := newQuirkyToken(t)
	trial := must(NewWrapTrial(hsm, protocol.ImportRSAAES))
	recipient := trial.recipient

	t.Run("a blob must begin with an AES key", func(t *testing.T) {
		quirks.ShowOutput(tokentest.WrapKey, must(rsa.EncryptOAEP(sha1.Hash.New(), rand.Reader, &recipient.PublicKey, []byte{1}, nil)))
		expect.Error(t, "Try", trial.Try(sha1), "does not begin with an AES key")
	})

	t.Run("the key that finds the hash is random", func(t *testing.T) {
		var key []byte
		quirks.Answer(tokentest.DestroyObject, pkcs11.CKR_OK)
		quirks.Handle(tokentest.UnwrapKey, func(c tokentest.Call) pkcs11.Error {
			key, _ = rsa.DecryptOAEP(protocol.OAEPHashes[0].Hash.New(), nil, recipient, c.Bytes(3), nil)
			return pkcs11.CKR_OK
		})

		expect.ErrorIs(t, "FindOAEPHash", errorOf(FindOAEPHash(hsm, &recipient.PublicKey, 0)), nil)
		if len(key) != aesKeySize || bytes.Equal(key, make([]byte, aesKeySize)) {
			t.Errorf("the module has unwrapped %x, want a random AES key", key)
		}
	})
}
