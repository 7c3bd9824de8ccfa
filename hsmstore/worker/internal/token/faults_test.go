package token

import (
	"crypto"
	"encoding/hex"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/pkcs11faults"
	"chancery/test/kit/tier"
)

func errorOf[T any](_ T, err error) error { return err }

func newFaultyToken(t *testing.T) *Token {
	tier.Real(t)
	module, session := tokentest.New(t)
	pkcs11faults.Enable(t, FunctionList(module))
	return &Token{Module: module, Session: session}
}

func algorithm(t *testing.T, name string) *keyalg.Algorithm {
	alg, err := keyalg.ByName(name)
	if err != nil {
		t.Fatal(err)
	}
	return alg
}

// A read that fails must not pass for a key that is absent, or for an attribute that is false.
func TestReadsOfAKeyPairReportEachFault(t *testing.T) {
	tok := newFaultyToken(t)
	alg := algorithm(t, "P-256")
	pinned := protocol.PinnedKey{ID: protocol.NewKeyID("key"), Algorithm: alg.Name}

	names := []*pkcs11.Attribute{Attr(pkcs11.CKA_TOKEN, true), Attr(pkcs11.CKA_ID, pinned.ID[:]), Attr(pkcs11.CKA_LABEL, "key")}
	public, private, err := tok.Module.GenerateKeyPair(tok.Session, Mechanism(pkcs11.CKM_EC_KEY_PAIR_GEN, nil),
		append(names[:3:3], Attr(pkcs11.CKA_EC_PARAMS, alg.ECParams())), append(names[:3:3], Attr(pkcs11.CKA_SIGN, true)))
	if err != nil {
		t.Fatal(err)
	}

	var key crypto.PublicKey
	pkcs11faults.EachFault(t, "PublicKey", func() (err error) {
		key, err = tok.PublicKey(public)
		return err
	})
	pkcs11faults.EachFault(t, "FindPrivate", func() error { return errorOf(tok.FindPrivate(pinned)) })
	pkcs11faults.EachFault(t, "Snapshot", func() error { return errorOf(tok.Snapshot(private)) })
	pkcs11faults.EachFault(t, "CheckPublicKey", func() error { return tok.CheckPublicKey(private, pinned, key) })
	pkcs11faults.EachFault(t, "CheckMechanism", func() error { return tok.CheckMechanism(private, alg) })
	pkcs11faults.EachFault(t, "Sign", func() error {
		return errorOf(tok.Sign(tok.Session, tok.NewSigningKey(private, alg, key), make([]byte, 32)))
	})

	// If one object does not show the public key, the next may.
	const fallsBack = "(*Token).PublicKey"
	pkcs11faults.EachFault(t, "CheckShownPublicKey", func() error { return tok.CheckShownPublicKey(private, key) }, fallsBack)

	var found []protocol.TokenObject
	pkcs11faults.EachFault(t, "Objects of one key", func() (err error) {
		found, err = tok.Objects(protocol.ObjectsRequest{Label: "key"})
		return err
	}, fallsBack)
	spki, err := keyalg.MarshalPublic(key)
	if err != nil || len(found) != 1 {
		t.Fatalf("Objects = %v, %v; want one key", found, err)
	}
	expect.Equal(t, "its public key", found[0].SPKI, spki)

	pkcs11faults.EachFault(t, "Objects", func() (err error) {
		found, err = tok.Objects(protocol.ObjectsRequest{})
		return err
	})
	id := hex.EncodeToString(pinned.ID[:])
	if len(found) != 2 || found[0].CKAID != id || found[1].CKAID != id {
		t.Errorf("Objects = %+v, want both halves of %s", found, id)
	}
}

func TestReadsOfASecretKeyReportEachFault(t *testing.T) {
	tok := newFaultyToken(t)
	alg := algorithm(t, keyalg.HMAC256)

	key, err := tok.Module.GenerateKey(tok.Session, Mechanism(pkcs11.CKM_GENERIC_SECRET_KEY_GEN, nil), []*pkcs11.Attribute{
		Attr(pkcs11.CKA_TOKEN, true), Attr(pkcs11.CKA_LABEL, "secret"), Attr(pkcs11.CKA_VALUE_LEN, 32), Attr(pkcs11.CKA_SIGN, true),
		Attr(pkcs11.CKA_ENCRYPT, false), Attr(pkcs11.CKA_WRAP, false),
	})
	if err != nil {
		t.Fatal(err)
	}

	pkcs11faults.EachFault(t, "CheckOnlyMAC", func() error { return tok.CheckOnlyMAC(key, alg) })
	pkcs11faults.EachFault(t, "PublicOf", func() error { return errorOf(tok.PublicOf(key, alg)) })
	pkcs11faults.EachFault(t, "Sign", func() error { return errorOf(tok.Sign(tok.Session, tok.NewSigningKey(key, alg, nil), []byte("a"))) })

	// A key that cannot be identified is listed without its check value.
	var found []protocol.TokenObject
	pkcs11faults.EachFault(t, "Objects", func() (err error) {
		found, err = tok.Objects(protocol.ObjectsRequest{Label: "secret", Secret: true, Identify: true})
		return err
	}, "(*Token).CheckOnlyMAC", "(*Token).CheckValueOf")
	if len(found) != 1 || found[0].Bits != 256 || found[0].SPKI == nil {
		t.Errorf("Objects = %+v, want one key of 256 bits with its check value", found)
	}
}
