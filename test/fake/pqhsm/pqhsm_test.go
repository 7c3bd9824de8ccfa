package pqhsm_test

import (
	"bytes"
	"crypto/mldsa"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"unsafe"

	p11 "github.com/miekg/pkcs11"

	"chancery/test/fake/pqhsm"
)

// PKCS#11 v3.2 §6.67.
const (
	ckmKeyPairGen   = 0x1C
	ckmMLDSA        = 0x1D
	ckkMLDSA        = 0x4A
	ckaParameterSet = 0x61D
	ckaSeed         = 0x637
	ckrSetMissing   = 0x209
)

const pin = "1234"

var (
	attr = p11.NewAttribute
	sets = map[int]mldsa.Parameters{1: mldsa.MLDSA44(), 2: mldsa.MLDSA65(), 3: mldsa.MLDSA87()}
	kwp  = mechanism(p11.CKM_AES_KEY_WRAP_PAD)
)

type template = []*p11.Attribute

func mechanism(m uint) []*p11.Mechanism { return []*p11.Mechanism{p11.NewMechanism(m, nil)} }

// strong is the template of a private key that leaves only to a trusted key.
func strong(more ...*p11.Attribute) template {
	return append(template{
		attr(p11.CKA_CLASS, p11.CKO_PRIVATE_KEY), attr(p11.CKA_KEY_TYPE, ckkMLDSA), attr(p11.CKA_SENSITIVE, true),
		attr(p11.CKA_WRAP_WITH_TRUSTED, true), attr(p11.CKA_EXTRACTABLE, true), attr(p11.CKA_DECRYPT, false),
	}, more...)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func refused(t *testing.T, what string, err error, want p11.Error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: got %v, want %v", what, err, want)
	}
}

type token struct {
	*p11.Ctx
	t    *testing.T
	slot uint
	s    p11.SessionHandle
}

func newModule(t *testing.T) *p11.Ctx {
	lib := pqhsm.Build(t)
	conf := filepath.Join(t.TempDir(), "softhsm2.conf")
	must(t, os.WriteFile(conf, []byte("directories.tokendir = "+t.TempDir()+"\nlog.level = ERROR\n"), 0o600))
	t.Setenv("SOFTHSM2_CONF", conf)
	m := p11.New(lib)
	if m == nil {
		t.Fatal("the module does not load; is SoftHSM installed?")
	}
	t.Cleanup(m.Destroy)

	must(t, m.Initialize())
	t.Cleanup(func() { _ = m.Finalize() })

	return m
}

// newToken initializes the free slot, which SoftHSM lists last, and logs the user in.
func newToken(t *testing.T, m *p11.Ctx) *token {
	slots, err := m.GetSlotList(true)
	must(t, err)
	k := &token{Ctx: m, t: t}
	must(t, m.InitToken(slots[len(slots)-1], pin, "pq"))
	k.open(slots[len(slots)-1], p11.CKU_SO)
	must(t, k.InitPIN(k.s, pin))
	k.become(p11.CKU_USER)
	return k
}

func (k *token) open(slot, user uint) {
	s, err := k.OpenSession(slot, p11.CKF_SERIAL_SESSION|p11.CKF_RW_SESSION)
	must(k.t, err)
	k.slot = slot
	k.s = s
	must(k.t, k.Login(s, user, pin))
}

func (k *token) become(user uint) {
	must(k.t, k.Logout(k.s))
	must(k.t, k.Login(k.s, user, pin))
}

func (k *token) read(h p11.ObjectHandle, what uint) []byte {
	k.t.Helper()
	as, err := k.GetAttributeValue(k.s, h, template{attr(what, nil)})
	must(k.t, err)
	return as[0].Value
}

func (k *token) find(by ...*p11.Attribute) []p11.ObjectHandle {
	must(k.t, k.FindObjectsInit(k.s, by))
	found, _, err := k.FindObjects(k.s, 10)
	must(k.t, errors.Join(err, k.FindObjectsFinal(k.s)))
	return found
}

func (k *token) generate(set int, private template) (*mldsa.PublicKey, p11.ObjectHandle) {
	k.t.Helper()
	public, h, err := k.GenerateKeyPair(k.s, mechanism(ckmKeyPairGen), template{attr(ckaParameterSet, set)}, private)
	must(k.t, err)
	key, err := mldsa.NewPublicKey(sets[set], k.read(public, p11.CKA_VALUE))
	must(k.t, err)
	return key, h
}

func (k *token) signs(s p11.SessionHandle, h p11.ObjectHandle, key *mldsa.PublicKey, message []byte) error {
	if err := k.SignInit(s, mechanism(ckmMLDSA), h); err != nil {
		return err
	}
	signature, err := k.Sign(s, message)
	if err != nil {
		return err
	}
	return mldsa.Verify(key, message, signature, nil)
}

// secret creates a secret key that is visible without a login.
func (k *token) secret(keyType uint, value []byte, more ...*p11.Attribute) p11.ObjectHandle {
	k.t.Helper()
	h, err := k.CreateObject(k.s, append(template{
		attr(p11.CKA_CLASS, p11.CKO_SECRET_KEY), attr(p11.CKA_KEY_TYPE, keyType), attr(p11.CKA_PRIVATE, false), attr(p11.CKA_VALUE, value),
	}, more...))
	must(k.t, err)
	return h
}

// kek creates the same AES key on every token.
func (k *token) kek(more ...*p11.Attribute) p11.ObjectHandle {
	k.t.Helper()
	return k.secret(p11.CKK_AES, bytes.Repeat([]byte{7}, 32), more...)
}

// unwrapTemplate lays out an array of CK_ATTRIBUTE on LP64.
func unwrapTemplate(t *testing.T, inner template) *p11.Attribute {
	pins := new(runtime.Pinner)
	t.Cleanup(pins.Unpin)
	var b []byte
	for _, a := range inner {
		pins.Pin(&a.Value[0])
		for _, n := range []uintptr{uintptr(a.Type), uintptr(unsafe.Pointer(&a.Value[0])), uintptr(len(a.Value))} {
			b = binary.NativeEndian.AppendUint64(b, uint64(n))
		}
	}
	return attr(p11.CKA_UNWRAP_TEMPLATE, b)
}

func TestSignsInManySessions(t *testing.T) {
	k := newToken(t, newModule(t))
	var all sync.WaitGroup
	for set := range sets {
		key, h := k.generate(set, strong(attr(p11.CKA_ALLOWED_MECHANISMS, ckmMLDSA)))
		for _, size := range []int{0, 100, 20 << 20} {
			s, err := k.OpenSession(k.slot, p11.CKF_SERIAL_SESSION)
			must(t, err)
			all.Go(func() {
				if err := k.signs(s, h, key, make([]byte, size)); err != nil {
					t.Errorf("set %d, %d bytes: %v", set, size, err)
				}
			})
		}
	}
	all.Wait()
}

func TestKeysPersistWithTheirAttributes(t *testing.T) {
	k := newToken(t, newModule(t))
	key, _ := k.generate(2, strong(attr(p11.CKA_TOKEN, true), attr(p11.CKA_MODIFIABLE, false)))
	_, err := k.CreateObject(k.s, template{
		attr(p11.CKA_CLASS, p11.CKO_PUBLIC_KEY), attr(p11.CKA_KEY_TYPE, ckkMLDSA), attr(p11.CKA_TOKEN, true),
		attr(ckaParameterSet, 2), attr(p11.CKA_VALUE, key.Bytes()),
	})
	must(t, err)
	must(t, errors.Join(k.Finalize(), k.Initialize()))
	slots, err := k.GetSlotList(true)
	must(t, err)
	k.open(slots[0], p11.CKU_USER)

	private := k.find(attr(p11.CKA_CLASS, p11.CKO_PRIVATE_KEY), attr(p11.CKA_KEY_TYPE, ckkMLDSA))
	public := k.find(attr(p11.CKA_CLASS, p11.CKO_PUBLIC_KEY), attr(ckaParameterSet, 2))
	if len(private) != 1 || len(public) != 1 || !bytes.Equal(k.read(public[0], p11.CKA_VALUE), key.Bytes()) {
		t.Fatalf("found the private keys %v and the public keys %v", private, public)
	}
	h := private[0]
	must(t, k.signs(k.s, h, key, []byte("again")))
	for _, want := range strong(attr(ckaParameterSet, 2), attr(p11.CKA_LOCAL, true), attr(p11.CKA_ALWAYS_SENSITIVE, true),
		attr(p11.CKA_NEVER_EXTRACTABLE, false), attr(p11.CKA_PRIVATE, true), attr(p11.CKA_MODIFIABLE, false)) {
		if got := k.read(h, want.Type); !bytes.Equal(got, want.Value) {
			t.Errorf("attribute %#x is %x, want %x", want.Type, got, want.Value)
		}
	}
	for _, secret := range []uint{p11.CKA_VALUE, ckaSeed} {
		_, err := k.GetAttributeValue(k.s, h, template{attr(secret, nil)})
		refused(t, "reading the secret", err, p11.CKR_ATTRIBUTE_SENSITIVE)
	}
	must(t, k.DestroyObject(k.s, h))
	refused(t, "a destroyed key", k.signs(k.s, h, key, nil), p11.CKR_KEY_HANDLE_INVALID)
}

func TestCopiesToAnotherToken(t *testing.T) {
	m := newModule(t)
	source := newToken(t, m)
	target := newToken(t, m)
	source.become(p11.CKU_SO)
	trusted := source.kek(attr(p11.CKA_TRUSTED, true))
	source.become(p11.CKU_USER)
	key, h := source.generate(3, strong())
	kek := target.kek(unwrapTemplate(t, strong()), attr(p11.CKA_MODIFIABLE, false))

	for _, way := range [][]*p11.Mechanism{kwp, mechanism(p11.CKM_AES_KEY_WRAP)} {
		blob, err := m.WrapKey(source.s, way, trusted, h)
		must(t, err)
		copied, err := m.UnwrapKey(target.s, way, kek, blob, strong()[:2])
		must(t, err)
		must(t, target.signs(target.s, copied, key, []byte("copied")))
		if target.read(copied, p11.CKA_SENSITIVE)[0] != 1 || target.read(copied, p11.CKA_LOCAL)[0] != 0 {
			t.Error("the copy is local, or lacks what the unwrap template adds")
		}

		for what, weaker := range map[string]template{
			"not sensitive": append(strong()[:2], attr(p11.CKA_SENSITIVE, false)),
			"another set":   strong(attr(ckaParameterSet, 1)),
			"a secret key":  {attr(p11.CKA_CLASS, p11.CKO_SECRET_KEY), attr(p11.CKA_KEY_TYPE, p11.CKK_GENERIC_SECRET)},
		} {
			_, err = m.UnwrapKey(target.s, way, kek, blob, weaker)
			refused(t, what, err, p11.CKR_TEMPLATE_INCONSISTENT)
		}

		forSecrets := target.kek(unwrapTemplate(t, template{attr(p11.CKA_CLASS, p11.CKO_SECRET_KEY)}))
		_, err = m.UnwrapKey(target.s, way, forSecrets, blob, strong())
		refused(t, "a KEK for other keys", err, p11.CKR_TEMPLATE_INCONSISTENT)
	}
	_, err := m.WrapKey(source.s, kwp, source.kek(), h)
	refused(t, "an untrusted KEK", err, p11.CKR_KEY_NOT_WRAPPABLE)
	_, h = source.generate(1, template{attr(p11.CKA_EXTRACTABLE, false)})
	_, err = m.WrapKey(source.s, kwp, trusted, h)
	refused(t, "a key that may not leave", err, p11.CKR_KEY_UNEXTRACTABLE)
}

func TestExchangesKeysWithOpenSSL(t *testing.T) {
	k := newToken(t, newModule(t))
	openssl := func(input []byte, args ...string) []byte {
		cmd := exec.Command(pqhsm.OpenSSL(t), args...)
		cmd.Stdin = bytes.NewReader(input)
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		must(t, err)
		return out
	}

	kek := k.kek()
	unwrap := func(der []byte) (p11.ObjectHandle, error) {
		blob, err := k.WrapKey(k.s, kwp, kek, k.secret(p11.CKK_GENERIC_SECRET, der, attr(p11.CKA_EXTRACTABLE, true)))
		must(t, err)
		return k.UnwrapKey(k.s, kwp, kek, blob, append(strong()[:3], attr(p11.CKA_EXTRACTABLE, true)))
	}

	generate := func(form string) []byte {
		return openssl(nil, "genpkey", "-outform", "DER", "-algorithm", "ML-DSA-87", "-provparam", "ml-dsa.output_formats="+form)
	}
	for _, form := range []string{"seed-only", "priv-only", "seed-priv"} {
		der := generate(form)
		key, err := x509.ParsePKIXPublicKey(openssl(der, "pkey", "-inform", "DER", "-outform", "DER", "-pubout"))
		must(t, err)
		h, err := unwrap(der)
		must(t, err)

		blob, err := k.WrapKey(k.s, kwp, kek, h)
		must(t, err)
		file := filepath.Join(t.TempDir(), "blob") // openssl unwraps only files
		must(t, os.WriteFile(file, blob, 0o600))
		back := openssl(nil, "enc", "-d", "-in", file, "-id-aes256-wrap-pad", "-iv", "A65959A6", "-K", strings.Repeat("07", 32))
		if !bytes.HasPrefix(back, der) {
			t.Errorf("%s: the wrapped key is not the PKCS #8 that was imported", form)
		}

		must(t, k.signs(k.s, h, key.(*mldsa.PublicKey), []byte(form)))
		_, err = unwrap(append(der, 1))
		refused(t, form+" with trailing data", err, p11.CKR_WRAPPED_KEY_INVALID)
	}

	_, err := unwrap(generate("bare-seed"))
	refused(t, "a form that RFC 9881 lacks", err, p11.CKR_WRAPPED_KEY_INVALID)
}

func TestRefusals(t *testing.T) {
	t.Setenv(pqhsm.SetsVariable, "65,87")
	k := newToken(t, newModule(t))
	list, err := k.GetMechanismList(k.slot)
	must(t, err)
	for _, want := range []uint{ckmKeyPairGen, ckmMLDSA} {
		info, err := k.GetMechanismInfo(k.slot, mechanism(want))
		must(t, err)
		listed := slices.ContainsFunc(list, func(m *p11.Mechanism) bool { return m.Mechanism == want })
		if !listed || info.MinKeySize != 1952 || info.MaxKeySize != 2592 {
			t.Errorf("mechanism %#x: listed %t, %+v", want, listed, info)
		}
	}
	generate := func(public, private template) error {
		_, _, err := k.GenerateKeyPair(k.s, mechanism(ckmKeyPairGen), public, private)
		return err
	}
	set := template{attr(ckaParameterSet, 2)}
	refused(t, "no parameter set", generate(nil, strong()), p11.CKR_TEMPLATE_INCOMPLETE)
	refused(t, "a set in the private template", generate(set, set), p11.CKR_TEMPLATE_INCONSISTENT)
	refused(t, "an unsupported set", generate(template{attr(ckaParameterSet, 1)}, strong()), ckrSetMissing)

	_, h := k.generate(2, strong())
	refused(t, "another mechanism", k.SignInit(k.s, mechanism(p11.CKM_ECDSA), h), p11.CKR_KEY_TYPE_INCONSISTENT)
	refused(t, "another key", k.SignInit(k.s, mechanism(ckmMLDSA), k.kek()), p11.CKR_KEY_TYPE_INCONSISTENT)
	_, h = k.generate(2, strong(attr(p11.CKA_SIGN, false)))
	refused(t, "CKA_SIGN", k.SignInit(k.s, mechanism(ckmMLDSA), h), p11.CKR_KEY_FUNCTION_NOT_PERMITTED)
	_, h = k.generate(2, strong(attr(p11.CKA_ALLOWED_MECHANISMS, p11.CKM_ECDSA)))
	refused(t, "CKA_ALLOWED_MECHANISMS", k.SignInit(k.s, mechanism(ckmMLDSA), h), p11.CKR_MECHANISM_INVALID)
}
