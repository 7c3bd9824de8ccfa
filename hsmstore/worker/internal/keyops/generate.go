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

	BeforeDestroy func() // called before a throwaway key is destroyed; may be nil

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
// missing protections the operator has accepted.
func (t *Token) GeneratePair(o protocol.KeyObject, alg *keyalg.Algorithm, weak bool) (protocol.CreatedKey, error) {
	_, created, err := t.generateChecked(pairRequest{KeyObject: o, label: o.Label(), alg: alg, weak: weak})
	return created, err
}

// TrialPair generates and checks a throwaway key exactly as [Token.GeneratePair] does an issuer's key, so it fails wherever that would.
// The caller must destroy the key.
func (t *Token) TrialPair(alg *keyalg.Algorithm, replicable, weak bool) (*Pair, protocol.CreatedKey, error) {
	q := pairRequest{KeyObject: throwAwayObject(), label: ThrowAwayLabel(), alg: alg, weak: weak, throwAway: true}
	q.Replicable = replicable
	return t.generateChecked(q)
}

// pairRequest describes a key pair that is to be generated.
type pairRequest struct {
	protocol.KeyObject
	label     string
	alg       *keyalg.Algorithm
	weak      bool
	throwAway bool // the pair is a session object, if the device supports that
}

// generateChecked generates a key pair, and destroys it again unless it has the required attributes.
func (t *Token) generateChecked(q pairRequest) (*Pair, protocol.CreatedKey, error) {
	mayClean := t.Vendor.Catalogue != nil && t.restartPIN != "" && t.lacks(q.ID)
	pair, without, err := t.generateStrictest(q)
	if err != nil {
		err = t.explainGenerationFailure(err, q)
		if mayClean {
			err = errors.Join(err, t.removeUnfinished(q.ID))
		}
		return nil, protocol.CreatedKey{}, err
	}

	var created protocol.CreatedKey
	readBack := func() (err error) {
		created, err = t.readBack(pair, q, without)
		return err
	}
	err = t.retryThrottled(readBack)

	// The second reading must pass the same checks as the first, so a key that is really weak is still refused.
	if err != nil && t.restartPIN != "" && lacksAccessFlags(created.Attributes) {
		if err := t.findAfterRestart(pair, q.ID); err != nil {
			return nil, protocol.CreatedKey{}, fmt.Errorf("the unused key with the CKA_ID %x may remain on the token: %w", q.ID, err)
		}
		err = t.retryThrottled(readBack)
	}

	if err != nil {
		pair.Destroy(t) // a weak or unusable key must not be left on the token
		return nil, protocol.CreatedKey{}, fmt.Errorf("reading the new key: %w", err)
	}
	return pair, created, nil
}

// lacks reports whether the token certainly has no key with this CKA_ID, so that no older key can be taken for a new one.
func (t *Token) lacks(id protocol.KeyID) bool {
	_, err := t.Find(pkcs11.CKO_PRIVATE_KEY, id)
	return errors.Is(err, protocol.ErrAbsent)
}

// removeUnfinished destroys what a failed generation has left. Google's module creates the key with its first call to the service, and
// fails if a later call does. It shows such a key only after a restart.
func (t *Token) removeUnfinished(id protocol.KeyID) error {
	var left Pair
	err := t.findAfterRestart(&left, id)
	if err == nil {
		err = left.Remove(t)
	}
	if err != nil && !errors.Is(err, protocol.ErrAbsent) {
		return fmt.Errorf("an unused key with the CKA_ID %x may remain on the token: %v", id, err)
	}
	return nil
}

// lacksAccessFlags reports whether a module describes a stored key that it has just generated as neither sensitive nor generated on the
// token. The latter cannot be true (PKCS#11 v2.40 §4.7, CKA_LOCAL), so the module has not asked the device. OpenSC before 0.24 does
// that, and reads these flags from the card only when it is initialized.
func lacksAccessFlags(snapshot []string) bool {
	stored := slices.Contains(snapshot, "TOKEN=true")
	return stored && slices.Contains(snapshot, "SENSITIVE=false") && slices.Contains(snapshot, "LOCAL=false")
}

// generateStrictest generates a key pair from the strictest templates that the device accepts, and names what they leave out.
func (t *Token) generateStrictest(q pairRequest) (pair *Pair, without []string, err error) {
	_, all := t.GenerationMechanism(q.alg)
	for _, params := range all {
		generate := func(k Templates) (err error) {
			if q.throwAway {
				pair, err = t.inSessionIfPossible(func(stored bool) (*Pair, error) { return t.newPair(q.alg, params, k.stored(stored)) })
			} else {
				pair, err = t.newPair(q.alg, params, k)
			}
			return err
		}

		if q.weak {
			// The weak templates have no CKA_ALLOWED_MECHANISMS, to which NSS answers CKR_GENERAL_ERROR.
			err = RetryWrite(func() error {
				return generate(Templates{WeakCopyTemplate(q.ID, q.label, nil), WeakPublicTemplate(q.ID, q.label)})
			})
		} else {
			// CKR_GENERAL_ERROR may be a refusal of the template or a fault. Throwaway keys find out which.
			strict := labelledTemplates(q.KeyObject, q.label, q.alg)
			without, err = t.Forms().WithStrictestForm(strict, generate)
			if errors.Is(err, pkcs11.Error(pkcs11.CKR_GENERAL_ERROR)) && t.Forms().probeForms() {
				without, err = t.Forms().WithStrictestForm(strict, generate)
			}
		}
		if err == nil {
			break
		}
	}

	return pair, without, err
}

// explainGenerationFailure adds the likely cause and remedy to a module's refusal to generate a key pair.
func (t *Token) explainGenerationFailure(err error, q pairRequest) error {
	if errors.Is(err, pkcs11.Error(pkcs11.CKR_MECHANISM_INVALID)) {
		remedy := "use P-256, or another HSM"
		if q.alg.Bits > 0 {
			remedy = cmp.Or(t.Vendor.NoRSA, remedy)
		}
		mech, _ := t.GenerationMechanism(q.alg)
		return fmt.Errorf("the module cannot generate keys of algorithm %s (mechanism %#x); %s", q.alg.Name, mech, remedy)
	}

	// probeForms generates keys that are not extractable. If that works, extractability is probably what was refused.
	if q.Replicable && t.Forms().probeForms() {
		return needsNative(err)
	}

	return token.Classify("generating the "+q.alg.Name+" key pair", err)
}

// ErrNeedsNative is the remedy for a device that generates only non-extractable keys.
var ErrNeedsNative = errors.New("write replication: native for this HSM in hsm.members")

func needsNative(cause error) error {
	return fmt.Errorf("the device only generates keys that cannot be copied to another HSM (%w); %w", cause, ErrNeedsNative)
}

// readBack reads a new pair's public key and attributes, and checks them, because a module may accept a template and ignore it.
// without is what the template left out.
func (t *Token) readBack(pair *Pair, q pairRequest, without []string) (created protocol.CreatedKey, err error) {
	created.ID = q.ID
	if pair.Key, err = t.publicOfNew(pair, q.alg); err != nil {
		return created, err
	}
	if created.SPKI, err = keyalg.MarshalPublic(pair.Key); err != nil {
		return created, err
	}
	if created.Attributes, err = t.Snapshot(pair.Private); err != nil {
		return created, err
	}

	v, err := t.Attributes(pair.Private, pkcs11.CKA_ID, pkcs11.CKA_LABEL, pkcs11.CKA_SUBJECT)
	if err != nil {
		return created, err
	}

	// A module with a catalogue keeps the CKA_ID only of real keys, in their labels.
	keepsNames := !q.throwAway || t.Vendor.Catalogue == nil
	if err := checkNames(q.ID, q.label, v[pkcs11.CKA_ID], v[pkcs11.CKA_LABEL]); err != nil && keepsNames {
		return created, err
	}

	// A key that has lost its issuer name, or whose label can be changed, needs its binding in the token's state log.
	noSubject := len(q.Subject) > 0 && !bytes.Equal(v[pkcs11.CKA_SUBJECT], q.Subject)
	created.Unbound = noSubject || slices.Contains(created.Attributes, protocol.Modifiable)
	if q.weak {
		return created, nil
	}

	if noSubject {
		without = append(without, "SUBJECT")
	}
	notKept := t.NotKept(created.Attributes)
	if t.Native && !q.Replicable {
		without = append(without, notKept...)
	}

	snapshot := created.Attributes
	if q.throwAway {
		snapshot = asStored(snapshot)
	}
	err = CheckSnapshot(snapshot, q.Replicable, without...)

	acceptableIfNative := CheckSnapshot(snapshot, false, slices.Concat(without, notKept)...) == nil
	if err != nil && !t.Native && acceptableIfNative {
		err = needsNative(err)
	}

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
	return checkNames(o.ID, o.Label(), id, label)
}

func checkNames(wantID protocol.KeyID, wantLabel string, id, label []byte) error {
	if !bytes.Equal(id, wantID[:]) {
		return device.ShortIDError(len(id))
	}
	if string(label) != wantLabel {
		return fmt.Errorf("the device changed the label %q to %q; choose a shorter name", wantLabel, label)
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
	return CheckSnapshot(asStored(got), extractable, without...)
}

// asStored returns the snapshot that a session object would have as a token object.
func asStored(snapshot []string) []string {
	out := slices.Clone(snapshot)
	if i := slices.Index(out, "TOKEN=false"); i >= 0 {
		out[i] = "TOKEN=true"
	}
	return out
}

// retryThrottled retries a call into a vendor's cluster that answers "try later".
func (t *Token) retryThrottled(call func() error) error {
	for end := time.Now().Add(protocol.NativeTimeout); ; time.Sleep(protocol.NativePause) {
		err := call()
		rv, fromModule := token.ReturnCode(err)
		worthRetrying := t.Native && fromModule && token.Throttled(rv)
		if !worthRetrying || time.Now().After(end) {
			return err
		}
	}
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
