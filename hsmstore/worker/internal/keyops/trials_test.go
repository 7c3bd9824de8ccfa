package keyops

import (
	"bytes"
	"crypto/rsa"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/audit/logformat"
	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/pkcs11faults"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var (
	p256 = must(keyalg.ByName("P-256"))
	sha1 = protocol.OAEPHashes[1] // every SoftHSM has it
)

func someKey(algorithm string) protocol.KeyObject {
	return protocol.KeyObject{ID: protocol.NewKeyID("key"), Name: "key", Purpose: logformat.PurposeCode, Algorithm: algorithm}
}

func TestThrowAwayKeysOfEachKindReportEachFault(t *testing.T) {
	hsm := newFaultyToken(t)
	hsm.sessionObjects = true
	var destroyed int
	hsm.BeforeDestroy = func() { destroyed++ }

	for _, name := range []string{"P-256", keyalg.AES256} {
		pkcs11faults.EachFault(t, "ThrowAwayKey for "+name, func() error {
			pair, err := hsm.ThrowAwayKey(must(keyalg.ByName(name)), SimplePrivate())
			if err == nil {
				destroyed = 0
				pair.DestroyRefused(hsm, protocol.KeyID{})
			}
			return err
		})
		expect.Equal(t, "the objects afterwards", objectsOn(t, hsm), 0)
		expect.Equal(t, "the calls of BeforeDestroy", destroyed, 1)
	}
	one, another := throwAwayObject(), throwAwayObject()
	expect.Equal(t, "whether two throwaway keys have one ID", one.ID == another.ID, false)
}

func TestSurveyReportsEachFaultAndLeavesNothing(t *testing.T) {
	hsm := newFaultyToken(t)
	var profile device.Profile
	pkcs11faults.EachFault(t, "Survey", func() (err error) {
		profile, err = NewSurveyor(hsm).Survey()
		return err
	}, "acceptsForm", "ThrowAwayKey", "whoMakesIVs") // their failures are findings

	expect.Equal(t, "the profile", profile, device.Profile{IVs: "caller"})
	expect.Equal(t, "the objects afterwards", objectsOn(t, hsm), 0)
}

func TestMarkerIsSeenUntilItIsRemoved(t *testing.T) {
	surveyor := NewSurveyor(newFaultyToken(t))
	for _, c := range []struct {
		marker protocol.Marker
		seen   bool
	}{{protocol.Marker{}, false}, {protocol.Marker{Store: true}, true}, {protocol.Marker{Remove: true}, false}} {
		var seen bool
		pkcs11faults.EachFault(t, "Mark", func() (err error) {
			if seen, err = surveyor.Mark(c.marker); err != nil && surveyor.marker != nil && surveyor.marker.Private == 0 {
				surveyor.marker = nil // a real ceremony ends at its first failure
			}
			return err
		})
		expect.Equal(t, fmt.Sprintf("whether %+v is seen", c.marker), seen, c.seen)
	}
}

func TestWrapTrialReportsEachFault(t *testing.T) {
	hsm := newFaultyToken(t)
	var trial *WrapTrial
	pkcs11faults.EachFault(t, "NewWrapTrial", func() (err error) {
		trial, err = NewWrapTrial(hsm, protocol.ImportRSAAES)
		return err
	})
	pkcs11faults.EachFault(t, "Try", func() error { return trial.Try(sha1) })

	misnamed := sha1
	misnamed.Hash = protocol.OAEPHashes[0].Hash
	expect.Error(t, "Try with another hash than the module's", trial.Try(misnamed), "does not open with it")
	if trial.exporter.aes != 0 {
		trial.exporter.kwp = protocol.MechAESKeyWrap
		expect.Error(t, "Try without RFC 5649", trial.Try(sha1), "the second part")
	}

	trial.Close()
	expect.ErrorIs(t, "the wrapping key afterwards", hsm.Module.DestroyObject(hsm.Session, trial.exporter.public), invalidHandle)
	expect.ErrorIs(t, "the throwaway key afterwards", hsm.Module.DestroyObject(hsm.Session, trial.key), invalidHandle)
	expect.Equal(t, "the methods that SoftHSM misnames", hsm.Misnamed([]int{0}), nil)
}

const invalidHandle = pkcs11.Error(pkcs11.CKR_OBJECT_HANDLE_INVALID)

func TestStepsOfACopyReportEachFault(t *testing.T) {
	hsm := newFaultyToken(t)
	hsm.User = pkcs11.CKU_USER
	expect.ErrorIs(t, "the SO's login", hsm.Login(pkcs11.CKU_SO, tokentest.PIN), nil)

	private, modulus, err := hsm.NewTransport(1024)
	expect.ErrorIs(t, "NewTransport", err, nil)
	pkcs11faults.EachFault(t, "NewExporter", func() error { return errorOf(NewExporter(hsm, modulus, protocol.ImportRSAOAEP)) })

	long := bytes.Repeat([]byte{0xff}, hopBits/8)
	pkcs11faults.EachFault(t, "ImportTransport", func() error { return errorOf(hsm.ImportTransport(long)) })
	least := min(hopBits, TransportBits) / 8
	expect.Boundary(t, "the shortest transport key", least, least-1, func(n int) error { return errorOf(hsm.ImportTransport(long[:n])) })

	expect.Error(t, "ImportKEK of zeros", errorOf(hsm.ImportKEK(private, make([]byte, len(modulus)))), "unwrapping the KEK")
	expect.Error(t, "WrapKey without keys", errorOf(hsm.WrapKey(0, 0, protocol.Ways[0])), "wrapping the key")
	_, _, err = hsm.NewHop(pkcs11.CKO_PRIVATE_KEY)
	expect.Error(t, "NewHop as the SO", err, "generating the transport key pair")
}

func TestKEKWithoutATemplateEnforcesNothing(t *testing.T) {
	hsm := newFaultyToken(t)
	kek := must(hsm.GenerateSecret([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_WRAP, true), token.Attr(pkcs11.CKA_UNWRAP, true)}))
	pair := must(hsm.ThrowAwayKey(p256, SimplePrivate(token.Attr(pkcs11.CKA_EXTRACTABLE, true))))
	way := protocol.Ways[0]
	blob := must(hsm.WrapKey(kek, pair.Private, way))

	var weak []string
	pkcs11faults.EachFault(t, "UnenforcedAttributes", func() (err error) {
		weak, err = hsm.UnenforcedAttributes(kek, way, blob, pkcs11.CKK_EC)
		return err
	})
	all := []string{"CLASS", "DECRYPT", "DERIVE", "PRIVATE", "SENSITIVE", "UNWRAP", "WRAP_WITH_TRUSTED"}
	expect.Equal(t, "the weak attributes", weak, all)

	template := copyAttributes(pkcs11.CKK_EC)
	expect.Equal(t, "UnwrapsWeakly", hsm.UnwrapsWeakly(kek, way, blob, template), true)
	expect.Equal(t, "UnwrapsWeakly of a refused blob", hsm.UnwrapsWeakly(kek, way, blob[8:], template), false)

	public := PublicTemplate(protocol.KeyID{}, "key", nil)
	pkcs11faults.EachFault(t, "MakePublic", func() error { return errorOf(hsm.MakePublic(pair.Key, p256, public)) })
}

func TestOAEPHashIsOneThatUnwraps(t *testing.T) {
	hsm := newFaultyToken(t)
	public, private := ImportTemplates(2048)
	mechanism := token.Mechanism(pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN, nil)
	publicKey, privateKey, err := hsm.Module.GenerateKeyPair(hsm.Session, mechanism, public, private)
	expect.ErrorIs(t, "generating the pair", err, nil)
	key := must(hsm.PublicKey(publicKey)).(*rsa.PublicKey)

	expect.ErrorIs(t, "with the private key", errorOf(FindOAEPHash(hsm, key, privateKey)), nil)
	expect.Error(t, "without it", errorOf(FindOAEPHash(hsm, key, 0)), "does not support RSA-OAEP")
	expect.Error(t, "with a malformed public key", errorOf(FindOAEPHash(hsm, &rsa.PublicKey{N: key.N}, privateKey)), "crypto/rsa")
}

func TestModuleIsRestartedOnlyWhenItIsFull(t *testing.T) {
	hsm := newFaultyToken(t)
	hsm.Vendor.PairsPerProcess = 1
	hsm.MayRestart(tokentest.PIN)

	for _, restarted := range []bool{false, true} {
		_, _, err := hsm.TrialPair(p256, false, false)
		expect.ErrorIs(t, "TrialPair", err, nil)
		expect.Equal(t, "the objects, which a restart ends", objectsOn(t, hsm), 2)
		expect.Equal(t, "whether the user has logged in again", hsm.User == pkcs11.CKU_USER, restarted)
	}

	hsm.Serial = "another token"
	_, _, err := hsm.TrialPair(p256, false, false)
	expect.ErrorIs(t, "TrialPair when the token is missing after a restart", err, protocol.ErrToken)
	expect.Error(t, "removeUnfinished then", hsm.removeUnfinished(protocol.KeyID{}), "may remain on the token")
}

func TestKeyIsFoundAndRemovedAfterARestart(t *testing.T) {
	hsm := newFaultyToken(t)
	hsm.Vendor.PairsPerProcess = 10
	hsm.MayRestart(tokentest.PIN)
	key := someKey("P-256")

	must(hsm.GeneratePair(key, p256, false))
	pkcs11faults.EachFault(t, "findAfterRestart", func() error { return hsm.findAfterRestart(&Pair{}, key.ID) }, "FindSlot")
	for range 2 {
		expect.ErrorIs(t, "removeUnfinished", hsm.removeUnfinished(key.ID), nil)
		expect.Equal(t, "the objects after removeUnfinished", objectsOn(t, hsm), 0)
	}

	must(hsm.GeneratePair(key, p256, false))
	var pair Pair
	expect.ErrorIs(t, "findAfterRestart", hsm.findAfterRestart(&pair, key.ID), nil)
	pair.DestroyRefused(hsm, key.ID)
	expect.Equal(t, "the objects after DestroyRefused", objectsOn(t, hsm), 0)
}

func TestNewKeyMustBeAsRequested(t *testing.T) {
	hsm := newFaultyToken(t)
	key := someKey("P-256")
	request := pairRequest{KeyObject: key, label: key.Label(), alg: p256}
	pair, created, err := hsm.generateChecked(request)
	expect.ErrorIs(t, "generateChecked", err, nil)
	expect.Equal(t, "whether the key is unbound", created.Unbound, false)

	request.label = "other"
	expect.Error(t, "a pair with another label", errorOf(hsm.readBack(pair, request, nil)), "changed the label")

	aes := must(keyalg.ByName(keyalg.AES256))
	secret := must(hsm.GenerateSecret(SecretTemplate(key.ID, "other", false)))
	expect.Error(t, "a secret key with another label", errorOf(hsm.readBackSecret(secret, key, aes, false, nil)), "changed the label")

	template := PrivateTemplate(key.ID, key.Label(), nil, false)
	template[len(template)-1] = token.Attr(pkcs11.CKA_MODIFIABLE, true)
	_, params := hsm.GenerationMechanism(p256)
	request.label = key.Label()
	modifiable := must(hsm.newPair(p256, params[0], Templates{Private: template}))
	expect.ErrorIs(t, "a pair that can be modified", errorOf(hsm.readBack(modifiable, request, nil)), ErrNeedsNative)
}

func TestDestructionThatFailsIsReported(t *testing.T) {
	hsm := newFaultyToken(t)
	key := someKey(keyalg.AES256)
	expect.Error(t, "without a check value", hsm.DestroyKey(key.Destruction()), "not the check value")

	const destroyable = 0x172 // CKA_DESTROYABLE, PKCS#11 v2.40 §4.4
	template := slices.Insert(SecretTemplate(key.ID, key.Label(), false), 0, token.Attr(destroyable, false))
	secret := must(hsm.GenerateSecret(template))
	key.SPKI = must(keyalg.MarshalPublic(must(hsm.CheckValueOf(secret, must(keyalg.ByName(key.Algorithm))))))
	expect.Error(t, "of a key that is not destroyable", hsm.DestroyKey(key.Destruction()), "C_DestroyObject")

	must(hsm.GenerateSecret([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_LABEL, "foreign"), token.Attr(pkcs11.CKA_SIGN, false)}))
	adopted := key.Destruction()
	adopted.Pin.Adopted = &protocol.Adopted{Label: "foreign"}
	expect.Error(t, "of an adopted key that cannot be identified", hsm.DestroyKey(adopted), "computing the check value")
}

func TestCatalogueRefusesWhatItDoesNotList(t *testing.T) {
	hsm := &Token{Token: &token.Token{Vendor: device.Vendor{Catalogue: &device.Catalogue{}, NoRSA: "enable RSA"}}}
	for algorithm, remedy := range map[string]string{"P-256": "use P-256, or another HSM", "RSA-2048": "enable RSA"} {
		expect.Error(t, algorithm, errorOf(hsm.GeneratePair(someKey(algorithm), must(keyalg.ByName(algorithm)), false)), remedy)
	}
}

func TestTemplatesHaveNoEmptySubject(t *testing.T) {
	strict := StrictTemplates(someKey("P-256"), p256)
	isSubject := func(a *pkcs11.Attribute) bool { return a.Type == pkcs11.CKA_SUBJECT }
	expect.Equal(t, "whether a template has a subject", slices.ContainsFunc(slices.Concat(strict.Private, strict.Public), isSubject), false)
}

func TestOmittedAttributesAreSorted(t *testing.T) {
	omitted := []uint{pkcs11.CKA_UNWRAP, pkcs11.CKA_WRAP_WITH_TRUSTED, pkcs11.CKA_DECRYPT}
	want := []string{"DECRYPT", "UNWRAP", "WRAP_WITH_TRUSTED"}

	_, without := form{private: omitted}.apply(StrictTemplates(someKey("P-256"), p256))
	expect.Equal(t, "apply", without, want)
	expect.Equal(t, "namesOf", namesOf(optionalPrivate, omitted), want)
}

func TestWriteIsRetriedForASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const busy = pkcs11.Error(pkcs11.CKR_GENERAL_ERROR)
		began := time.Now()
		expect.ErrorIs(t, "RetryWrite", RetryWrite(func() error { return busy }), busy)
		expect.Equal(t, "its duration", time.Since(began), time.Second)
	})
}

func TestClusterGetsTimeToFindAKeyThatIsRemoved(t *testing.T) {
	hsm := newFaultyToken(t)
	hsm.Native = true
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		expect.ErrorIs(t, "Remove", (&Pair{}).Remove(hsm), invalidHandle)
		expect.Equal(t, "its duration", time.Since(began), 5*time.Second)
	})
}
