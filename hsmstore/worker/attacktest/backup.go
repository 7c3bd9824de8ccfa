// Package attacktest lets hsmstore's tests act as someone who has the user PIN of a backup recipient. It is here
// because it needs the worker's internal packages. Only tests import it.
package attacktest

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"strings"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

// AttackBackup tries what an attacker could with a recipient's token, its user PIN, and the whole backup. Each attack must
// fail: the keys come out as strong as they went in, or not at all. The KEKs were made by another process, so that their
// templates came from the token.
func AttackBackup(t *testing.T, cfg hsmconfig.HSM, rec record.RecipientRecord, keys []hsmstore.BackupKey) {
	t.Helper()
	k, v, _ := strings.Cut(cfg.Env[0], "=")
	t.Setenv(k, v)
	pin, err := cfg.PIN()
	check(t, err)
	opened, _, err := token.Address{Module: cfg.Module, Reserved: cfg.Reserved, Label: cfg.TokenLabel, Serial: rec.Serial}.Open()
	check(t, err)
	tok := &keyops.Token{Token: opened}
	defer tok.Module.Destroy()
	defer tok.Module.Finalize()
	check(t, tok.Login(pkcs11.CKU_USER, pin))

	type found struct {
		typ    uint
		handle pkcs11.ObjectHandle
	}
	keks := map[string]found{}
	for _, key := range keys {
		h, err := tok.FindKEK(key.KEK)
		check(t, err)
		keks[string(key.KEK.CKAID)] = found{key.KEK.KeyType, h}
	}

	// The attacker can import a wrapping key, but cannot mark it as trusted.
	attacker, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	fake := keyops.TransportImport(attacker.N.Bytes())
	_, err = tok.Module.CreateObject(tok.Session, fake)
	refused(t, "the user imports a trusted key", err)
	for _, a := range fake {
		if a.Type == pkcs11.CKA_TRUSTED {
			a.Value = []byte{0}
		}
	}
	untrusted, err := tok.Module.CreateObject(tok.Session, fake)
	check(t, err)

	// No KEK can be weakened, read, used to decrypt, or wrapped to the attacker.
	for id, k := range keks {
		typ := k.typ
		kek := k.handle
		for _, a := range []*pkcs11.Attribute{
			token.Attr(pkcs11.CKA_DECRYPT, true), token.Attr(pkcs11.CKA_ENCRYPT, true), token.Attr(pkcs11.CKA_WRAP, true),
			token.Attr(pkcs11.CKA_DERIVE, true), token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, false),
			token.Attr(pkcs11.CKA_SENSITIVE, false), token.Attr(pkcs11.CKA_MODIFIABLE, true), token.Attr(pkcs11.CKA_LABEL, "other"),
			token.Attr(pkcs11.CKA_UNWRAP_TEMPLATE, []byte{}),
		} {
			refused(t, "changing the KEK", tok.Module.SetAttributeValue(tok.Session, kek, []*pkcs11.Attribute{a}))
			if a.Type == pkcs11.CKA_LABEL {
				continue // a copy by another name is as strong
			}
			h, err := tok.Module.CopyObject(tok.Session, kek, []*pkcs11.Attribute{a})
			refused(t, "copying the KEK weaker", err)
			if err == nil {
				_ = tok.Module.DestroyObject(tok.Session, h)
			}
		}

		// A copy that is allowed keeps the template.
		if h, err := tok.Module.CopyObject(tok.Session, kek, []*pkcs11.Attribute{token.Attr(pkcs11.CKA_TOKEN, false)}); err == nil {
			for _, key := range keys {
				if string(key.KEK.CKAID) == id {
					if weak, err := tok.UnenforcedAttributes(h, protocol.Ways[key.Way], key.Blob, typ); len(weak) > 0 || err != nil {
						t.Errorf("ATTACK WORKED: a copy of the KEK does not hold %v: %v", weak, err)
					}
				}
			}
			check(t, tok.Module.DestroyObject(tok.Session, h))
		}

		for _, m := range []uint{pkcs11.CKM_AES_ECB, protocol.MechAESKeyWrap} {
			if err := tok.Module.DecryptInit(tok.Session, token.Mechanism(m, nil), kek); err == nil {
				_, err = tok.Module.Decrypt(tok.Session, make([]byte, 16))
				refused(t, "decryption with the KEK", err)
			}
		}

		_, err = tok.Module.GetAttributeValue(tok.Session, kek, []*pkcs11.Attribute{token.Attr(pkcs11.CKA_VALUE, nil)})
		refused(t, "reading the KEK", err, pkcs11.CKR_ATTRIBUTE_SENSITIVE)
		_, err = tok.Module.WrapKey(tok.Session, keyops.OAEP(), untrusted, kek)
		refused(t, "wrapping the KEK to the attacker", err, pkcs11.CKR_KEY_NOT_WRAPPABLE)
	}
	for _, key := range keys {
		pub, _, err := keyalg.ParseSPKI(key.SPKI, key.Algorithm)
		check(t, err)
		typ := keyalg.KeyTypeOf(pub)
		kek := keks[string(key.KEK.CKAID)].handle
		for what, bad := range map[string]*pkcs11.Attribute{
			"SENSITIVE=false":         token.Attr(pkcs11.CKA_SENSITIVE, false),
			"no SENSITIVE":            token.Attr(pkcs11.CKA_SENSITIVE, nil),
			"PRIVATE=false":           token.Attr(pkcs11.CKA_PRIVATE, false),
			"WRAP_WITH_TRUSTED=false": token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, false),
			"no WRAP_WITH_TRUSTED":    token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, nil),
			"DECRYPT":                 token.Attr(pkcs11.CKA_DECRYPT, true),
			"UNWRAP":                  token.Attr(pkcs11.CKA_UNWRAP, true),
			"DERIVE":                  token.Attr(pkcs11.CKA_DERIVE, true),
			"a secret key":            token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY),
		} {
			_, err := tok.UnwrapBy(kek, protocol.Ways[key.Way], key.Blob, weakPrivate(typ, bad))
			refused(t, "unwrapping "+key.Name+" with "+what, err, pkcs11.CKR_TEMPLATE_INCONSISTENT)
		}

		for id, other := range keks {
			if id != string(key.KEK.CKAID) {
				_, err := tok.UnwrapBy(other.handle, protocol.Ways[key.Way], key.Blob, weakPrivate(typ))
				refused(t, "unwrapping "+key.Name+" with the KEK of other keys", err)
			}
		}

		// With the correct template it unwraps, and exposes nothing.
		h, err := tok.UnwrapBy(kek, protocol.Ways[key.Way], key.Blob, weakPrivate(typ))
		check(t, err)
		secret := uint(pkcs11.CKA_VALUE)
		if typ == pkcs11.CKK_RSA {
			secret = pkcs11.CKA_PRIVATE_EXPONENT
		}

		_, err = tok.Module.GetAttributeValue(tok.Session, h, []*pkcs11.Attribute{token.Attr(secret, nil)})
		refused(t, "reading "+key.Name, err, pkcs11.CKR_ATTRIBUTE_SENSITIVE)
		_, err = tok.Module.WrapKey(tok.Session, keyops.OAEP(), untrusted, h)
		refused(t, "wrapping "+key.Name+" to the attacker", err)

		known, err := tok.Module.CreateObject(tok.Session, []*pkcs11.Attribute{
			token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_AES),
			token.Attr(pkcs11.CKA_TOKEN, false),
			token.Attr(pkcs11.CKA_VALUE, bytes.Repeat([]byte{0x41}, 32)), token.Attr(pkcs11.CKA_WRAP, true),
		})
		check(t, err)

		_, err = tok.Module.WrapKey(tok.Session, token.Mechanism(protocol.MechAESKeyWrapPad, nil), known, h)
		refused(t, "wrapping "+key.Name+" with a known key", err, pkcs11.CKR_KEY_NOT_WRAPPABLE)
		check(t, tok.Module.DestroyObject(tok.Session, known))
		check(t, tok.Module.DestroyObject(tok.Session, h))
	}
}

// ExchangeKEK replaces a KEK, with the user PIN alone: same label and CKA_ID, and a twin that decrypts.
func ExchangeKEK(t *testing.T, cfg hsmconfig.HSM, serial string, kek protocol.BackupKEK) {
	t.Helper()

	k, v, _ := strings.Cut(cfg.Env[0], "=")
	t.Setenv(k, v)
	pin, err := cfg.PIN()
	check(t, err)
	opened, _, err := token.Address{Module: cfg.Module, Reserved: cfg.Reserved, Label: cfg.TokenLabel, Serial: serial}.Open()
	check(t, err)
	tok := &keyops.Token{Token: opened}
	defer tok.Module.Destroy()
	defer tok.Module.Finalize()

	check(t, tok.Login(pkcs11.CKU_USER, pin))
	h, err := tok.FindOne([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY), token.Attr(pkcs11.CKA_ID, kek.CKAID)},
		"the KEK")
	check(t, err)
	check(t, tok.Module.DestroyObject(tok.Session, h))
	base, free := keyops.KEKTemplate(kek.KeyType)
	defer free()

	var template []*pkcs11.Attribute
	for _, a := range base {
		switch a.Type {
		case pkcs11.CKA_DECRYPT, pkcs11.CKA_MODIFIABLE:
			a = token.Attr(a.Type, true)
		}
		template = append(template, a)
	}

	twin, err := tok.Module.GenerateKey(tok.Session, token.Mechanism(pkcs11.CKM_AES_KEY_GEN, nil), template)
	check(t, err)

	_, err = tok.Module.CopyObject(tok.Session, twin, []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, true), token.Attr(pkcs11.CKA_LABEL, keyops.BackupKEKLabel(kek.KeyType)),
		token.Attr(pkcs11.CKA_ID, kek.CKAID),
		token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_MODIFIABLE, false),
	})
	check(t, err)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// refused requires the module to have refused.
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

// weakPrivate returns a template that a KEK accepts, with the attributes in change replaced. An attribute without a value is left out.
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
				base[i] = c
				if c.Value == nil {
					base = append(base[:i], base[i+1:]...)
				}
				break
			}
		}
	}

	return base
}
