package keyops

import (
	"bytes"
	"cmp"
	"crypto"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
)

// Token is a token on which keys are also generated, wrapped, unwrapped and destroyed.
// It remembers what the device has turned out to accept.
type Token struct {
	*token.Token

	forms Forms

	sessionObjects   bool // the device has generated a throwaway key as a session object
	TokenObjectsOnly bool // it cannot, so throwaway keys must be token objects

	restartPIN string // see MayRestart
	pairs      int    // key pairs that were requested since the module was initialized
}

// GenerationMechanism returns the mechanism that generates key pairs of an algorithm, and the attributes that select the curve or
// size in the public template (PKCS#11 §2.1.3, §2.3.5, v3.0 §2.3.5, v3.2 §6.67.4). Where modules differ in what they understand,
// params has several alternatives to try.
func (t *Token) GenerationMechanism(a *keyalg.Algorithm) (mech uint, params [][]*pkcs11.Attribute) {
	switch a.Scheme {
	case keyalg.SchemeECDSA:
		return pkcs11.CKM_EC_KEY_PAIR_GEN, [][]*pkcs11.Attribute{{token.Attr(pkcs11.CKA_EC_PARAMS, a.ECParams())}}
	case keyalg.SchemeEdDSA:
		return keyalg.MechEdwardsKeyPairGen, [][]*pkcs11.Attribute{
			{token.Attr(pkcs11.CKA_EC_PARAMS, keyalg.Edwards25519)}, {token.Attr(pkcs11.CKA_EC_PARAMS, keyalg.Edwards25519OID)},
		}
	case keyalg.SchemeMLDSA:
		numbers := t.MLDSA()
		return numbers.Generate, [][]*pkcs11.Attribute{{token.Attr(numbers.ParameterSet, numbers.SetOf(a))}}
	}

	return pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN, [][]*pkcs11.Attribute{
		{token.Attr(pkcs11.CKA_MODULUS_BITS, a.Bits), token.Attr(pkcs11.CKA_PUBLIC_EXPONENT, keyalg.PublicExponent)},
	}
}

// GeneratePair generates a key pair of any algorithm, and checks what the token has made of it. weak is for a module whose
// missing protections the operator has accepted. withRetries repeats a read that a lagging node of a vendor's cluster refuses.
func (t *Token) GeneratePair(
	o protocol.KeyObject, alg *keyalg.Algorithm, weak bool, withRetries func(func() error) error,
) (protocol.CreatedKey, error) {
	var pair *Pair
	var without []string
	var err error
	mech, all := t.GenerationMechanism(alg)
	for _, params := range all {
		generate := func(k Templates) (err error) {
			pair, err = t.newPair(alg, params, k)
			return err
		}

		if weak {
			// The weak templates have no CKA_ALLOWED_MECHANISMS, to which NSS answers CKR_GENERAL_ERROR.
			err = RetryWrite(func() error {
				return generate(Templates{WeakCopyTemplate(o.ID, o.Label(), nil), WeakPublicTemplate(o.ID, o.Label())})
			})
		} else {
			// CKR_GENERAL_ERROR may be a refusal of the template or a fault. Throwaway keys find out which.
			without, err = t.Forms().WithStrictestForm(StrictTemplates(o, alg), generate)
			if errors.Is(err, pkcs11.Error(pkcs11.CKR_GENERAL_ERROR)) && t.Forms().probeForms() {
				without, err = t.Forms().WithStrictestForm(StrictTemplates(o, alg), generate)
			}
		}
		if err == nil {
			break
		}
	}

	if err != nil {
		return protocol.CreatedKey{}, t.explainGenerationFailure(err, o, alg, mech)
	}

	var created protocol.CreatedKey
	if err := withRetries(func() (err error) {
		created, err = t.readBack(pair, o, alg, weak, without)
		return err
	}); err != nil {
		pair.Destroy(t) // a weak or unusable key must not be left on the token
		return protocol.CreatedKey{}, fmt.Errorf("reading the new key: %w", err)
	}

	return created, nil
}

// explainGenerationFailure adds the likely cause and remedy to a module's refusal to generate a key pair.
func (t *Token) explainGenerationFailure(err error, o protocol.KeyObject, alg *keyalg.Algorithm, mech uint) error {
	if errors.Is(err, pkcs11.Error(pkcs11.CKR_MECHANISM_INVALID)) {
		remedy := "use P-256, or another HSM"
		if alg.Bits > 0 {
			remedy = cmp.Or(t.Vendor.NoRSA, remedy)
		}
		return fmt.Errorf("the module cannot generate keys of algorithm %s (mechanism %#x); %s", alg.Name, mech, remedy)
	}

	// probeForms generates keys that are not extractable. If that works, extractability is probably what was refused.
	if o.Replicable && t.Forms().probeForms() {
		return fmt.Errorf(
			"the device only generates keys that cannot be copied to another HSM (%w); write replication: "+
				"native for this HSM in hsm.members", err)
	}

	return token.Classify("generating the "+alg.Name+" key pair", err)
}

// readBack reads a new pair's public key and attributes, and checks them, because a module may accept a template and ignore it.
// without is what the template left out.
func (t *Token) readBack(
	pair *Pair, o protocol.KeyObject, alg *keyalg.Algorithm, weak bool, without []string,
) (protocol.CreatedKey, error) {
	created := protocol.CreatedKey{ID: o.ID}
	key, err := t.publicOfNew(pair, alg)
	if err != nil {
		return created, err
	}
	if created.SPKI, err = keyalg.MarshalPublic(key); err != nil {
		return created, err
	}
	if created.Attributes, err = t.Snapshot(pair.Private); err != nil {
		return created, err
	}

	v, err := t.Attributes(pair.Private, pkcs11.CKA_ID, pkcs11.CKA_LABEL, pkcs11.CKA_SUBJECT)
	if err != nil {
		return created, err
	}
	if err := CheckNames(o, v[pkcs11.CKA_ID], v[pkcs11.CKA_LABEL]); err != nil {
		return created, err
	}

	// A key that has lost its issuer name, or whose label can be changed, needs its binding in the token's state log.
	noSubject := len(o.Subject) > 0 && !bytes.Equal(v[pkcs11.CKA_SUBJECT], o.Subject)
	created.Unbound = noSubject || slices.Contains(created.Attributes, protocol.Modifiable)
	if weak {
		return created, nil
	}

	if noSubject {
		without = append(without, "SUBJECT")
	}
	if t.Native && !o.Replicable {
		without = append(without, t.NotKept(created.Attributes)...)
	}

	err = CheckSnapshot(created.Attributes, o.Replicable, without...)
	created.Attributes = append(created.Attributes, protocol.LeftOut(slices.Compact(slices.Sorted(slices.Values(without))))...)
	return created, err
}

// publicOfNew reads a new pair's public key, and refuses a key of another kind or size than was asked for.
func (t *Token) publicOfNew(pair *Pair, alg *keyalg.Algorithm) (crypto.PublicKey, error) {
	key, err := t.PublicKey(pair.public)
	if err != nil {
		return nil, err
	}
	if !alg.Matches(key) {
		return nil, fmt.Errorf("the module was asked for a key of %s, and generated another kind", alg.Name)
	}
	return key, nil
}

// CheckNames refuses a new key whose CKA_ID or label the device has cut or replaced, because it would later be taken for a
// foreign key.
func CheckNames(o protocol.KeyObject, id, label []byte) error {
	if !bytes.Equal(id, o.ID[:]) {
		return device.ShortIDError(len(id))
	}
	if string(label) != o.Label() {
		return fmt.Errorf("the device changed the label %q to %q; choose a shorter name", o.Label(), label)
	}
	return nil
}

// IsUnbound reports whether a new key's object lacks the issuer's name, or can be changed.
func (t *Token) IsUnbound(h pkcs11.ObjectHandle, o protocol.KeyObject, snapshot []string) (bool, error) {
	if slices.Contains(snapshot, protocol.Modifiable) {
		return true, nil
	}
	if len(o.Subject) == 0 {
		return false, nil
	}

	v, err := t.Attributes(h, pkcs11.CKA_SUBJECT)
	return !bytes.Equal(v[pkcs11.CKA_SUBJECT], o.Subject), err
}

// CheckSnapshot checks that the attributes which were read back from a new key protect it. without is what its template left out;
// of that, only MODIFIABLE and PRIVATE are excused (see [Token.NotKept]).
func CheckSnapshot(got []string, extractable bool, without ...string) error {
	want := []string{
		"TOKEN=true", "SENSITIVE=true", fmt.Sprintf("EXTRACTABLE=%t", extractable), "SIGN=true", "DECRYPT=false",
		"UNWRAP=false", "DERIVE=false",
	}
	if !slices.Contains(without, "PRIVATE") {
		want = append(want, "PRIVATE=true")
	}

	if extractable {
		want = append(want, "WRAP_WITH_TRUSTED=true")
	}
	if !slices.Contains(without, "MODIFIABLE") {
		want = append(want, "MODIFIABLE=false")
	}

	for _, w := range want {
		if !slices.Contains(got, w) {
			return fmt.Errorf("the token did not honour %s: it shows %v", w, got)
		}
	}

	return nil
}

// CheckThrowAway is [CheckSnapshot] for a throwaway key that stands for a real one. It is a session object on purpose.
func (t *Token) CheckThrowAway(h pkcs11.ObjectHandle, extractable bool, without ...string) error {
	got, err := t.Snapshot(h)
	if err != nil {
		return err
	}
	if i := slices.Index(got, "TOKEN=false"); i >= 0 {
		got[i] = "TOKEN=true"
	}
	return CheckSnapshot(got, extractable, without...)
}

// RetryWrite retries a write briefly: NSS answers CKR_GENERAL_ERROR while another process (the signing worker) reads its
// database.
func RetryWrite(write func() error) error {
	for i := 0; ; i++ {
		err := write()
		if i == 20 || err != pkcs11.Error(pkcs11.CKR_GENERAL_ERROR) {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}
