package ceremony

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ThalesGroup/crypto11"
	"github.com/miekg/pkcs11"

	"chancery/admin"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/account"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

// generate generates keys with crypto11, and then with miekg/pkcs11 those that crypto11 cannot generate as we need them.
func (c *ceremony) generate(keys []protocol.KeyObject) ([]protocol.CreatedKey, error) {
	out := make([]protocol.CreatedKey, len(keys))
	for _, later := range []bool{false, true} {
		for i, o := range keys {
			if later == crypto11Knows(o.Algorithm) {
				continue
			}

			err := c.mayGenerate(o)
			if err == nil {
				err = c.mayHold(o.Purpose)
			}
			if err == nil {
				out[i], err = c.generateKey(o)
			}
			if err != nil {
				return nil, fmt.Errorf("key %s: %w", o.Name, err)
			}
		}
	}

	return out, nil
}

// generateKey generates one key. crypto11 can neither do Ed25519, ML-DSA and AES as we want them nor pass settings to C_Initialize,
// and always asks for CKA_VERIFY, which some devices refuse.
func (c *ceremony) generateKey(o protocol.KeyObject) (protocol.CreatedKey, error) {
	alg, err := keyalg.ByName(o.Algorithm)
	if err != nil {
		return protocol.CreatedKey{}, err
	}

	if crypto11Knows(o.Algorithm) && c.open.Reserved == "" && !c.refusesCrypto11 {
		created, err := c.generateWithCrypto11(o, alg)
		if !keyops.RefusesTemplate(err) && !errors.Is(err, pkcs11.Error(pkcs11.CKR_GENERAL_ERROR)) {
			return created, err
		}
		c.refusesCrypto11 = true
	}

	t, err := c.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return protocol.CreatedKey{}, err
	}

	var created protocol.CreatedKey
	if alg.Symmetric() {
		created, err = t.GenerateMACKey(o, alg, c.open.Weak, c.retryThrottled)
	} else {
		created, err = t.GeneratePair(o, alg, c.open.Weak, c.retryThrottled)
	}
	if err == nil && created.Unbound {
		err = c.bind(created, o)
	}

	return created, err
}

// generateWithCrypto11 generates a key pair from the strict templates.
func (c *ceremony) generateWithCrypto11(o protocol.KeyObject, alg *keyalg.Algorithm) (protocol.CreatedKey, error) {
	ctx, err := c.openCrypto11()
	if err != nil {
		return protocol.CreatedKey{}, err
	}

	strict := keyops.StrictTemplates(o, alg)
	var k crypto11.Signer
	if alg.Curve != nil {
		k, err = ctx.GenerateECDSAKeyPairWithAttributes(attributeSet(strict.Public), attributeSet(strict.Private), alg.Curve)
	} else {
		k, err = ctx.GenerateRSAKeyPairWithAttributes(attributeSet(strict.Public), attributeSet(strict.Private), alg.Bits)
	}
	if err != nil {
		return protocol.CreatedKey{}, token.Classify("generating the key pair", err)
	}

	created := protocol.CreatedKey{ID: o.ID}
	if created.SPKI, err = x509.MarshalPKIXPublicKey(k.Public()); err != nil {
		return protocol.CreatedKey{}, err
	}

	for _, a := range token.SnapshotAttributes {
		var value []byte
		v, err := ctx.GetAttribute(k, a.ID)
		if err == nil {
			value = v.Value
		}
		if err != nil && !errors.Is(err, pkcs11.Error(pkcs11.CKR_ATTRIBUTE_TYPE_INVALID)) { // what a module does not know shows as false
			return protocol.CreatedKey{}, token.Classify("reading "+a.Name, err)
		}
		created.Attributes = append(created.Attributes, token.SnapshotLine(a.Name, value))
	}

	names, err := ctx.GetAttributes(k, []crypto11.AttributeType{pkcs11.CKA_ID, pkcs11.CKA_LABEL})
	if err == nil {
		err = errors.Join(keyops.CheckNames(o, names[pkcs11.CKA_ID].Value, names[pkcs11.CKA_LABEL].Value),
			keyops.CheckSnapshot(created.Attributes, o.Replicable))
	}
	if err != nil {
		return protocol.CreatedKey{}, errors.Join(err, k.Delete())
	}

	return created, nil
}

func attributeSet(as []*pkcs11.Attribute) crypto11.AttributeSet {
	set := crypto11.NewAttributeSet()
	for _, a := range as {
		set[a.Type] = a
	}
	return set
}

// destroy destroys the private and the public objects of a key. It first checks that what it found is that key: the label,
// and the public half where the token shows one. Missing objects are not an error.
func (c *ceremony) destroy(q protocol.DestroyKey) (struct{}, error) {
	var none struct{}
	if err := c.checkGranted(admin.DestroyKeyAct(q.Name, sha256.Sum256(q.Pin.SPKI))); err != nil {
		return none, err
	}
	t, err := c.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return none, err
	}
	return none, t.DestroyKey(q)
}

// clear destroys all that has a key's CKA_ID, whatever it is, since a foreign object may be what is wrong with the copy.
func (c *ceremony) clear(q protocol.ClearKey) (struct{}, error) {
	var none struct{}
	if err := c.checkGranted(admin.RepairKeyAct(q.Name, q.Member)); err != nil {
		return none, err
	}

	t, err := c.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return none, err
	}
	hs, err := t.FindAll([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_ID, q.ID[:])})
	if err != nil {
		return none, err
	}

	for _, h := range hs { // the officers named a key; the CKA_ID is only the server's claim
		v, err := t.Attributes(h, pkcs11.CKA_LABEL)
		if err != nil {
			return none, err
		}
		if _, name, ours := protocol.ParseLabel(string(v[pkcs11.CKA_LABEL])); ours && name != q.Name {
			return none, fmt.Errorf("CKA_ID %x is key %s on the token, not %s; nothing was destroyed", q.ID, name, q.Name)
		}
	}

	for _, h := range hs {
		if err := t.Module.DestroyObject(t.Session, h); err != nil {
			return none, token.Classify("C_DestroyObject", err)
		}
	}

	return none, nil
}

// bind notes what a key is for, under the act of its generation, where its object does not say it or could be made to say
// something else: the worker then relies on this account.
func (c *ceremony) bind(created protocol.CreatedKey, o protocol.KeyObject) error {
	a, err := account.Read(c.open.Account)
	if err != nil {
		return err
	}
	return a.Append("bound %x %x", sha256.Sum256(created.SPKI), protocol.PinnedKey{Purpose: o.Purpose, Subject: o.Subject}.BindingDigest())
}

// retryThrottled retries a call into a vendor's cluster that answers "try later".
func (c *ceremony) retryThrottled(call func() error) error {
	for end := time.Now().Add(protocol.NativeTimeout); ; time.Sleep(protocol.NativePause) {
		err := call()
		var rv pkcs11.Error
		if err == nil || !c.open.Native || !errors.As(err, &rv) || !token.Throttled(rv) || time.Now().After(end) {
			return err
		}
	}
}

func crypto11Knows(algorithm string) bool {
	others := []string{keyalg.Ed25519, keyalg.AES256, keyalg.HMAC256, keyalg.Secp256k1}
	return !slices.Contains(others, algorithm) && !keyalg.IsMLDSA(algorithm)
}
