package ceremony

import (
	"bytes"
	"crypto/aes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/ThalesGroup/crypto11"
	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/softhsm"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/keywrap"
	"chancery/hsmstore/worker/internal/token"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// The attacks on replication, each with all that an attacker with the user PINs of both tokens and every blob of a ceremony
// has. All of them have worked against a weaker form of the flow; here each must fail, forever.

type stage struct {
	source, target *keyops.Token
	pins           map[*keyops.Token]string
	soPINs         map[*keyops.Token]string
	key            protocol.KeyObject
}

// newStage makes two tokens in this process, with a replicable key on the first.
func newStage(t *testing.T, algorithm string) *stage {
	t.Helper()
	tier.Real(t)
	cfg, err := softhsm.WriteConfig(t.TempDir(), "m")
	if err != nil {
		t.Fatal(err)
	}
	for _, label := range []string{"source", "target"} {
		if err := softhsm.InitToken(t.Context(), cfg, label); err != nil {
			t.Fatal(err)
		}
	}
	k, v, _ := strings.Cut(cfg.Env[0], "=")
	t.Setenv(k, v)
	pin, err := cfg.PIN()
	check(t, err)
	soPIN, err := cfg.SOPIN()
	check(t, err)
	s := &stage{pins: map[*keyops.Token]string{}, soPINs: map[*keyops.Token]string{}}
	s.key = protocol.KeyObject{Name: "ca", Purpose: audit.PurposeIssuer, Algorithm: algorithm, Subject: []byte{0x30, 0}, Replicable: true}
	s.key.Act = quorum.GenerateKeyAct(s.key.Name, s.key.Purpose.String(), s.key.Algorithm, s.key.Subject)
	rand.Read(s.key.ID[:])
	ctx, err := crypto11.Configure(&crypto11.Config{Path: cfg.Module, TokenLabel: "source", Pin: pin, MaxSessions: 4})
	check(t, err)
	alg, err := keyalg.ByName(algorithm)
	check(t, err)
	born, err := (&ceremony{c11: ctx}).generateWithCrypto11(s.key, alg)
	check(t, err)
	s.key.SPKI = born.SPKI
	check(t, ctx.Close())

	m := pkcs11.New(cfg.Module)
	check(t, m.Initialize())
	t.Cleanup(func() { m.Finalize(); m.Destroy() })
	open := func(label string) *keyops.Token {
		slot, _, err := token.FindSlot(m, label, "")
		check(t, err)
		session, err := m.OpenSession(slot, pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
		check(t, err)
		tok := &keyops.Token{Token: &token.Token{Module: m, Session: session, Slot: slot, User: token.NoUser}}
		s.pins[tok], s.soPINs[tok] = pin, soPIN
		return tok
	}
	s.source, s.target = open("source"), open("target")
	return s
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *stage) user(t *testing.T, tok *keyops.Token) {
	t.Helper()
	check(t, tok.Login(pkcs11.CKU_USER, s.pins[tok]))
}
func (s *stage) so(t *testing.T, tok *keyops.Token) {
	t.Helper()
	check(t, tok.Login(pkcs11.CKU_SO, s.soPINs[tok]))
}

// refused requires that a module said no.
func refused(t *testing.T, what string, err error, want ...pkcs11.Error) {
	t.Helper()
	if err == nil {
		t.Errorf("ATTACK WORKED: %s", what)
		return
	}

	for _, w := range want {
		if err == w {
			return
		}
	}

	if len(want) > 0 {
		t.Errorf("%s: refused with %v, expected %v", what, err, want)
	}
}

func weakPrivate(typ uint, change ...*pkcs11.Attribute) []*pkcs11.Attribute {
	base := []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_PRIVATE_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, typ), token.Attr(pkcs11.CKA_TOKEN, false),
		token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_PRIVATE, true), token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, true),
		token.Attr(pkcs11.CKA_EXTRACTABLE, true),
		token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_UNWRAP, false), token.Attr(pkcs11.CKA_DERIVE, false),
	}

	for _, c := range change {
		for i := range base {
			if base[i].Type == c.Type {
				if base[i] = c; c.Value == nil {
					base = append(base[:i], base[i+1:]...)
				}
				break
			}
		}
	}

	return base
}

// Threat (HSMs and officers): User PIN holder extracts a key. Defence: SENSITIVE keys, trusted wrapping, unwrap template tested first.
// See also TestSecondVendor.
func TestExtractionAttacks(t *testing.T) {
	for _, algorithm := range []string{"P-256", "P-384", "RSA-2048"} {
		t.Run(algorithm, func(t *testing.T) { extractionAttacks(t, newStage(t, algorithm)) })
	}
}

func extractionAttacks(t *testing.T, s *stage) {
	pub, err := x509.ParsePKIXPublicKey(s.key.SPKI)
	check(t, err)
	typ := keyalg.KeyTypeOf(pub)
	aes := []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_AES),
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, true),
	}
	src, dst := s.source, s.target

	// The ceremony, step by step, as the two processes do it; the attacker looks in
	// after each step.
	s.so(t, src)
	transport, modulus, err := src.NewTransport(3072)
	check(t, err)
	s.so(t, dst)
	_, err = dst.ImportTransport(modulus[:min(3072, keyops.TransportBits)/8-1])
	expect.Error(t, "ImportTransport of a key that is too short", err, "bits; at least")
	imported, err := dst.ImportTransport(modulus)
	check(t, err)
	s.user(t, dst)
	kek, kekBlob, err := dst.NewKEK(imported, typ, false)
	check(t, err)

	// 1. The KEK at the target cannot become a decryption oracle, and shows nothing.
	for _, a := range []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_DECRYPT, true), token.Attr(pkcs11.CKA_ENCRYPT, true), token.Attr(pkcs11.CKA_WRAP, true),
		token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, false), token.Attr(pkcs11.CKA_SENSITIVE, false), token.Attr(pkcs11.CKA_MODIFIABLE, true),
	} {
		refused(t, "changing the KEK", dst.Module.SetAttributeValue(dst.Session, kek, []*pkcs11.Attribute{a}))
		_, err := dst.Module.CopyObject(dst.Session, kek, []*pkcs11.Attribute{a})
		refused(t, "copying the KEK weaker", err)
	}
	if err := dst.Module.DecryptInit(dst.Session, token.Mechanism(pkcs11.CKM_AES_ECB, nil), kek); err == nil {
		_, err = dst.Module.Decrypt(dst.Session, make([]byte, 16))
		refused(t, "AES-ECB decryption with the KEK", err)
	}
	_, err = dst.Module.GetAttributeValue(dst.Session, kek, []*pkcs11.Attribute{token.Attr(pkcs11.CKA_VALUE, nil)})
	refused(t, "reading the KEK", err, pkcs11.CKR_ATTRIBUTE_SENSITIVE)

	// 2. The KEK leaves the target only to the trusted transport key: not to a key
	// of the attacker.
	attacker, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	fake := keyops.TransportImport(attacker.N.Bytes())
	_, err = dst.Module.CreateObject(dst.Session, fake)
	refused(t, "the user imports a trusted key", err)
	for _, a := range fake {
		if a.Type == pkcs11.CKA_TRUSTED {
			a.Value = []byte{0}
		}
	}
	untrusted, err := dst.Module.CreateObject(dst.Session, fake)
	check(t, err)
	_, err = dst.Module.WrapKey(dst.Session, keyops.OAEP(), untrusted, kek)
	refused(t, "wrapping the KEK to the attacker", err, pkcs11.CKR_KEY_NOT_WRAPPABLE)

	// 3. At the source, the user can use the transport key while it lives, but what
	// it unwraps only wraps and never shows itself, and is not trusted.
	s.user(t, src)
	for what, bad := range map[string][]*pkcs11.Attribute{
		"decrypts": {token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_EXTRACTABLE, false),
			token.Attr(pkcs11.CKA_DECRYPT, true)},
		"unwraps": {token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_EXTRACTABLE, false),
			token.Attr(pkcs11.CKA_UNWRAP, true)},
		"is not sensitive": {token.Attr(pkcs11.CKA_SENSITIVE, false), token.Attr(pkcs11.CKA_EXTRACTABLE, false),
			token.Attr(pkcs11.CKA_DECRYPT, false)},
		"can be extracted": {token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_EXTRACTABLE, true),
			token.Attr(pkcs11.CKA_DECRYPT, false)},
		"is trusted (user)": {token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_EXTRACTABLE, false),
			token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_UNWRAP, false),
			token.Attr(pkcs11.CKA_WRAP, true), token.Attr(pkcs11.CKA_TRUSTED, true)},
	} {
		_, err := src.Module.UnwrapKey(src.Session, keyops.OAEP(), transport, kekBlob, append(aes[:4:4], bad...))
		refused(t, "unwrapping a KEK that "+what, err)
	}

	// The ceremony continues.
	s.so(t, src)
	wrapping, err := src.ImportKEK(transport, kekBlob)
	check(t, err)
	s.user(t, src)
	for _, a := range []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_DECRYPT, true), token.Attr(pkcs11.CKA_UNWRAP, true), token.Attr(pkcs11.CKA_EXTRACTABLE, true),
		token.Attr(pkcs11.CKA_SENSITIVE, false),
	} {
		refused(t, "changing the KEK at the source", src.Module.SetAttributeValue(src.Session, wrapping, []*pkcs11.Attribute{a}))
	}
	ca, err := src.FindLabelled(s.key)
	check(t, err)
	blob, err := src.WrapKey(wrapping, ca, protocol.Ways[0])
	check(t, err)

	// 4. The blob unwraps only to a key as strong as the first.
	for what, bad := range map[string]*pkcs11.Attribute{
		"SENSITIVE=false": token.Attr(pkcs11.CKA_SENSITIVE, false), "no SENSITIVE": token.Attr(pkcs11.CKA_SENSITIVE, nil),
		"PRIVATE=false": token.Attr(pkcs11.CKA_PRIVATE, false), "WRAP_WITH_TRUSTED=false": token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, false),
		"no WRAP_WITH_TRUSTED": token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, nil),
		"DECRYPT":              token.Attr(pkcs11.CKA_DECRYPT, true), "UNWRAP": token.Attr(pkcs11.CKA_UNWRAP, true),
		"DERIVE":       token.Attr(pkcs11.CKA_DERIVE, true),
		"a secret key": token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY),
	} {
		_, err := dst.Module.UnwrapKey(dst.Session, token.Mechanism(protocol.Ways[0].Unwrap, nil), kek, blob, weakPrivate(typ, bad))
		refused(t, "unwrapping the key with "+what, err, pkcs11.CKR_TEMPLATE_INCONSISTENT)
	}

	// The self-test before each copy distinguishes such a target from one that ignores its templates.
	self := append([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_PRIVATE_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, typ)},
		keyops.SessionObject(keyops.PrivateTemplate(protocol.KeyID{9}, "self-test", nil, true))...)
	if dst.UnwrapsWeakly(kek, protocol.Ways[0], blob, self) {
		t.Error("a strict target is taken for a weak one")
	}
	known := bytes.Repeat([]byte{0x41}, 32)
	lax, err := dst.Module.CreateObject(dst.Session,
		append(aes[:4:4], token.Attr(pkcs11.CKA_VALUE, known), token.Attr(pkcs11.CKA_UNWRAP, true)))
	check(t, err)
	own, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	pkcs8, err := x509.MarshalPKCS8PrivateKey(own)
	check(t, err)
	weak := append([]*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_PRIVATE_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_RSA),
	}, keyops.SessionObject(keyops.PrivateTemplate(protocol.KeyID{9}, "self-test", nil, true))...)
	if !dst.UnwrapsWeakly(lax, protocol.Ways[0], wrapPad(t, known, pkcs8), weak) {
		t.Error("a target without an unwrap template is not seen as weak")
	}

	// 5. Nobody but a trusted key wraps the CA key: not one that the attacker knows.
	ownKEK := append(aes[:4:4], token.Attr(pkcs11.CKA_VALUE, known), token.Attr(pkcs11.CKA_WRAP, true))
	_, err = src.Module.CreateObject(src.Session, append(ownKEK, token.Attr(pkcs11.CKA_TRUSTED, true)))
	refused(t, "the user imports a trusted AES key", err)
	h, err := src.Module.CreateObject(src.Session, ownKEK)
	check(t, err)
	for _, m := range []uint{protocol.MechAESKeyWrapPad, protocol.MechAESKeyWrap} {
		_, err = src.Module.WrapKey(src.Session, token.Mechanism(m, nil), h, ca)
		refused(t, "wrapping the key with a known AES key", err, pkcs11.CKR_KEY_NOT_WRAPPABLE)
	}

	// 6. The copy works, and is as strong as the key.
	target := &wrapper{ceremony: &ceremony{}, keks: map[uint]pkcs11.ObjectHandle{typ: kek}}
	copied, err := target.unwrapKey(dst, protocol.WrappedKey{Key: s.key, Blob: blob})
	check(t, err)
	got, err := dst.Snapshot(copied)
	check(t, err)
	check(t, keyops.CheckSnapshot(got, true))
	for tok, key := range map[*keyops.Token]pkcs11.ObjectHandle{src: ca, dst: copied} {
		for what, a := range map[string]*pkcs11.Attribute{
			"SENSITIVE=false":         token.Attr(pkcs11.CKA_SENSITIVE, false),
			"WRAP_WITH_TRUSTED=false": token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, false), "DECRYPT": token.Attr(pkcs11.CKA_DECRYPT, true),
			"UNWRAP": token.Attr(pkcs11.CKA_UNWRAP, true), "MODIFIABLE": token.Attr(pkcs11.CKA_MODIFIABLE, true),
			"LABEL": token.Attr(pkcs11.CKA_LABEL, "chancery:document:ca"), "SUBJECT": token.Attr(pkcs11.CKA_SUBJECT, []byte{0x30, 1, 5}),
		} {
			refused(t, "setting "+what, tok.Module.SetAttributeValue(tok.Session, key, []*pkcs11.Attribute{a}))
		}

		for what, a := range map[string]*pkcs11.Attribute{
			"SENSITIVE=false": token.Attr(pkcs11.CKA_SENSITIVE, false), "WRAP_WITH_TRUSTED=false": token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED,
				false), "MODIFIABLE": token.Attr(pkcs11.CKA_MODIFIABLE, true),
		} {
			_, err := tok.Module.CopyObject(tok.Session, key, []*pkcs11.Attribute{a})
			refused(t, "copying with "+what, err)
		}

		secret := uint(pkcs11.CKA_VALUE)
		if typ == pkcs11.CKK_RSA {
			secret = pkcs11.CKA_PRIVATE_EXPONENT
		}

		_, err := tok.Module.GetAttributeValue(tok.Session, key, []*pkcs11.Attribute{token.Attr(secret, nil)})
		refused(t, "reading the private key", err, pkcs11.CKR_ATTRIBUTE_SENSITIVE)
	}

	// 7. With the KEKs gone nothing unwraps the blobs any more.
	check(t, src.Module.DestroyObject(src.Session, wrapping))
	check(t, dst.Module.DestroyObject(dst.Session, kek))
	_, err = dst.Module.UnwrapKey(dst.Session, token.Mechanism(protocol.Ways[0].Unwrap, nil), kek, blob, weakPrivate(typ))
	refused(t, "unwrapping after the ceremony", err)
}

// wrapPad wraps a key outside any HSM.
func wrapPad(t *testing.T, kek, plain []byte) []byte {
	t.Helper()
	block, err := aes.NewCipher(kek)
	check(t, err)
	return keywrap.Wrap(block, plain)
}
