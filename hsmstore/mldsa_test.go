package hsmstore_test

import (
	"crypto"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/pkcs11"
	"golang.org/x/crypto/ocsp"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/rollback"
	"chancery/internal/certfile"
	"chancery/test/fake/pqhsm"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
)

// withMLDSA returns a cluster, not yet open, in which m1 has every parameter set and m2 lacks ML-DSA-44.
func withMLDSA(t *testing.T) *cluster {
	c := copyCluster(t)
	for i := range c.HSMs {
		c.HSMs[i].Module = pqhsm.Build(t)
	}
	c.HSMs[1].Env = append(c.HSMs[1].Env, pqhsm.SetsVariable+"=65,87")
	return c
}

func TestMLDSA(t *testing.T) {
	t.Parallel()

	c := withMLDSA(t)
	c.Start(t)

	for name, want := range map[string][]string{keyalg.MLDSA44: {"m1"}, keyalg.MLDSA65: {"m1", "m2"}, keyalg.MLDSA87: {"m1", "m2"}} {
		spec := hsmstore.KeySpec{Name: strings.ToLower(name), Purpose: audit.PurposeOCSP, Algorithm: name}
		k, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
		if err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, "the members of "+name, k.HSMs(), want)

		message := responseData(t, ocsp.Good)
		sig, err := use(t.Context(), k, hsmstore.SignRequest{Op: audit.OpOCSP, Message: message})
		if err != nil || mldsa.Verify(k.Public().(*mldsa.PublicKey), message, sig, nil) != nil {
			t.Errorf("%s: no valid signature: %v", name, err)
		}
		_, err = use(t.Context(), k, hsmstore.SignRequest{Op: audit.OpOCSP, Message: []byte("anything")})
		expect.ErrorIs(t, "signing what is not an OCSP response with "+name, err, hsmstore.ErrRefused)
	}

	if found := c.verify(t); found != nil {
		t.Errorf("drift: %v", found)
	}
}

// For a recovery, a member without the algorithm does not prove that a key never existed.
func TestMLDSA_FindKeys(t *testing.T) {
	t.Parallel()

	c := withMLDSA(t)
	c.Start(t)
	spec := hsmstore.KeySpec{Name: "new", Purpose: audit.PurposeOCSP, Algorithm: keyalg.MLDSA44}
	_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	must(err)
	keys := slices.DeleteFunc(c.DB.Keys(), func(k hsmstore.KeyRecord) bool { return k.Name != "new" })
	keys[0].Members = []string{"m1", "m2"}

	for want, m1 := range map[rollback.Presence]string{
		rollback.Present: c.HSMs[0].Module, rollback.Unasked: "/nowhere/module.so", rollback.Absent: "",
	} {
		hsms := slices.Clone(c.HSMs)
		hsms[0].Module = m1
		if m1 == "" { // another device without it
			hsms[0] = c.HSMs[1]
			hsms[0].Name = "m1"
		}
		found, err := rollback.FindKeys(t.Context(), hsms, keys)
		must(err)
		if got := found["new"]; got != want {
			t.Errorf("with m1 as %q: %d, want %d", m1, got, want)
		}
	}
}

func TestMLDSA_Export(t *testing.T) {
	t.Parallel()

	c := withMLDSA(t)
	c.Start(t)
	spec := hsmstore.KeySpec{Name: "mine", Purpose: audit.PurposeCode, Algorithm: keyalg.MLDSA87, HSMs: []string{"m1"}}
	k, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	must(err)

	to, err := rsa.GenerateKey(rand.Reader, 2048)
	must(err)
	p := admin.ExportParameters{Name: "mine", WrappingKey: marshalSPKI(to.Public()), Mechanism: hsmstore.ImportRSAAES}
	act := quorum.ExportKeyAct("mine", k.SPKIHash(), sha256.Sum256(p.WrappingKey), p.Mechanism)
	out, err := c.Store.Lifecycle.Export(t.Context(), granting(act), p, func() error { return nil })
	must(err)

	kek, err := rsa.DecryptOAEP(crypto.SHA1.New(), nil, to, out.Blob[:to.Size()], nil)
	must(err)
	body, opened := filepath.Join(t.TempDir(), "body"), filepath.Join(t.TempDir(), "key")
	must(os.WriteFile(body, out.Blob[to.Size():], 0o600))
	program.Must(t, nil, pqhsm.OpenSSL(t), "enc", "-d", "-id-aes256-wrap-pad", "-iv", "A65959A6", "-K", fmt.Sprintf("%x", kek),
		"-in", body, "-out", opened)
	der, err := os.ReadFile(opened)
	must(err)

	key, err := x509.ParsePKCS8PrivateKey(certfile.SeedOnly(der))
	if err != nil || !key.(*mldsa.PrivateKey).PublicKey().Equal(k.Public()) {
		t.Errorf("another key was exported: %v", err)
	}
	expect.ErrorIs(t, "CheckWrapped of the key in clear", protocol.CheckWrapped(der), protocol.ErrNotWrapped)
}

func TestMLDSA_Adopt(t *testing.T) {
	c := withMLDSA(t)
	inToken(t, c.HSMs[0], func(p *pkcs11.Ctx, session pkcs11.SessionHandle) {
		attr := pkcs11.NewAttribute
		both := []*pkcs11.Attribute{attr(pkcs11.CKA_TOKEN, true), attr(pkcs11.CKA_LABEL, "theirs"), attr(pkcs11.CKA_ID, []byte{7})}
		_, _, err := p.GenerateKeyPair(session, []*pkcs11.Mechanism{pkcs11.NewMechanism(keyalg.MechMLDSAKeyPairGen, nil)},
			append(slices.Clip(both), attr(keyalg.AttrParameterSet, 2)),
			append(slices.Clip(both), attr(pkcs11.CKA_SENSITIVE, true), attr(pkcs11.CKA_SIGN, true)))
		must(err)
	})

	c.Start(t)
	report, err := c.Store.Lifecycle.InspectKey(t.Context(), "m1", nil, "theirs")
	must(err)
	expect.Equal(t, "the key's algorithms", report.Algorithms, []string{keyalg.MLDSA65})
	expect.Equal(t, "the key's type", report.Object.KeyType, "ML-DSA")

	spec := hsmstore.AdoptSpec{
		Name: "old", Purpose: audit.PurposeOCSP, Algorithm: keyalg.MLDSA65, HSM: "m1", Label: "theirs", AcceptWeak: report.Weak,
	}
	if _, err := c.Store.Lifecycle.Adopt(t.Context(), adopting(t, c, spec), spec); err != nil {
		t.Fatal(err)
	}

	request := hsmstore.SignRequest{Op: audit.OpOCSP, Message: responseData(t, ocsp.Good)}
	if _, err := use(t.Context(), c.Key(t, "old"), request); err != nil {
		t.Error(err)
	}
}

func TestMLDSA_Qualify(t *testing.T) {
	t.Parallel()

	q := qualify(t, withMLDSA(t).HSMs[1], keyalg.MLDSA...)
	for _, a := range q.Facts.Algorithms {
		if a.OK == (a.Name == keyalg.MLDSA44) {
			t.Errorf("the examination found %+v, want that all but ML-DSA-44 work", a)
		}
	}

	copied := slices.ContainsFunc(q.Wrapping.Keys, func(j doctor.Journey) bool { return j.Algorithm == keyalg.MLDSA65 && j.Way != "" })
	if !copied {
		t.Errorf("the wrapping is %+v, want that an ML-DSA-65 key was copied", q.Wrapping)
	}
	wantVerdict(t, q, doctor.VerdictWrap)
}
