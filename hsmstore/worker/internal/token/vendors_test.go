package token

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/softhsm/distro"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/pkcs11faults"
)

func createObject(t *testing.T, tok *Token, class uint, attributes ...*pkcs11.Attribute) pkcs11.ObjectHandle {
	t.Helper()
	h, err := tok.Module.CreateObject(tok.Session, append(attributes, Attr(pkcs11.CKA_CLASS, class)))
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func createSecret(t *testing.T, tok *Token, attributes ...*pkcs11.Attribute) pkcs11.ObjectHandle {
	t.Helper()
	value := []*pkcs11.Attribute{Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_GENERIC_SECRET), Attr(pkcs11.CKA_VALUE, make([]byte, 32))}
	return createObject(t, tok, pkcs11.CKO_SECRET_KEY, append(value, attributes...)...)
}

func TestLimitsOfAnRSAKey(t *testing.T) {
	tok := newFaultyToken(t)
	create := func(firstByte byte, exponent ...byte) pkcs11.ObjectHandle {
		return createObject(t, tok, pkcs11.CKO_PUBLIC_KEY, Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_RSA),
			Attr(pkcs11.CKA_MODULUS, bytes.Repeat([]byte{firstByte}, 256)), Attr(pkcs11.CKA_PUBLIC_EXPONENT, exponent))
	}
	read := func(h pkcs11.ObjectHandle) error { return errorOf(tok.PublicKey(h)) }

	good := create(0x80, 0x7f, 0, 0, 1)
	expect.Boundary(t, "the shortest modulus", good, create(0x7f, 3), read)
	expect.Boundary(t, "the largest exponent", good, create(0x80, 0x80, 0, 0, 1), read)
	pkcs11faults.EachFault(t, "PublicKey", func() error { return read(good) })
}

func TestWarningsOfAModuleStopItsKeys(t *testing.T) {
	tok := newFaultyToken(t)
	tok.Vendor.HasWarnings = true
	key := createSecret(t, tok, Attr(pkcs11.CKA_ID, []byte{1}))
	expect.ErrorIs(t, "CheckReadable without the object", tok.CheckReadable(), protocol.ErrAbsent)

	warn := func(text []byte) pkcs11.ObjectHandle {
		return createObject(t, tok, pkcs11.CKO_DATA, Attr(pkcs11.CKA_LABEL, device.WarningsLabel), Attr(pkcs11.CKA_VALUE, text))
	}
	malformed := warn([]byte("{"))
	expect.Error(t, "CheckReadable of malformed warnings", tok.CheckReadable(), "reading the module's warnings")
	expect.ErrorIs(t, "removing them", tok.Module.DestroyObject(tok.Session, malformed), nil)

	text, err := json.Marshal([]device.Warning{{StopsKey: []byte{2}}})
	expect.ErrorIs(t, "Marshal", err, nil)
	warn(text)
	pkcs11faults.EachFault(t, "CheckNotStopped of another key", func() error { return tok.CheckNotStopped(key) })

	stopped := createSecret(t, tok, Attr(pkcs11.CKA_ID, []byte{2}))
	expect.ErrorIs(t, "CheckNotStopped", tok.CheckNotStopped(stopped), protocol.ErrUnreadable)
	expect.ErrorIs(t, "CheckShownPublicKey", tok.CheckShownPublicKey(stopped, nil), protocol.ErrUnreadable)
}

func TestReadsOfACatalogueReportEachFault(t *testing.T) {
	tok := newFaultyToken(t)
	tok.Vendor.Catalogue = &device.Catalogue{Attribute: pkcs11.CKA_VALUE_LEN, Algorithms: map[string]uint{keyalg.HMAC256: 32}}
	label := Attr(pkcs11.CKA_LABEL, "key")
	key := createSecret(t, tok, label)
	createSecret(t, tok, label)

	var found []pkcs11.ObjectHandle
	pkcs11faults.EachFault(t, "findUpTo", func() (err error) {
		found, err = tok.findUpTo([]*pkcs11.Attribute{label}, 1)
		return err
	})
	expect.Equal(t, "the objects within the limit", len(found), 1)

	pkcs11faults.EachFault(t, "CheckMechanism", func() error { return tok.CheckMechanism(key, algorithm(t, keyalg.HMAC256)) })
	pkcs11faults.EachFault(t, "Objects", func() error { return errorOf(tok.Objects(protocol.ObjectsRequest{Label: "key", Secret: true})) })
}

func TestKeySignsOnlyWithItsAllowedMechanisms(t *testing.T) {
	tok := newFaultyToken(t)
	hmac := algorithm(t, keyalg.HMAC256)
	key := createSecret(t, tok, Attr(pkcs11.CKA_ALLOWED_MECHANISMS, hmac.MechanismID()))

	expect.ErrorIs(t, "its own mechanism", tok.CheckMechanism(key, hmac), nil)
	expect.Error(t, "another mechanism", tok.CheckMechanism(key, algorithm(t, keyalg.AES256)), "does not list")
}

func TestVendorsKeyTypeIsMLDSAIfItHasAParameterSet(t *testing.T) {
	tok := newFaultyToken(t)
	tok.OwnMLDSA = &device.MLDSA{ParameterSet: pkcs11.CKA_ID}
	with := createSecret(t, tok, Attr(pkcs11.CKA_ID, []byte{1}))
	without := createSecret(t, tok)

	for _, c := range []struct {
		key         pkcs11.ObjectHandle
		shown, want uint
	}{
		{with, pkcs11.CKK_VENDOR_DEFINED - 1, pkcs11.CKK_VENDOR_DEFINED - 1},
		{with, pkcs11.CKK_VENDOR_DEFINED, keyalg.KeyTypeMLDSA},
		{without, pkcs11.CKK_VENDOR_DEFINED, pkcs11.CKK_VENDOR_DEFINED},
	} {
		keyType, err := tok.standardKeyType(c.key, Attr(pkcs11.CKA_KEY_TYPE, c.shown).Value)
		expect.ErrorIs(t, "standardKeyType", err, nil)
		expect.Equal(t, fmt.Sprintf("the type of %+v", c), keyType, c.want)
	}
}

func TestMLDSAPublicKeyIsReadFromTheVendorsAttribute(t *testing.T) {
	tok := newFaultyToken(t)
	tok.OwnMLDSA = &device.MLDSA{PublicKey: pkcs11.CKA_MODULUS}
	key := createObject(t, tok, pkcs11.CKO_PUBLIC_KEY, Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_RSA),
		Attr(pkcs11.CKA_MODULUS, bytes.Repeat([]byte{1}, 1312)), Attr(pkcs11.CKA_PUBLIC_EXPONENT, []byte{3}))

	pkcs11faults.EachFault(t, "mldsaPublicKey", func() error { return errorOf(tok.mldsaPublicKey(key)) })
}

func TestSearchForACertificateReportsEachFault(t *testing.T) {
	tok := newFaultyToken(t)
	id := []byte{1}
	key := createSecret(t, tok, Attr(pkcs11.CKA_ID, id))
	createObject(t, tok, pkcs11.CKO_CERTIFICATE, Attr(pkcs11.CKA_CERTIFICATE_TYPE, pkcs11.CKC_X_509), Attr(pkcs11.CKA_ID, id),
		Attr(pkcs11.CKA_SUBJECT, []byte{0x30, 0}), Attr(pkcs11.CKA_VALUE, []byte{0x30, 0}))

	pkcs11faults.EachFault(t, "findPublicHalf", func() error { return errorOf(tok.findPublicHalf(key, id, "")) }, "(*Token).PublicKey")
}

func TestLoginReportsEachRefusal(t *testing.T) {
	tok := newFaultyToken(t)
	tok.User = pkcs11.CKU_USER
	expect.ErrorIs(t, "a wrong PIN", tok.Login(pkcs11.CKU_SO, "wrong PIN"), protocol.ErrPIN)
	expect.Equal(t, "who is logged in then", tok.User, NoUser)

	expect.ErrorIs(t, "the right PIN", tok.Login(pkcs11.CKU_SO, tokentest.PIN), nil)
	expect.ErrorIs(t, "CloseSession", tok.Module.CloseSession(tok.Session), nil)
	expect.Error(t, "without a session", tok.Login(pkcs11.CKU_USER, tokentest.PIN), "C_Logout")
}

func TestOpenReportsAModuleThatIsUnusable(t *testing.T) {
	tok := newFaultyToken(t)
	module, _ := distro.Module()
	open := func(a Address) error {
		_, _, err := a.Open()
		return err
	}

	expect.Error(t, "a missing module", open(Address{Module: filepath.Join(t.TempDir(), "missing.so")}), "install the module")
	expect.Error(t, "a module that is in use", open(Address{Module: module}), "C_Initialize")

	expect.ErrorIs(t, "Finalize", tok.Module.Finalize(), nil)
	_, _, err := FindSlot(tok.Module, tokentest.Label, "")
	expect.Error(t, "FindSlot after Finalize", err, "listing slots")
	expect.ErrorIs(t, "a missing token", open(Address{Module: module, Label: "other"}), protocol.ErrToken)
}

func TestScarceSessionsAreReleased(t *testing.T) {
	tok := newFaultyToken(t)
	slot, _, err := FindSlot(tok.Module, tokentest.Label, "")
	expect.ErrorIs(t, "FindSlot", err, nil)
	tok.Slot = slot

	// Release waits only for a moment, and this clock stands still until the module has answered.
	synctest.Test(t, func(t *testing.T) {
		expect.Boundary(t, "the sessions of a token that keeps them", 65, 64, func(sessions int) error {
			tok.Profile.Sessions = sessions
			tok.Release()
			return errorOf(tok.Module.GetSessionInfo(tok.Session))
		})
	})
}

func TestInvalidHandleIsNoLagIfTheTokenIsGone(t *testing.T) {
	tok := newFaultyToken(t)
	slot, _, err := FindSlot(tok.Module, tokentest.Label, "")
	expect.ErrorIs(t, "FindSlot", err, nil)

	for slot, want := range map[uint]bool{slot: true, 1 << 40: false} {
		tok.Slot = slot
		expect.Equal(t, "Lags", tok.Lags(pkcs11.CKR_KEY_HANDLE_INVALID), want)
	}
}

func TestVendorsCodesBeginAtTheirConstant(t *testing.T) {
	expect.Equal(t, "Throttled below it", Throttled(pkcs11.CKR_VENDOR_DEFINED-1), false)
	expect.Equal(t, "Throttled at it", Throttled(pkcs11.CKR_VENDOR_DEFINED), true)
	expect.Equal(t, "the name below it", Explain(pkcs11.CKR_VENDOR_DEFINED-1).Name, "0x7fffffff")
	expect.Equal(t, "the name at it", Explain(pkcs11.CKR_VENDOR_DEFINED).Name, "CKR_VENDOR_DEFINED+0x0")
}

func TestThrottledReadIsRetriedWithPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const throttled = pkcs11.Error(pkcs11.CKR_FUNCTION_FAILED)
		began := time.Now()
		expect.ErrorIs(t, "withRetries", (&Token{Native: true}).withRetries(func() error { return throttled }), throttled)
		expect.Equal(t, "its duration", time.Since(began), 2515*time.Millisecond)
	})
}

func TestSignatureRestartsThePatienceWithAQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tok := &Token{}
		for _, want := range []bool{true, true, false} {
			expect.Equal(t, "mayBeOverQuota", tok.mayBeOverQuota(), want)
			time.Sleep(quotaPatience / 2)
		}

		tok.NoteSignature()
		expect.Equal(t, "mayBeOverQuota after a signature", tok.mayBeOverQuota(), true)
	})
}
