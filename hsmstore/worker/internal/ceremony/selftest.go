package ceremony

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

// Before a key of the cluster is copied between two HSMs, a throwaway key tests the way. It is generated at the source as a session object
// with the template of the real keys, is wrapped and unwrapped, and must sign at the target. Then the same blob is unwrapped with each
// attribute of the unwrap template inverted or left out, which must not yield a weaker key. A module that allows a weaker key ignores its
// CKA_UNWRAP_TEMPLATE, and anyone with its user PIN could read the keys that it is given.

// wrapTest generates a throwaway key and wraps it in every way that is asked for.
func (wr *wrapper) wrapTest(q protocol.WrapTest) (out protocol.TestKey, err error) {
	t, err := wr.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return out, err
	}

	alg, err := keyalg.ByName(q.Algorithm)
	if err != nil {
		return out, err
	}

	var id protocol.KeyID
	rand.Read(id[:])
	if alg.Symmetric() {
		return wr.wrapSecretTest(t, alg, id, q)
	}

	gen, params := t.GenerationMechanism(alg)
	public := append(keyops.SessionObject(keyops.PublicTemplate(id, "self-test", nil)), params[0]...)
	private := keyops.SessionObject(keyops.PrivateTemplate(id, "self-test", nil, true))
	pub, priv, err := t.Module.GenerateKeyPair(t.Session, token.Mechanism(gen, nil), public, private)
	if err != nil {
		return out, token.Classify("generating a throwaway key", err)
	}
	defer t.Module.DestroyObject(t.Session, pub)
	defer t.Module.DestroyObject(t.Session, priv)

	key, err := t.PublicKey(pub)
	if err != nil {
		return out, token.Classify("reading the throwaway key", err)
	}

	out = protocol.TestKey{Algorithm: q.Algorithm, Blobs: map[int][]byte{}}
	if out.SPKI, err = x509.MarshalPKIXPublicKey(key); err != nil {
		return out, fmt.Errorf("encoding the throwaway key: %w", err)
	}

	err = wr.wrapEach(t, priv, keyalg.KeyTypeOf(key), q.Ways, &out)
	return out, err
}

// tryWrap reports whether the token wraps keys of an algorithm at all. It uses throwaway keys that protect nothing, and so needs no SO.
func (c *ceremony) tryWrap(algorithm string) (bool, error) {
	t, err := c.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return false, err
	}
	alg, err := keyalg.ByName(algorithm)
	if err != nil {
		return false, err
	}

	session := func(more ...*pkcs11.Attribute) []*pkcs11.Attribute {
		return append(more, token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_LABEL, "self-test"))
	}
	kek, err := t.Module.GenerateKey(t.Session, token.Mechanism(pkcs11.CKM_AES_KEY_GEN, nil),
		session(token.Attr(pkcs11.CKA_VALUE_LEN, 32), token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_WRAP, true)))
	if err != nil {
		return false, token.Classify("generating a throwaway key", err)
	}

	mechanism, params := t.GenerationMechanism(alg)
	_, key, err := t.Module.GenerateKeyPair(t.Session, token.Mechanism(mechanism, nil), session(params[0]...),
		session(token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_EXTRACTABLE, true), token.Attr(pkcs11.CKA_SIGN, true)))
	if err != nil {
		return false, token.Classify("generating a throwaway key", err)
	}

	return slices.ContainsFunc(protocol.Ways[:], func(way protocol.Way) bool {
		if way.Hop != nil {
			return false
		}
		_, err := t.WrapKey(kek, key, way)
		return err == nil
	}), nil
}

// wrapSecretTest handles a [protocol.WrapTest] for a secret key.
func (wr *wrapper) wrapSecretTest(
	t *keyops.Token, alg *keyalg.Algorithm, id protocol.KeyID, q protocol.WrapTest,
) (protocol.TestKey, error) {
	out := protocol.TestKey{Algorithm: q.Algorithm, Blobs: map[int][]byte{}}
	h, err := t.GenerateSecretFor(alg, keyops.SessionObject(keyops.SecretTemplate(id, "self-test", true)))
	if err != nil {
		return out, token.Classify("generating a throwaway key", err)
	}
	defer t.Module.DestroyObject(t.Session, h)

	v, err := t.CheckValueOf(h, alg)
	if err != nil {
		return out, fmt.Errorf("reading the throwaway key: %w", err)
	}
	if out.SPKI, err = keyalg.MarshalPublic(v); err != nil {
		return out, err
	}

	err = wr.wrapEach(t, h, keyalg.KeyTypeOf(v), q.Ways, &out)
	return out, err
}

// wrapEach wraps a key in each of the ways, and adds the results to out. A way that the module refuses is left out.
func (wr *wrapper) wrapEach(t *keyops.Token, key pkcs11.ObjectHandle, keyType uint, ways []int, out *protocol.TestKey) error {
	for _, i := range ways {
		by, ok := wr.wrappingKey(i, keyType)
		if !ok {
			return protocol.Faultf(protocol.ExitProtocol, "no key for wrapping method %d of a throwaway key", i)
		}
		if blob, err := t.WrapKey(by, key, protocol.Ways[i]); err == nil {
			out.Blobs[i] = blob
		}
	}

	// The audit log records the name of the way that is chosen, so a way whose name is accurate is preferred.
	out.Misnamed = t.Misnamed(out.Ways())
	return nil
}

// unwrapTest unwraps the throwaway key in the ways that the source could wrap it, in order, until one works.
func (wr *wrapper) unwrapTest(q protocol.TestKey) (v protocol.TestVerdict, err error) {
	v = protocol.TestVerdict{Way: -1, Why: "the source refuses C_WrapKey with every method"}
	t, err := wr.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return v, err
	}

	pub, alg, err := keyalg.ParseSPKI(q.SPKI, q.Algorithm)
	if err != nil {
		return v, err
	}

	var id protocol.KeyID
	rand.Read(id[:])

	for _, i := range q.Ways() {
		w := protocol.Ways[i]
		blob := q.Blobs[i]
		by, ok := wr.wrappingKey(i, keyalg.KeyTypeOf(pub))
		if !ok {
			return v, protocol.Faultf(protocol.ExitProtocol, "no key for wrapping method %d of a throwaway key", i)
		}

		template := withClassAndType(alg, pub, keyops.SessionObject(wr.copyTemplate(alg, id, "self-test", nil, pub)))
		h, err := t.UnwrapBy(by, w, blob, template)
		if err != nil {
			v.Why = fmt.Sprintf("%s: the target refuses C_UnwrapKey: %v", w.Name, err)
			continue
		}

		err = wr.checkTestCopy(t, h, alg, pub)
		_ = t.Module.DestroyObject(t.Session, h)
		if err != nil {
			v.Why = fmt.Sprintf("%s: %v", w.Name, err)
			continue
		}

		// The way works. What remains is whether the target could also have unwrapped the blob into a weaker key.
		v.Way = i
		v.Why = ""
		if wr.ceremony.setup.Weak {
			v.Weak = t.UnwrapsWeakly(by, w, blob, template)
			return v, nil
		}

		weak, err := t.UnenforcedAttributes(by, w, blob, keyalg.KeyTypeOf(pub))
		if err != nil {
			v.Way = -1
			v.Why = fmt.Sprintf("%s: what its unwrap template refuses could not be determined: %v", w.Name, err)
			continue
		}
		v.Weak = len(weak) > 0
		return v, nil
	}

	return v, nil
}

// checkTestCopy checks an unwrapped throwaway key. Two modules can mean different things by one mechanism number, so only a valid
// signature shows that the key arrived intact. And a module may accept a template and ignore it, so the attributes are read back.
func (wr *wrapper) checkTestCopy(t *keyops.Token, h pkcs11.ObjectHandle, alg *keyalg.Algorithm, pub crypto.PublicKey) error {
	text := make([]byte, 64)
	rand.Read(text)

	valid, err := t.SignsWith(h, alg, pub, text)
	if err != nil {
		return fmt.Errorf("the key was copied but does not sign: %w", err)
	}
	if !valid {
		return errors.New("the key was copied but does not sign: its signature does not verify")
	}

	if wr.ceremony.setup.Weak {
		return nil // the operator has accepted the module's missing protections
	}
	return t.CheckThrowAway(h, true)
}
