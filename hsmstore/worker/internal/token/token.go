// Package token loads a PKCS#11 module, finds a token, logs in, reads objects and signs. It changes nothing on the token, so the
// signing worker may import it; package keyops has all that does. Begin with [Address.Open] and [Token]. [Classify] decides what
// a module's error means for the process.
package token

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// Token is one token seen through miekg/pkcs11, by one user at a time.
type Token struct {
	Module  *pkcs11.Ctx
	Session pkcs11.SessionHandle
	Slot    uint
	User    uint // the CKU_ type that is logged in, or NoUser

	Serial      string // the enrolled serial number; for a new token, the result of SerialOf
	Replacement string // the serial number that it shows, if it replaces the enrolled token
	Native      bool   // a vendor's cluster may be behind the module
	Vendor      device.Vendor
	Profile     device.Profile
	OwnMLDSA    *device.MLDSA // the vendor's numbers for ML-DSA, if the configuration file has them

	missing      sync.Map               // types of attributes that some object did not show
	deviceErrors atomic.Pointer[series] // the CKR_DEVICE_ERRORs since the last signature, or nil
}

// NoUser is the User of a token on which nobody is logged in.
const NoUser = ^uint(0)

// Login logs a user in, after logging the other user out. It tries the PIN once, and not at all if that user is already logged in.
func (t *Token) Login(user uint, secret string) error {
	if t.User == user {
		return nil
	}

	if t.User != NoUser {
		if err := t.Module.Logout(t.Session); err != nil {
			return Classify("C_Logout", err)
		}
		t.User = NoUser
	}

	if err := t.Module.Login(t.Session, user, secret); err != nil {
		return Classify("C_Login", err)
	}

	t.User = user
	return nil
}

// CountWrongPINs returns what the flags of a token say about wrong PINs of a user.
func CountWrongPINs(info pkcs11.TokenInfo, user uint) protocol.PINCount {
	var low, final uint = pkcs11.CKF_USER_PIN_COUNT_LOW, pkcs11.CKF_USER_PIN_FINAL_TRY | pkcs11.CKF_USER_PIN_LOCKED
	if user == pkcs11.CKU_SO {
		low, final = pkcs11.CKF_SO_PIN_COUNT_LOW, pkcs11.CKF_SO_PIN_FINAL_TRY|pkcs11.CKF_SO_PIN_LOCKED
	}
	return protocol.PINCount{Low: info.Flags&low != 0, Final: info.Flags&final != 0}
}

// SpareLastAttempt refuses a login that could lock the token.
func SpareLastAttempt(info pkcs11.TokenInfo, user uint) error {
	if !CountWrongPINs(info, user).Final {
		return nil
	}
	name := "user PIN"
	if user == pkcs11.CKU_SO {
		name = "SO PIN"
	}
	return protocol.Faultf(protocol.ExitPIN,
		"%w: the %s of %s is not tried, because it is locked or has one attempt left; log in with the vendor's tools",
		protocol.ErrPIN, name, TrimPadding(info.Label))
}

// Find returns the one object of a class with that CKA_ID.
func (t *Token) Find(class uint, id protocol.KeyID) (pkcs11.ObjectHandle, error) {
	return t.FindOne([]*pkcs11.Attribute{Attr(pkcs11.CKA_CLASS, class), Attr(pkcs11.CKA_ID, id[:])}, fmt.Sprintf("CKA_ID %x", id))
}

// FindPrivate returns the private or secret object of a pinned key.
func (t *Token) FindPrivate(p protocol.PinnedKey) (pkcs11.ObjectHandle, error) {
	template, what := SearchTemplate(p, PinnedClass(p))
	h, err := t.FindOne(template, what)
	if errors.Is(err, protocol.ErrAbsent) {
		return 0, cmp.Or(t.CheckReadable(), err)
	}
	return h, err
}

// SearchTemplate returns the template that finds an object of a key, and a description of it.
func SearchTemplate(p protocol.PinnedKey, class uint) ([]*pkcs11.Attribute, string) {
	template := []*pkcs11.Attribute{Attr(pkcs11.CKA_CLASS, class)}
	if p.Adopted == nil {
		return append(template, Attr(pkcs11.CKA_ID, p.ID[:])), fmt.Sprintf("CKA_ID %x", p.ID)
	}

	// An adopted key keeps the CKA_ID and the label that another program gave it, and may lack either.
	var what []string
	if len(p.Adopted.CKAID) > 0 {
		template = append(template, Attr(pkcs11.CKA_ID, p.Adopted.CKAID))
		what = append(what, fmt.Sprintf("CKA_ID %x", p.Adopted.CKAID))
	}
	if p.Adopted.Label != "" {
		template = append(template, Attr(pkcs11.CKA_LABEL, p.Adopted.Label))
		what = append(what, fmt.Sprintf("CKA_LABEL %q", p.Adopted.Label))
	}

	return template, strings.Join(what, ", ")
}

// FindOne returns the only object that matches; what describes it in errors.
func (t *Token) FindOne(template []*pkcs11.Attribute, what string) (pkcs11.ObjectHandle, error) {
	hs, err := t.findUpTo(template, 2)
	switch {
	case err != nil:
		return 0, err
	case len(hs) == 0:
		return 0, fmt.Errorf("%w: %s", protocol.ErrAbsent, what)
	case len(hs) > 1:
		return 0, fmt.Errorf("the token has more than one object with %s", what)
	}
	return hs[0], nil
}

// CheckPublicKey compares the public half that the token shows with the pinned one. An adopted key may lack a public object, and
// is then accepted. That is safe because the server releases no signature that does not verify with the pinned key.
func (t *Token) CheckPublicKey(private pkcs11.ObjectHandle, p protocol.PinnedKey, want crypto.PublicKey) error {
	if PinnedClass(p) == pkcs11.CKO_SECRET_KEY {
		return nil // a secret key sends its check value with each MAC instead
	}

	template, _ := SearchTemplate(p, pkcs11.CKO_PUBLIC_KEY)
	hs, err := t.findUpTo(template, 2)
	if err != nil {
		return err
	}

	// Without exactly one public object, the private object is asked.
	from := private
	if len(hs) == 1 {
		from = hs[0]
	}

	pub, err := t.PublicKey(from)
	if err != nil {
		if p.Adopted != nil {
			return nil
		}
		return cmp.Or(t.CheckReadable(), fmt.Errorf("the token shows no public key: %w", err))
	}
	if k, ok := pub.(interface{ Equal(crypto.PublicKey) bool }); !ok || !k.Equal(want) {
		return errors.New("public key on the token is not the pinned one")
	}

	return nil
}

// PublicKey reads the public half from a public key object, or from a private one
// where the module shows it there.
func (t *Token) PublicKey(h pkcs11.ObjectHandle) (crypto.PublicKey, error) {
	as, err := t.getAttributeValue(h, pkcs11.CKA_KEY_TYPE)
	if err != nil {
		return nil, err
	}

	keyType, err := t.standardKeyType(h, as[0].Value)
	if err != nil {
		return nil, err
	}

	if keyType == pkcs11.CKK_RSA {
		as, err := t.getAttributeValue(h, pkcs11.CKA_MODULUS, pkcs11.CKA_PUBLIC_EXPONENT)
		if err != nil {
			return nil, err
		}

		n := new(big.Int).SetBytes(as[0].Value)
		e := new(big.Int).SetBytes(as[1].Value)
		exponentInRange := e.Sign() != 0 && e.BitLen() <= 31
		if n.BitLen() < 2048 || !exponentInRange {
			return nil, fmt.Errorf("RSA key of %d bits with exponent %v", n.BitLen(), e)
		}
		return &rsa.PublicKey{N: n, E: int(e.Int64())}, nil
	}

	if keyType == keyalg.KeyTypeMLDSA {
		return t.mldsaPublicKey(h)
	}

	as, err = t.getAttributeValue(h, pkcs11.CKA_EC_PARAMS, pkcs11.CKA_EC_POINT)
	if err != nil {
		return nil, err
	}

	params := as[0].Value
	point := barePoint(as[1].Value)
	switch {
	case keyType == keyalg.KeyTypeEdwards && len(point) == ed25519.PublicKeySize:
		return ed25519.PublicKey(point), nil
	case keyType == pkcs11.CKK_EC && bytes.Equal(params, keyalg.KoblitzParams):
		return keyalg.ParseKoblitz(point)
	case keyType == pkcs11.CKK_EC:
		for _, a := range keyalg.All {
			if a.Scheme == keyalg.SchemeECDSA && bytes.Equal(a.ECParams(), params) {
				return ecdsa.ParseUncompressedPublicKey(a.Curve, point)
			}
		}
	}

	return nil, fmt.Errorf("key type %#x with parameters %x is not supported", keyType, params)
}

// barePoint reads a CKA_EC_POINT, which is an OCTET STRING by the standard and bare in some modules. The length decides, because
// trying to parse it would not: an uncompressed point begins with 0x04, the tag of an OCTET STRING, and one point in 256
// continues with a fitting length.
func barePoint(value []byte) []byte {
	switch len(value) {
	case ed25519.PublicKeySize, 1 + 2*32, 1 + 2*48, 1 + 2*66:
		return value
	}
	var inner []byte
	if rest, err := asn1.Unmarshal(value, &inner); err == nil && len(rest) == 0 {
		return inner
	}
	return value
}

// nativeUint reads a CK_ULONG of any width.
func nativeUint(b []byte) uint {
	var n uint
	for _, v := range slices.Backward(b) { // little-endian, as on every platform that we build for
		n = n<<8 | uint(v)
	}
	return n
}

// SnapshotAttributes are the attributes that the audit log keeps of a key's generation or copy.
var SnapshotAttributes = []struct {
	ID   uint
	Name string
}{
	{pkcs11.CKA_TOKEN, "TOKEN"}, {pkcs11.CKA_PRIVATE, "PRIVATE"}, {pkcs11.CKA_SENSITIVE, "SENSITIVE"},
	{pkcs11.CKA_ALWAYS_SENSITIVE, "ALWAYS_SENSITIVE"},
	{pkcs11.CKA_EXTRACTABLE, "EXTRACTABLE"}, {pkcs11.CKA_NEVER_EXTRACTABLE, "NEVER_EXTRACTABLE"},
	{pkcs11.CKA_WRAP_WITH_TRUSTED, "WRAP_WITH_TRUSTED"},
	{pkcs11.CKA_LOCAL, "LOCAL"}, {pkcs11.CKA_MODIFIABLE, "MODIFIABLE"}, {pkcs11.CKA_SIGN, "SIGN"}, {pkcs11.CKA_DECRYPT, "DECRYPT"},
	{pkcs11.CKA_UNWRAP, "UNWRAP"}, {pkcs11.CKA_DERIVE, "DERIVE"},
}

// SnapshotLine formats a boolean attribute as the audit log records it, such as SENSITIVE=true.
func SnapshotLine(name string, value []byte) string {
	return fmt.Sprintf("%s=%t", name, len(value) == 1 && value[0] == 1)
}

// Snapshot reads the [SnapshotAttributes] of a private or secret key. An attribute that the module does not know shows as false,
// so it fails every check that requires it to be true, and passes every check that requires it to be false.
func (t *Token) Snapshot(h pkcs11.ObjectHandle) ([]string, error) {
	types := make([]uint, len(SnapshotAttributes))
	for i, a := range SnapshotAttributes {
		types[i] = a.ID
	}

	v, err := t.Attributes(h, types...)
	if err != nil {
		return nil, err
	}

	out := make([]string, len(SnapshotAttributes))
	for i, a := range SnapshotAttributes {
		out[i] = SnapshotLine(a.Name, v[a.ID])
	}
	if t.Vendor.ShowsImports && !slices.Contains(out, "LOCAL=true") {
		out = append(out, protocol.ImportedMaterial)
	}

	return out, nil
}

// Attr is short for pkcs11.NewAttribute.
func Attr(t uint, v any) *pkcs11.Attribute { return pkcs11.NewAttribute(t, v) }

// KeyClass returns the class of the object that signs (PKCS#11 §4.4).
func KeyClass(a *keyalg.Algorithm) uint {
	if a.Symmetric() {
		return pkcs11.CKO_SECRET_KEY
	}
	return pkcs11.CKO_PRIVATE_KEY
}

// PinnedClass returns the class of the object that signs for a pinned key. Without an algorithm that is a private key.
func PinnedClass(p protocol.PinnedKey) uint {
	if p.Algorithm == keyalg.AES256 || p.Algorithm == keyalg.HMAC256 {
		return pkcs11.CKO_SECRET_KEY
	}
	return pkcs11.CKO_PRIVATE_KEY
}

// AttributeNames names the attributes that an unwrap template must enforce.
var AttributeNames = map[uint]string{
	pkcs11.CKA_SENSITIVE:         "SENSITIVE",
	pkcs11.CKA_PRIVATE:           "PRIVATE",
	pkcs11.CKA_WRAP_WITH_TRUSTED: "WRAP_WITH_TRUSTED",
	pkcs11.CKA_DECRYPT:           "DECRYPT",
	pkcs11.CKA_UNWRAP:            "UNWRAP",
	pkcs11.CKA_DERIVE:            "DERIVE",
	pkcs11.CKA_ENCRYPT:           "ENCRYPT",
	pkcs11.CKA_WRAP:              "WRAP",
}
