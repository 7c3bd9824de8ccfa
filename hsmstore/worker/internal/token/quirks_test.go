package token

import (
	"crypto/mldsa"
	"fmt"
	"slices"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/softhsm/distro"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

const removed = pkcs11.Error(pkcs11.CKR_DEVICE_REMOVED)

func newQuirkyToken(t *testing.T) (*Token, *tokentest.Quirks) {
	tier.Real(t)
	module, session := tokentest.New(t)
	slot, _, err := FindSlot(module, tokentest.Label, "")
	if err != nil {
		t.Fatal(err)
	}
	return &Token{Module: module, Session: session, Slot: slot}, tokentest.Intercept(t, FunctionList(module))
}

// failsAfterItsWork is a function that fills in its result, and then reports a failure.
func failsAfterItsWork(c tokentest.Call) pkcs11.Error {
	_ = c.Pass()
	return removed
}

func TestOpenReportsARefusedSession(t *testing.T) {
	tok, quirks := newQuirkyToken(t)
	expect.ErrorIs(t, "Finalize", tok.Module.Finalize(), nil)
	quirks.Answer(tokentest.OpenSession, pkcs11.CKR_SESSION_COUNT)

	module, _ := distro.Module()
	_, _, err := Address{Module: module, Label: tokentest.Label}.Open()
	expect.ErrorIs(t, "Open", err, pkcs11.Error(pkcs11.CKR_SESSION_COUNT))
}

func TestEnrolledTokenIsFoundUnderAnotherLabel(t *testing.T) {
	tok, _ := newQuirkyToken(t)
	info, err := tok.Module.GetTokenInfo(tok.Slot)
	expect.ErrorIs(t, "GetTokenInfo", err, nil)

	slot, _, err := FindSlot(tok.Module, "its former label", SerialOf(info))
	expect.ErrorIs(t, "FindSlot", err, nil)
	expect.Equal(t, "the slot", slot, tok.Slot)
}

func TestTokenThatCannotBeReadIsNotFound(t *testing.T) {
	tok, quirks := newQuirkyToken(t)
	quirks.Handle(tokentest.GetTokenInfo, failsAfterItsWork)

	_, _, err := FindSlot(tok.Module, tokentest.Label, "")
	expect.ErrorIs(t, "FindSlot", err, protocol.ErrToken)
}

func TestLargestKeySizeRulesOutCurves(t *testing.T) {
	tok, quirks := newQuirkyToken(t)
	for most, want := range map[uint][]string{
		255: nil, // this is in another unit than bits
		256: {"P-384", "P-521"},
		383: {"P-384", "P-521"},
		384: {"P-521"},
		512: nil,
	} {
		quirks.ShowKeySizes(0, most)
		profile := tok.statedProfile(pkcs11.TokenInfo{})
		lacking := slices.DeleteFunc([]string{"P-256", "P-384", "P-521"}, profile.Has)
		expect.Equal(t, fmt.Sprint("the curves above ", most), fmt.Sprint(lacking), fmt.Sprint(want))
	}
}

func TestKeySizesRuleOutSetsOfMLDSA(t *testing.T) {
	const small, medium, large = mldsa.MLDSA44PublicKeySize, mldsa.MLDSA65PublicKeySize, mldsa.MLDSA87PublicKeySize
	tok, quirks := newQuirkyToken(t)
	quirks.ShowMechanisms(device.StandardMLDSA.Generate, device.StandardMLDSA.Sign)

	for sizes, want := range map[[2]uint][]string{
		{small, large}:   nil,
		{medium, medium}: {keyalg.MLDSA44, keyalg.MLDSA87},
		{128, 256}:       nil, // this is in another unit than bytes
	} {
		quirks.ShowKeySizes(sizes[0], sizes[1])
		expect.Equal(t, fmt.Sprint("the sets outside ", sizes), tok.unlistedMLDSA(), want)
	}

	quirks.Answer(tokentest.GetMechanismList, removed)
	expect.Equal(t, "the sets without a list of mechanisms", tok.unlistedMLDSA(), nil)
}

func TestMissingAttributeIsAskedForOncePerRead(t *testing.T) {
	tok, quirks := newQuirkyToken(t)
	key := createSecret(t, tok, Attr(pkcs11.CKA_LABEL, "key"))
	calls := func(types ...uint) int {
		quirks.Reset()
		expect.ErrorIs(t, "Attributes", errorOf(tok.Attributes(key, types...)), nil)
		return quirks.Calls(tokentest.GetAttributeValue)
	}

	expect.Equal(t, "the calls for the missing attribute", calls(pkcs11.CKA_MODULUS), 1)

	// A read that works takes one call for the lengths, and one for the values.
	expect.Equal(t, "the calls with two others", calls(pkcs11.CKA_LABEL, pkcs11.CKA_MODULUS, pkcs11.CKA_CLASS), 2+1)
}

func TestBrokenDeviceDoesNotAllowEveryMechanism(t *testing.T) {
	tok, quirks := newQuirkyToken(t)
	key := createSecret(t, tok)
	hmac := algorithm(t, keyalg.HMAC256)

	quirks.RefuseAttribute(pkcs11.CKA_ALLOWED_MECHANISMS, pkcs11.CKR_DEVICE_ERROR)
	expect.ErrorIs(t, "behind a proxy that cannot carry the attribute", tok.CheckMechanism(key, hmac), nil)

	quirks.Answer(tokentest.GetAttributeValue, pkcs11.CKR_DEVICE_ERROR)
	expect.ErrorIs(t, "on a broken device", tok.CheckMechanism(key, hmac), pkcs11.Error(pkcs11.CKR_DEVICE_ERROR))
}

func TestUnreadableParameterSetIsReported(t *testing.T) {
	const parameterSet = pkcs11.CKA_VENDOR_DEFINED + 1
	tok, quirks := newQuirkyToken(t)
	tok.OwnMLDSA = &device.MLDSA{ParameterSet: parameterSet}
	key := createSecret(t, tok, Attr(pkcs11.CKA_LABEL, "key"))
	quirks.ShowAttribute(pkcs11.CKA_KEY_TYPE, uint(pkcs11.CKK_VENDOR_DEFINED))
	quirks.RefuseAttribute(parameterSet, removed)

	expect.ErrorIs(t, "PublicKey", errorOf(tok.PublicKey(key)), removed)
	expect.ErrorIs(t, "Objects", errorOf(tok.Objects(protocol.ObjectsRequest{Label: "key", Secret: true})), removed)
}

func TestHMACKeyThatRefusesIsListedWithoutItsCheckValue(t *testing.T) {
	tok, quirks := newQuirkyToken(t)
	createSecret(t, tok, Attr(pkcs11.CKA_LABEL, "key"), Attr(pkcs11.CKA_ENCRYPT, false), Attr(pkcs11.CKA_WRAP, false))
	quirks.Answer(tokentest.SignInit, pkcs11.CKR_KEY_FUNCTION_NOT_PERMITTED)

	found, err := tok.Objects(protocol.ObjectsRequest{Label: "key", Secret: true, Identify: true})
	if err != nil || len(found) != 1 {
		t.Fatalf("Objects = %v, %v; want one key", found, err)
	}
	expect.Equal(t, "the attempts to sign", quirks.Calls(tokentest.SignInit), 1)
	expect.Equal(t, "where its check value was found", found[0].Found, "")
}

func TestAdoptedKeyIsSearchedByTheNamesThatItHas(t *testing.T) {
	for want, adopted := range map[string]protocol.Adopted{
		`CKA_ID 01`:                  {CKAID: []byte{1}},
		`CKA_LABEL "key"`:            {Label: "key"},
		`CKA_ID 01, CKA_LABEL "key"`: {CKAID: []byte{1}, Label: "key"},
	} {
		_, what := SearchTemplate(protocol.PinnedKey{Adopted: &adopted}, pkcs11.CKO_PRIVATE_KEY)
		expect.Equal(t, "the search", what, want)
	}
}

func TestPINIsBlamedForAVendorsCodeIfTheTokenCountsWrongPINs(t *testing.T) {
	tok, quirks := newQuirkyToken(t)
	quirks.ShowFlags(pkcs11.CKF_USER_PIN_COUNT_LOW)
	blame := func(code pkcs11.Error) error {
		return tok.BlamePIN(pkcs11.CKU_USER, protocol.PINCount{Low: true}, code)
	}

	const lastStandard = pkcs11.Error(pkcs11.CKR_VENDOR_DEFINED - 1)
	expect.Equal[error](t, "a standard code", blame(lastStandard), lastStandard)
	expect.ErrorIs(t, "the first vendor's code", blame(pkcs11.CKR_VENDOR_DEFINED), protocol.ErrPIN)
}

func TestPINIsNotBlamedIfTheTokenCannotBeRead(t *testing.T) {
	tok, quirks := newQuirkyToken(t)
	tok.User = pkcs11.CKU_USER
	expect.ErrorIs(t, "a wrong PIN", tok.Login(pkcs11.CKU_SO, "wrong PIN"), protocol.ErrPIN)
	expect.ErrorIs(t, "a failure after it", tok.BlamePIN(pkcs11.CKU_SO, protocol.PINCount{}, removed), protocol.ErrPIN)

	quirks.Handle(tokentest.GetTokenInfo, failsAfterItsWork)
	expect.Equal[error](t, "without the token's flags", tok.BlamePIN(pkcs11.CKU_SO, protocol.PINCount{}, removed), removed)
}
