package hsmstore_test

import (
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/fake/lookalike"
	"chancery/test/kit/expect"
)

// startAsGoogle opens the store with one HSM, which behaves as Google Cloud KMS.
func (f *faulty) startAsGoogle(t *testing.T) {
	t.Helper()

	m := &f.HSMs[0]
	module, env := lookalike.GoogleKMS.Play(t, f.ctl["m1"])
	m.Module = module
	m.Env = append(m.Env, env...)
	f.ctl["m1"].SetSerial("") // the token is already enrolled

	f.vendor(t, 0)
}

// Generating a key opens the module twice in one process, which must not unload it in between. The purpose has a hyphen.
func TestGoogleGeneratesSSHKey(t *testing.T) {
	t.Parallel()
	f := copyFaulty(t)
	f.startAsGoogle(t)

	spec := hsmstore.KeySpec{Name: "users", Purpose: audit.PurposeSSHUser, Algorithm: "P-256"}
	if _, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec); err != nil {
		t.Fatalf("GenerateKey = %v, want a key", err)
	}
	expect.Equal(t, "the findings", f.verify(t), nil)
}

func TestGoogleKeepsNoKeyOfAFailedGeneration(t *testing.T) {
	t.Parallel()
	f := copyFaulty(t)
	f.HSMs[0].Env = append(f.HSMs[0].Env, "KMS_FAILS_AFTER_CREATION=1")
	f.startAsGoogle(t)

	spec := hsmstore.KeySpec{Name: "users", Purpose: audit.PurposeSSHUser, Algorithm: "P-256"}
	_, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	expect.Error(t, "GenerateKey", err, "CKR_DEVICE_ERROR")
	expect.Equal(t, "the findings", f.verify(t), nil)
}

func TestGoogleRefusesImports(t *testing.T) {
	t.Parallel()
	f := copyFaulty(t)
	f.startAsGoogle(t)

	_, err := f.Store.Imports.BeginImport(t.Context(), "m1")
	expect.Error(t, "BeginImport", err, "cannot unwrap keys")
}

// Cloud KMS binds an RSA key to one hash. With another hash, the proof of the adopted key would end the worker again and again.
func TestGoogleAdoptsKeyWithItsHash(t *testing.T) {
	t.Parallel()
	f := copyFaulty(t)
	pkcs11Tool(t, f.HSMs[0], "--keypairgen", "--key-type", "rsa:4096", "--label", "old", "--id", "01", "--usage-sign",
		"--allowed-mechanisms", "RSA-PKCS,SHA512-RSA-PKCS")
	f.startAsGoogle(t)

	report, err := f.Store.Lifecycle.InspectKey(t.Context(), "m1", nil, "old")
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the algorithms", report.Algorithms, []string{"RSA-4096-SHA512"})

	spec := hsmstore.AdoptSpec{Name: "old", Purpose: audit.PurposeDigest, HSM: "m1", Label: "old", AcceptWeak: report.Weak}
	for _, spec.Algorithm = range []string{"RSA-4096", "RSA-4096-SHA384"} {
		expect.Error(t, "Check of "+spec.Algorithm, report.Check(spec), "it fits RSA-4096-SHA512")
	}

	spec.Algorithm = "RSA-4096-SHA512"
	if _, err := f.Store.Lifecycle.Adopt(t.Context(), adopting(t, f.cluster, spec), spec); err != nil {
		t.Errorf("Adopt with the key's own hash = %v, want no error", err)
	}
}
