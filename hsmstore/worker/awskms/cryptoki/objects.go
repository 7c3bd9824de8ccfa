package cryptoki

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/rsa"
	"encoding/asn1"
	"encoding/binary"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"math/big"
	"slices"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/awskms/keystore"
)

// attributes are the values of an object or a template, by type.
type attributes map[uint][]byte

func (a attributes) set(attribute uint, value any) {
	a[attribute] = pkcs11.NewAttribute(attribute, value).Value
}

func (a attributes) matches(template []*pkcs11.Attribute) bool {
	for _, wanted := range template {
		value, has := a[wanted.Type]
		if !has || !bytes.Equal(value, wanted.Value) {
			return false
		}
	}
	return true
}

// object is one half of a KMS key, or a data object.
type object struct {
	class      uint
	key        keystore.Key
	attributes attributes
}

// objects gives each object a handle that stays the same for the life of the process. The token's lock guards it.
type objects struct {
	handles  map[objectName]pkcs11.ObjectHandle
	byHandle map[pkcs11.ObjectHandle]object
}

type objectName struct {
	class uint
	name  string // the ID of a key, or the label of a data object
}

// put adds or updates an object, and returns its handle.
func (t *Token) put(o object) pkcs11.ObjectHandle {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.objects.handles == nil {
		t.objects = objects{map[objectName]pkcs11.ObjectHandle{}, map[pkcs11.ObjectHandle]object{}}
	}

	name := objectName{o.class, cmp.Or(o.key.ID, string(o.attributes[pkcs11.CKA_LABEL]))}
	if t.objects.handles[name] == 0 {
		t.objects.handles[name] = pkcs11.ObjectHandle(len(t.objects.handles) + 1)
	}
	t.objects.byHandle[t.objects.handles[name]] = o
	return t.objects.handles[name]
}

// object returns an object, and the store of the user who is logged in.
func (t *Token) object(h pkcs11.ObjectHandle) (object, *keystore.Store, error) {
	store, err := t.loggedIn()
	if err != nil {
		return object{}, nil, err
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	o, exists := t.objects.byHandle[h]
	if !exists {
		return object{}, nil, pkcs11.Error(pkcs11.CKR_OBJECT_HANDLE_INVALID)
	}
	return o, store, nil
}

// privateFlags and publicFlags are the boolean attributes that every key has. A template may repeat them, and may not contradict them.
// No key is modifiable, because the IAM policy does not allow its description to be changed.
var (
	privateFlags = map[uint]bool{
		pkcs11.CKA_TOKEN: true, pkcs11.CKA_PRIVATE: true, pkcs11.CKA_MODIFIABLE: false,
		pkcs11.CKA_SENSITIVE: true, pkcs11.CKA_EXTRACTABLE: false, pkcs11.CKA_WRAP_WITH_TRUSTED: true,
		pkcs11.CKA_SIGN: true, pkcs11.CKA_SIGN_RECOVER: false,
		pkcs11.CKA_DECRYPT: false, pkcs11.CKA_UNWRAP: false, pkcs11.CKA_DERIVE: false,
	}
	publicFlags = map[uint]bool{
		pkcs11.CKA_TOKEN: true, pkcs11.CKA_PRIVATE: false, pkcs11.CKA_MODIFIABLE: false,
		pkcs11.CKA_VERIFY: true, pkcs11.CKA_ENCRYPT: false, pkcs11.CKA_WRAP: false, pkcs11.CKA_TRUSTED: false,
	}
)

func privateObject(k keystore.Key) object {
	a := keyAttributes(pkcs11.CKO_PRIVATE_KEY, k, privateFlags)
	a.set(pkcs11.CKA_ALWAYS_SENSITIVE, !k.Imported)
	a.set(pkcs11.CKA_NEVER_EXTRACTABLE, !k.Imported)
	if !k.Expires.IsZero() {
		a[pkcs11.CKA_END_DATE] = []byte(k.Expires.UTC().Format("20060102")) // a CK_DATE
	}

	var mechanisms []byte
	for _, m := range allowedMechanisms(k) {
		mechanisms = binary.NativeEndian.AppendUint64(mechanisms, uint64(m))
	}
	a[pkcs11.CKA_ALLOWED_MECHANISMS] = mechanisms
	return object{pkcs11.CKO_PRIVATE_KEY, k, a}
}

func publicObject(k keystore.Key) object {
	return object{pkcs11.CKO_PUBLIC_KEY, k, keyAttributes(pkcs11.CKO_PUBLIC_KEY, k, publicFlags)}
}

// keyAttributes returns the attributes that both halves of a key have.
func keyAttributes(class uint, k keystore.Key, flags map[uint]bool) attributes {
	a := attributes{pkcs11.CKA_LABEL: []byte(k.Label), pkcs11.CKA_ID: k.CKAID, pkcs11.CKA_SUBJECT: k.Subject}
	a.set(pkcs11.CKA_CLASS, class)
	a.set(pkcs11.CKA_LOCAL, !k.Imported)
	for attribute, value := range flags {
		a.set(attribute, value)
	}

	if k.Algorithm.Scheme == keyalg.SchemeECDSA {
		a.set(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_EC)
		a[pkcs11.CKA_EC_PARAMS] = k.Algorithm.ECParams()
	} else {
		a.set(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_RSA)
	}

	// Without a public key, its attributes are missing.
	public, _ := keyalg.ParsePublic(k.Public)
	switch public := public.(type) {
	case *rsa.PublicKey:
		a[pkcs11.CKA_MODULUS] = public.N.Bytes()
		a[pkcs11.CKA_PUBLIC_EXPONENT] = big.NewInt(int64(public.E)).Bytes()
	case *ecdsa.PublicKey:
		point, _ := public.Bytes() // a parsed key is valid
		a.setPoint(point)
	case keyalg.KoblitzKey:
		a.setPoint(public[:])
	}
	return a
}

func (a attributes) setPoint(point []byte) {
	a[pkcs11.CKA_EC_POINT], _ = asn1.Marshal(point) // an OCTET STRING cannot fail
}

// allowedMechanisms returns the mechanisms of a key's type, less those that its template has ruled out.
func allowedMechanisms(k keystore.Key) []uint {
	switch {
	case len(k.Mechanisms) > 0:
		return k.Mechanisms
	case k.Algorithm.Scheme == keyalg.SchemeECDSA:
		return []uint{pkcs11.CKM_ECDSA}
	}
	return []uint{pkcs11.CKM_RSA_PKCS, pkcs11.CKM_RSA_PKCS_PSS}
}

func warningsObject(warnings []device.Warning) object {
	value, _ := json.Marshal(warnings, jsontext.AllowInvalidUTF8(true)) // strings and booleans cannot fail
	return dataObject(device.WarningsLabel, value)
}

func dataObject(label string, value []byte) object {
	a := attributes{pkcs11.CKA_LABEL: []byte(label), pkcs11.CKA_VALUE: value}
	a.set(pkcs11.CKA_CLASS, pkcs11.CKO_DATA)
	return object{class: pkcs11.CKO_DATA, attributes: a}
}

// FindObjectsInit implements C_FindObjectsInit. It asks KMS again, so that it finds what other processes have changed. A data object is
// found only by a search for its class.
func (s *Session) FindObjectsInit(ctx context.Context, template []*pkcs11.Attribute) error {
	store, err := s.token.loggedIn()
	if err != nil {
		return err
	}
	if s.searching {
		return pkcs11.Error(pkcs11.CKR_OPERATION_ACTIVE)
	}

	var candidates []object
	switch {
	case asksFor(template, pkcs11.CKA_CLASS, pkcs11.CKO_DATA) && asksFor(template, pkcs11.CKA_LABEL, device.WarningsLabel):
		candidates = append(candidates, warningsObject(store.Warnings(ctx)))
	case asksFor(template, pkcs11.CKA_CLASS, pkcs11.CKO_DATA):
		candidates = append(candidates, s.token.lastErrorObject())
	default:
		store.Refresh(ctx)
		for _, k := range store.Keys() {
			candidates = append(candidates, privateObject(k), publicObject(k))
		}
	}

	s.searching = true
	s.found = nil
	for _, o := range candidates {
		if o.attributes.matches(template) {
			s.found = append(s.found, s.token.put(o))
		}
	}
	return nil
}

func asksFor(template []*pkcs11.Attribute, attribute uint, value any) bool {
	wanted := pkcs11.NewAttribute(attribute, value).Value
	return slices.ContainsFunc(template, func(a *pkcs11.Attribute) bool { return a.Type == attribute && bytes.Equal(a.Value, wanted) })
}

// FindObjects implements C_FindObjects.
func (s *Session) FindObjects(limit int) ([]pkcs11.ObjectHandle, error) {
	if !s.searching {
		return nil, pkcs11.Error(pkcs11.CKR_OPERATION_NOT_INITIALIZED)
	}

	next := s.found[:min(limit, len(s.found))]
	s.found = s.found[len(next):]
	return next, nil
}

// FindObjectsFinal implements C_FindObjectsFinal.
func (s *Session) FindObjectsFinal() error {
	if !s.searching {
		return pkcs11.Error(pkcs11.CKR_OPERATION_NOT_INITIALIZED)
	}
	s.searching = false
	return nil
}

// Attribute returns one attribute of an object, for C_GetAttributeValue.
func (s *Session) Attribute(h pkcs11.ObjectHandle, attribute uint) ([]byte, error) {
	o, _, err := s.token.object(h)
	if err != nil {
		return nil, err
	}

	value, has := o.attributes[attribute]
	secret := o.class == pkcs11.CKO_PRIVATE_KEY && (attribute == pkcs11.CKA_VALUE || attribute == pkcs11.CKA_PRIVATE_EXPONENT)
	switch {
	case secret:
		return nil, pkcs11.Error(pkcs11.CKR_ATTRIBUTE_SENSITIVE)
	case !has:
		return nil, pkcs11.Error(pkcs11.CKR_ATTRIBUTE_TYPE_INVALID)
	}
	return value, nil
}

// DestroyObject implements C_DestroyObject. The public half of a key goes with its private half.
func (s *Session) DestroyObject(ctx context.Context, h pkcs11.ObjectHandle) error {
	t := s.token
	o, store, err := t.object(h)
	if err != nil {
		return err
	}
	if o.class != pkcs11.CKO_PRIVATE_KEY {
		return pkcs11.Error(pkcs11.CKR_ACTION_PROHIBITED)
	}

	if err := store.Destroy(ctx, o.key.ID); err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.objects.byHandle, h)
	delete(t.objects.byHandle, t.objects.handles[objectName{pkcs11.CKO_PUBLIC_KEY, o.key.ID}])
	return nil
}
