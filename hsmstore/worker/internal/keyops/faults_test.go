package keyops

import (
	"fmt"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/pkcs11faults"
	"chancery/test/kit/tier"
)

func errorOf[T any](_ T, err error) error { return err }

func newFaultyToken(t *testing.T) *Token {
	tier.Real(t)
	module, session := tokentest.New(t)
	pkcs11faults.Enable(t, token.FunctionList(module))

	slot, _, err := token.FindSlot(module, tokentest.Label, "")
	if err != nil {
		t.Fatal(err)
	}
	return &Token{Token: &token.Token{Module: module, Session: session, Slot: slot}}
}

func objectsOn(t *testing.T, hsm *Token) int {
	t.Helper()
	handles, err := hsm.FindAll(nil)
	if err != nil {
		t.Fatal(err)
	}
	return len(handles)
}

func TestFailedGenerationIsReportedAndLeavesNoKey(t *testing.T) {
	hsm := newFaultyToken(t)

	for name, objects := range map[string]int{"P-256": 2, keyalg.HMAC256: 1, keyalg.AES256: 1} {
		alg, err := keyalg.ByName(name)
		if err != nil {
			t.Fatal(err)
		}
		generate := hsm.GeneratePair
		if alg.Symmetric() {
			generate = hsm.GenerateMACKey
		}
		key := protocol.KeyObject{ID: protocol.NewKeyID(name), Name: "key", Purpose: logformat.PurposeCode, Algorithm: name}

		pkcs11faults.EachFault(t, "generating a key for "+name, func() error {
			created, err := generate(key, alg, false)
			key.SPKI = created.SPKI
			return err
		})
		expect.Equal(t, fmt.Sprint("the objects after all attempts for ", name), objectsOn(t, hsm), objects)

		pkcs11faults.EachFault(t, "FindLabelled", func() error { return errorOf(hsm.FindLabelled(key)) })
		pkcs11faults.EachFault(t, "DestroyKey", func() error { return hsm.DestroyKey(key.Destruction()) },
			"(*Token).PublicOf") // the label suffices for a key that does not show its public half
		expect.Equal(t, "the objects after the destruction", objectsOn(t, hsm), 0)
	}
}

func TestThrowAwayKeysReportEachFaultAndLeaveNothing(t *testing.T) {
	hsm := newFaultyToken(t)
	alg, err := keyalg.ByName("P-256")
	if err != nil {
		t.Fatal(err)
	}

	// The first pair shows that the token has session objects. Until then, a failure leads to a second attempt.
	first, err := hsm.ThrowAwayKey(alg, SimplePrivate())
	if err != nil {
		t.Fatal(err)
	}
	first.Destroy(hsm)

	pkcs11faults.EachFault(t, "a trial", func() error {
		pair, _, err := hsm.TrialPair(alg, false, false)
		if err != nil {
			return err
		}
		defer pair.Destroy(hsm)

		if err := hsm.CheckThrowAway(pair.Private, false); err != nil {
			return err
		}
		return errorOf(hsm.SignsWith(pair.Private, alg, pair.Key, []byte("text")))
	})
	expect.Equal(t, "the objects afterwards", objectsOn(t, hsm), 0)
}

func TestWrappingKeysReportEachFault(t *testing.T) {
	hsm := newFaultyToken(t)

	var private, public pkcs11.ObjectHandle
	var modulus, blob []byte
	pkcs11faults.EachFault(t, "NewTransport", func() (err error) {
		private, modulus, err = hsm.NewTransport(1024)
		return err
	})
	pkcs11faults.EachFault(t, "ImportUntrusted", func() (err error) {
		public, err = hsm.ImportUntrusted(modulus)
		return err
	})
	pkcs11faults.EachFault(t, "NewKEK", func() (err error) {
		_, blob, err = hsm.NewKEK(public, pkcs11.CKK_EC, true)
		return err
	})
	if private == 0 || len(blob) != len(modulus) {
		t.Errorf("NewKEK wrapped %d bytes for the key %d, want %d", len(blob), private, len(modulus))
	}

	var stored protocol.BackupKEK
	pkcs11faults.EachFault(t, "NewBackupKEK", func() (err error) {
		stored, _, err = hsm.NewBackupKEK(pkcs11.CKK_EC)
		return err
	})
	pkcs11faults.EachFault(t, "FindKEK", func() error { return errorOf(hsm.FindKEK(stored)) })
}
