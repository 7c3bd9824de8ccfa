package ceremony

import (
	"crypto/rsa"
	"crypto/sha256"
	"os"
	"slices"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
)

var p256 = must(keyalg.ByName("P-256"))

// importing is an importer whose wrapping pair is short, because a real one takes seconds to generate.
type importing struct {
	*importer
	g      *guarded
	quirks *tokentest.Quirks
	soft   softKey
	key    protocol.KeyObject
}

func newImporting(t *testing.T) *importing {
	g, quirks := onQuirkyToken(t, "act")
	public, private := keyops.ImportTemplates(2048)
	mechanism := token.Mechanism(pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN, nil)
	publicKey, privateKey, err := g.tok.Module.GenerateKeyPair(g.tok.Session, mechanism, public, private)
	check(t, err)

	state := &importState{private: privateKey, public: must(g.tok.PublicKey(publicKey)).(*rsa.PublicKey)}
	state.oaep = must(keyops.FindOAEPHash(g.tok, state.public, privateKey))
	state.kwp = g.tok.KWPAmong(token.MechanismNumbers(must(g.tok.Module.GetMechanismList(g.tok.Slot))))

	i := &importing{importer: &importer{ceremony: g.ceremony, state: state}, g: g, quirks: quirks, soft: must(newSoftKey(p256, 0))}
	i.key = newKeyObject(logformat.PurposeCode)
	i.key.SPKI = must(keyalg.MarshalPublic(i.soft.public))

	// Genesis needs no signed approval.
	g.setup.Guard = nil
	g.setup.Folder = ""
	return i
}

func (i *importing) send(key protocol.KeyObject, blob []byte) (protocol.Imported, error) {
	act := quorum.ImportKeyAct(key.Name, key.Purpose.String(), key.Algorithm, key.Subject, sha256.Sum256(key.SPKI))
	i.g.open = protocol.OpenCeremony{}
	i.state.blobReceived = false

	approval := protocol.Approval{Acts: []string{act}}
	return i.importKey(protocol.ImportKey{Approval: approval, Act: act, Key: key, Mechanism: protocol.ImportRSAAES, Blob: blob})
}

func TestImportChecksTheRequestAndItsResult(t *testing.T) {
	i := newImporting(t)
	blob := must(i.state.wrap(i.soft.encoded, protocol.ImportRSAAES))
	run := func(name string, test func(*testing.T)) {
		i.quirks.Reset()
		t.Run(name, test)
	}

	run("the public key must be readable", func(t *testing.T) {
		malformed := i.key
		malformed.SPKI = []byte{0}
		expect.Error(t, "importKey", errorOf(i.send(malformed, blob)), "not a SubjectPublicKeyInfo")
	})

	run("a blob with trailing data does not reach the module", func(t *testing.T) {
		longest := i.state.public.Size() + longestKey(i.soft.public)
		for length, reaches := range map[int]bool{longest: true, longest + 1: false} {
			i.quirks.Reset()
			expect.Equal(t, "the result", must(i.send(i.key, make([]byte, length))), protocol.Imported{Failed: true})
			expect.Equal(t, "whether the module was asked", i.quirks.Calls(tokentest.UnwrapKey) > 0, reaches)
		}
	})

	run("a weak key is removed", func(t *testing.T) {
		i.quirks.ShowAttribute(pkcs11.CKA_SENSITIVE, false)
		expect.Error(t, "importKey", errorOf(i.send(i.key, blob)), "did not honour SENSITIVE=true")
		expect.Equal(t, "the objects afterwards", i.g.objects(), 0)
	})

	run("a key whose binding cannot be recorded is removed", func(t *testing.T) {
		bound := i.key
		bound.Subject = []byte{0x30, 0}
		i.quirks.ShowAttribute(pkcs11.CKA_SUBJECT, "")
		i.quirks.Handle(tokentest.CreateObject, func(c tokentest.Call) pkcs11.Error {
			obstruct(t, i.g.setup.Account())
			return c.Pass()
		})

		expect.Error(t, "importKey", errorOf(i.send(bound, blob)), "too many levels of symbolic links")
		expect.Equal(t, "the objects afterwards", i.g.objects(), 0)
		check(t, os.Remove(i.g.setup.Account()))
	})

	run("a throwaway copy that cannot be made proves nothing", func(t *testing.T) {
		i.quirks.Answer(tokentest.UnwrapKey, removed)
		request := protocol.ImportKey{Mechanism: protocol.ImportRSAAES, Blob: blob}
		expect.Equal(t, "holdsAnotherKey", i.state.holdsAnotherKey(i.g.tok, request, p256, i.soft.public), false)
		expect.Equal(t, "the attempts to sign", i.quirks.Calls(tokentest.SignInit), 0)
	})

	run("a trial names a key that is too long for RSA-OAEP", func(t *testing.T) {
		why := must(i.tryImport(protocol.ImportTrial{Algorithm: keyalg.MLDSA44, Mechanism: protocol.ImportRSAOAEP, BlobLength: 1 << 20}))
		expect.Contains(t, "the reason", why, "it cannot be wrapped by "+protocol.ImportRSAOAEP)
	})

	run("each trial has a CKA_ID of its own", func(t *testing.T) {
		ids := recordIDs(i.quirks, tokentest.UnwrapKey, 5)
		for range 2 {
			expect.Equal(t, "the reason", must(i.tryImport(protocol.ImportTrial{Algorithm: "P-256", Mechanism: protocol.ImportRSAAES})), "")
		}
		expect.Equal(t, "the different IDs", len(ids), 2)
	})
}

// recordIDs collects the CKA_IDs in the template that is an argument of a function.
func recordIDs(quirks *tokentest.Quirks, f tokentest.Function, argument int) map[string]bool {
	ids := map[string]bool{}
	quirks.Handle(f, func(c tokentest.Call) pkcs11.Error {
		if id, has := c.Template(argument)[pkcs11.CKA_ID]; has {
			ids[id] = true
		}
		return c.Pass()
	})
	return ids
}

func TestWrappingPairIsOfferedOnlyIfItWorksAndIsEndorsed(t *testing.T) {
	g, quirks := onQuirkyToken(t, "act")
	imp := &importer{ceremony: g.ceremony}
	newPair := func() error { return errorOf(imp.newImportPair(struct{}{})) }

	// The device only pretends to generate a pair, which saves the search for primes.
	quirks.Answer(tokentest.GenerateKeyPair, pkcs11.CKR_OK)
	expect.Error(t, "an unreadable pair", newPair(), "reading the wrapping key")

	quirks.ShowAttribute(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_RSA)
	quirks.ShowAttribute(pkcs11.CKA_MODULUS, slices.Repeat([]byte{0xff}, 256))
	quirks.ShowAttribute(pkcs11.CKA_PUBLIC_EXPONENT, keyalg.PublicExponent)
	expect.Error(t, "a pair that does not unwrap", newPair(), "does not support RSA-OAEP")

	quirks.Answer(tokentest.UnwrapKey, pkcs11.CKR_OK)
	quirks.Answer(tokentest.DestroyObject, pkcs11.CKR_OK)
	g.setup.Guard.Identity = nil
	expect.Error(t, "a signer without its identity", newPair(), "reading the signer's identity key")
	expect.Equal(t, "whether a blob is awaited", imp.state != nil, false)
}
