package hsmstore_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ocsp"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/fake/cloudhsm"
	"chancery/test/fake/lookalike"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// ownMLDSA returns the setting for the stand-in's numbers.
func ownMLDSA(externalMu bool) *device.MLDSA {
	numbers := &device.MLDSA{
		Generate: cloudhsm.MechKeyPairGen, Sign: cloudhsm.MechMLDSA, ParameterSet: cloudhsm.AttrParameterSet, Sets: cloudhsm.ParameterSets,
	}
	if externalMu {
		numbers.Sign = cloudhsm.MechExternalMu
		numbers.ExternalMu = true
	}
	return numbers
}

// cloudWith returns a running cluster whose only member is the stand-in for CloudHSM, with ML-DSA and this setting for it.
func cloudWith(t *testing.T, numbers *device.MLDSA, env ...string) *faulty {
	t.Helper()
	f := copyCloud(t, append(env, cloudhsm.WithMLDSA(t))...)
	f.HSMs[0].Module = lookalike.Named(t, "libcloudhsm_pkcs11.so")
	f.HSMs[0].MLDSA = numbers
	f.vendor(t, 0)
	return f
}

func generateMLDSA(t *testing.T, f *faulty) (*hsmstore.Key, error) {
	spec := hsmstore.KeySpec{Name: "pq", Purpose: audit.PurposeOCSP, Algorithm: keyalg.MLDSA65}
	return f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
}

// With the vendor's numbers, a key is generated and signs, by the message or by its μ. It cannot be imported.
func TestCloudHSMOwnMLDSA(t *testing.T) {
	for name, externalMu := range map[string]bool{"message": false, "external mu": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			f := cloudWith(t, ownMLDSA(externalMu), cloudhsm.ShowsPublicKey)
			k, err := generateMLDSA(t, f)
			if err != nil {
				t.Fatal(err)
			}
			expect.Contains(t, "the key's attributes", strings.Join(f.born(t, "pq"), "; "), "without ALLOWED_MECHANISMS, DECRYPT, DERIVE")

			message := responseData(t, ocsp.Good)
			sig, err := use(t.Context(), k, hsmstore.SignRequest{Op: audit.OpOCSP, Message: message})
			must(err)
			expect.Outcome(t, "verifying its signature", mldsa.Verify(k.Public().(*mldsa.PublicKey), message, sig, nil), "")

			theirs, err := mldsa.GenerateKey(mldsa.MLDSA44())
			must(err)
			err = f.checkImportOf(t, audit.PurposeCode, keyalg.MLDSA44, theirs.Public(), 64)
			expect.Error(t, "an import", err, "cannot import ML-DSA-44 keys")
			expect.Error(t, "an import", err, "(seed only), C_UnwrapKey fails")
		})
	}
}

// A qualification signs with each parameter set by the vendor's numbers, and without them says which setting is missing.
func TestCloudHSMOwnMLDSAQualify(t *testing.T) {
	t.Parallel()

	m := copyCloud(t, cloudhsm.WithMLDSA(t), cloudhsm.ShowsPublicKey).HSMs[0]
	m.Module = lookalike.Named(t, "libcloudhsm_pkcs11.so")
	m.Replication = hsmstore.ReplicateNative
	m.SOPIN = nil

	steps := doctor.Diagnose(t.Context(), m, doctor.Options{Timeout: await.Patience}).Steps
	expect.Contains(t, "the diagnosis without the setting", fmt.Sprint(steps), "which you specify in the setting mldsa")

	m.MLDSA = ownMLDSA(true)
	q := qualify(t, m, keyalg.MLDSA...)
	wantVerdict(t, q, doctor.VerdictNative, "import of ML-DSA-65")
	for _, a := range q.Facts.Algorithms {
		if !a.OK {
			t.Errorf("the qualification found %+v, want that it works", a)
		}
	}
}

func TestCloudHSMOwnMLDSARefused(t *testing.T) {
	swapped := ownMLDSA(false)
	swapped.Sets = []uint{swapped.Sets[1], swapped.Sets[0], swapped.Sets[2]}

	for name, tc := range map[string]struct {
		numbers *device.MLDSA
		reason  string
		env     []string
	}{
		"without the setting":               {nil, "no HSM that could hold it has ML-DSA-65", nil},
		"with the sets in the wrong order":  {swapped, "generated another kind", []string{cloudhsm.ShowsPublicKey}},
		"with no public key, as AWS writes": {ownMLDSA(false), "does not show an ML-DSA public key in attribute 0x11", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			f := cloudWith(t, tc.numbers, tc.env...)
			before := len(objectFiles(t, f.Dir, "m1"))
			_, err := generateMLDSA(t, f)
			expect.Error(t, "GenerateKey", err, tc.reason)
			expect.Equal(t, "the number of objects afterwards", len(objectFiles(t, f.Dir, "m1")), before)
		})
	}
}

// A qualification tries CloudHSM's own numbers for AES key wrap. On another module they mean nothing, so it makes no check there,
// and says so.
func TestCloudHSMOwnWrapping(t *testing.T) {
	t.Parallel()

	unknown := copyCloud(t).HSMs[0]
	known := unknown
	known.Module = lookalike.Named(t, "libcloudhsm_pkcs11.so")

	for _, m := range []hsmstore.HSMConfig{known, unknown} {
		m.SOPIN = nil
		q := qualify(t, m, keyalg.Probe)
		wantVerdict(t, q, doctor.VerdictNative)

		isCloudHSM := m.Module == known.Module
		for _, name := range []string{protocol.CheckUnextractable, protocol.CheckWrapTrusted} {
			c := q.Facts.Checks[slices.IndexFunc(q.Facts.Checks, func(c protocol.Check) bool { return c.Name == name })]
			if c.Known != isCloudHSM || c.Honoured != isCloudHSM {
				t.Errorf("with %s the check is %+v, want known and honoured to be %t", m.Module, c, isCloudHSM)
			}
		}
	}
}

// Where RSA-AES takes two steps, the second goes by CloudHSM's own number for RFC 5649.
func TestCloudHSMImportByOwnWrapping(t *testing.T) {
	t.Parallel()

	f := copyCloud(t)
	f.HSMs[0].Module = lookalike.Named(t, "libcloudhsm_pkcs11.so")
	f.vendor(t, 0)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)

	i := f.importing(t)
	spec := hsmstore.ImportSpec{
		Name: "imported", Purpose: audit.PurposeDocument, Algorithm: "P-256", SPKI: marshalSPKI(key.Public()),
		Mechanism: hsmstore.ImportRSAAES, Blob: wrapFor(t, i, hsmstore.ImportRSAAES, key),
	}
	_, err = i.Finish(t.Context(), granting(spec.Act()), spec)
	expect.Outcome(t, "Finish", err, "")
}

func TestOwnMLDSASetting(t *testing.T) {
	m := hsmstore.HSMConfig{Name: "m", Module: "m.so", TokenLabel: "m", JournalPath: "j", PIN: func() (string, error) { return "", nil },
		MLDSA: ownMLDSA(true)}
	expect.Error(t, "a member that gets copies", m.Validate(), "mldsa needs replication: native")

	m.Replication = hsmstore.ReplicateNative
	expect.Outcome(t, "a native member", m.Validate(), "")

	m.MLDSA.Sets = []uint{1}
	expect.Error(t, "one parameter set", m.Validate(), "sets needs the three values")

	m.MLDSA.Sign = 0
	expect.Error(t, "no mechanism that signs", m.Validate(), "are all needed")
}
