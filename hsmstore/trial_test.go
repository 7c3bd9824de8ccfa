package hsmstore_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"testing"

	"github.com/decred/dcrd/dcrec/secp256k1/v4"
	"github.com/miekg/pkcs11"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/expect"
)

// These tests are about modules that answer CKR_OK and do something else, which only a trial with a throwaway key shows.

// lastMechanism returns how the newest entry of an operation says that a key was wrapped.
func (c *cluster) lastMechanism(t *testing.T, op audit.Op) string {
	t.Helper()

	for i := c.DB.Size() - 1; i > 0; i-- {
		if l := c.DB.Leaf(i); l.Op == op {
			how, _ := l.Get(audit.TagMechanism)
			return string(how)
		}
	}

	t.Fatalf("the ledger has no entry of %s", op)
	return ""
}

// A module that accepts SHA-256 and uses SHA-1 is said to use SHA-1: by a copy, an export, an import and a qualification.
func TestModuleIgnoresTheHash(t *testing.T) {
	t.Parallel()

	f := newFaulty(t)
	for _, ctl := range f.ctl {
		ctl.SetOneHop(true)
		ctl.SetOnlySHA1(true)
	}

	spec := hsmstore.KeySpec{Name: "mine", Purpose: audit.PurposeSecret, Algorithm: keyalg.AES256}
	k, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	must(err)
	expect.Contains(t, "the entry of the copy", f.lastMechanism(t, audit.OpKeyReplicate), "one hop, RSA_AES_KEY_WRAP, RSA-3072 OAEP SHA-1")

	to, err := rsa.GenerateKey(rand.Reader, 2048)
	must(err)
	allowed := func() error { return nil }
	for _, mechanism := range []string{hsmstore.ImportRSAAES, hsmstore.ImportRSAOAEP} {
		p := admin.ExportParameters{Name: "mine", WrappingKey: marshalSPKI(to.Public()), Mechanism: mechanism}
		act := quorum.ExportKeyAct("mine", k.SPKIHash(), sha256.Sum256(p.WrappingKey), mechanism)
		out, err := f.Store.Lifecycle.Export(t.Context(), granting(act), p, allowed)
		must(err)

		expect.Equal(t, "the hash of an export by "+mechanism, out.Hash, "SHA-1")
		expect.Equal(t, "the entry of the export", f.lastMechanism(t, audit.OpKeyExport), mechanism+", OAEP SHA-1")
		_, err = rsa.DecryptOAEP(crypto.SHA1.New(), nil, to, out.Blob[:to.Size()], nil)
		expect.Outcome(t, "opening the export with SHA-1", err, "")

		p.Hash = "SHA-256"
		_, err = f.Store.Lifecycle.Export(t.Context(), granting(act), p, allowed)
		expect.Error(t, "an export that demands SHA-256", err, "accepts that hash, but what it wraps does not open with it")
	}

	expect.Equal(t, "the hash of an import", f.importing(t).Hash(), "SHA-1")

	q := qualify(t, f.HSMs[1], keyalg.Probe)
	expect.Equal(t, "the number of keys that the qualification copied", len(q.Wrapping.Keys), 3)
	for _, j := range q.Wrapping.Keys {
		expect.Contains(t, "the qualification's way for "+j.Algorithm, j.Way, "OAEP SHA-1")
	}
}

// checkImportOf opens a session on m1, and returns what is said before the vote about a key with that public half. Its blob is random,
// and as long as if the key had wrappedLength bytes under AES key wrap.
func (c *cluster) checkImportOf(t *testing.T, purpose audit.Purpose, algorithm string, pub crypto.PublicKey, wrappedLength int) error {
	t.Helper()

	terms, err := c.Store.Imports.BeginImportByID(t.Context(), "m1")
	must(err)
	defer func() { expect.Outcome(t, "CloseImport", c.Store.Imports.CloseImport(), "") }()

	spki, err := keyalg.MarshalPublic(pub)
	must(err)
	blob := make([]byte, 3072/8+wrappedLength)
	rand.Read(blob)

	return c.Store.Imports.CheckImport(terms.Session, hsmstore.ImportSpec{
		Name: "theirs", Purpose: purpose, Algorithm: algorithm, SPKI: spki, Mechanism: hsmstore.ImportRSAAES, Blob: blob,
	})
}

// What a device cannot import is refused before the vote, and the device is named as the cause.
func TestImportIsTriedBeforeTheVote(t *testing.T) {
	t.Parallel()

	f := newFaulty(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	check := func() error { return f.checkImportOf(t, audit.PurposeDocument, "P-256", key.Public(), 152) }

	f.ctl["m1"].SetBareUnwrap(true)
	err = check()
	expect.Error(t, "an import on a device that ignores the template", err, "the device of HSM m1 cannot import P-256 keys")
	expect.Error(t, "an import on a device that ignores the template", err, "did not honour SENSITIVE=true")
	wantVerdict(t, qualify(t, f.HSMs[0], keyalg.Probe), doctor.VerdictNative, "import of P-256: the token did not honour SENSITIVE=true")
	f.ctl["m1"].SetBareUnwrap(false)

	f.ctl["m1"].HideMechanisms(t, pkcs11.CKM_ECDSA)
	expect.Error(t, "an import of a key that could not sign", check(), "signing with the unwrapped key")
}

// The trial refuses no kind of key that the device can import.
func TestImportTrialPasses(t *testing.T) {
	t.Parallel()

	c := withMLDSA(t)
	c.Start(t)
	koblitz, err := secp256k1.GeneratePrivateKey()
	must(err)
	lattice, err := mldsa.GenerateKey(mldsa.MLDSA44())
	must(err)
	decrypting, err := rsa.GenerateKey(rand.Reader, 2048)
	must(err)

	for _, tc := range []struct {
		purpose   audit.Purpose
		algorithm string
		pub       crypto.PublicKey
		length    int
	}{
		{audit.PurposeDigest, keyalg.Secp256k1, keyalg.KoblitzKey(koblitz.PubKey().SerializeUncompressed()), 152},
		{audit.PurposeDecrypt, "RSA-OAEP-2048", decrypting.Public(), 1232},
		{audit.PurposeEncryption, keyalg.HMAC256, keyalg.HMACCheck{1}, 40},
		{audit.PurposeCode, keyalg.MLDSA44, lattice.Public(), 64},   // the seed
		{audit.PurposeCode, keyalg.MLDSA44, lattice.Public(), 2600}, // the expanded key
		{audit.PurposeCode, keyalg.MLDSA44, lattice.Public(), 2640}, // both
	} {
		err := c.checkImportOf(t, tc.purpose, tc.algorithm, tc.pub, tc.length)
		expect.Outcome(t, fmt.Sprintf("the check of a %s key in %d bytes", tc.algorithm, tc.length), err, "")
	}
}

// An import that fails after its key was unwrapped leaves nothing on the token.
func TestFailedImportLeavesNothing(t *testing.T) {
	t.Parallel()

	f := newFaulty(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	must(err)

	before := objectFiles(t, f.Dir, "m1")
	for what, fault := range map[string]hsmfault.Function{
		"reading attribute": hsmfault.GetAttributeValue, "creating the public key object": hsmfault.CreateObject,
	} {
		terms, err := f.Store.Imports.BeginImportByID(t.Context(), "m1")
		must(err)
		wrapping, err := x509.ParsePKIXPublicKey(terms.WrappingKey)
		must(err)
		blob, err := rsa.EncryptOAEP(crypto.SHA1.New(), rand.Reader, wrapping.(*rsa.PublicKey), der, nil)
		must(err)

		spec := hsmstore.ImportSpec{
			Name: "theirs", Purpose: audit.PurposeDocument, Algorithm: "P-256", SPKI: marshalSPKI(key.Public()),
			Mechanism: hsmstore.ImportRSAOAEP, Blob: blob,
		}
		must(f.Store.Imports.CheckImport(terms.Session, spec))

		f.ctl["m1"].Fail(fault, pkcs11.CKR_DEVICE_MEMORY, hsmfault.Always)
		_, err = f.Store.Imports.FinishImport(t.Context(), granting(spec.Act()), terms.Session, spec)
		f.ctl["m1"].Heal(fault)

		expect.Error(t, "the import", err, what)
		expect.Equal(t, "the objects after a fault in "+what, objectFiles(t, f.Dir, "m1"), before)
	}
}
