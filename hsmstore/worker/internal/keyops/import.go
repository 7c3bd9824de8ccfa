package keyops

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/binary"
	"runtime"
	"unsafe"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
)

// OAEPMechanism is RSA-OAEP with this hash and an empty label.
func OAEPMechanism(h protocol.OAEPHash) []*pkcs11.Mechanism {
	return token.Mechanism(pkcs11.CKM_RSA_PKCS_OAEP, pkcs11.NewOAEPParams(h.Mech, h.MGF, pkcs11.CKZ_DATA_SPECIFIED, nil))
}

// RSAAESMechanism builds CK_RSA_AES_KEY_WRAP_PARAMS {CK_ULONG bits of the AES key; CK_RSA_PKCS_OAEP_PARAMS *}, for which
// miekg/pkcs11 has no type, on LP64. The inner structure is pinned until free is called.
func RSAAESMechanism(h protocol.OAEPHash) (mech []*pkcs11.Mechanism, free func()) {
	// CK_RSA_PKCS_OAEP_PARAMS is the hash, the mask function, the source of the label, and the label's pointer and length.
	inner := make([]byte, 0, 5*token.ULongSize)
	for _, n := range []uint64{uint64(h.Mech), uint64(h.MGF), pkcs11.CKZ_DATA_SPECIFIED, 0, 0} {
		inner = binary.NativeEndian.AppendUint64(inner, n)
	}

	// The pointer is passed as a plain number, which the garbage collector does not see. So its target is pinned.
	var pins runtime.Pinner
	p := unsafe.Pointer(unsafe.SliceData(inner))
	pins.Pin(p)
	params := binary.NativeEndian.AppendUint64(nil, 256)
	params = binary.NativeEndian.AppendUint64(params, uint64(uintptr(p)))
	return token.Mechanism(protocol.MechRSAAESKeyWrap, params), pins.Unpin
}

// FindOAEPHash finds the hash with which the module really does RSA-OAEP: the list of mechanisms does not say. A throwaway key is
// wrapped here, as a key's owner would, because a module that ignores the hash would still unwrap what it has wrapped itself.
func FindOAEPHash(t *Token, public *rsa.PublicKey, private pkcs11.ObjectHandle) (_ protocol.OAEPHash, err error) {
	key := make([]byte, aesKeySize)
	rand.Read(key)

	for _, h := range protocol.OAEPHashes {
		var blob []byte
		if blob, err = rsa.EncryptOAEP(h.Hash.New(), rand.Reader, public, key, nil); err != nil {
			continue
		}

		var unwrapped pkcs11.ObjectHandle
		if unwrapped, err = t.Module.UnwrapKey(t.Session, OAEPMechanism(h), private, blob, ImportAES()); err != nil {
			continue
		}

		return h, t.Module.DestroyObject(t.Session, unwrapped)
	}

	return protocol.OAEPHash{}, protocol.Faultf(protocol.ExitModule, "%w: it does not support RSA-OAEP with SHA-256 or SHA-1: %v",
		protocol.ErrModule, err)
}

// ImportTemplates returns the templates of an import's wrapping pair. Both are session objects, and the private half can only
// unwrap. It needs no unwrap template: the sender of the blob had the key anyway, and nobody else can reach the session. Whether
// the public half is CKA_PRIVATE is left to the device, because CloudHSM accepts only true and nShield only false.
func ImportTemplates(bits int) (public, private []*pkcs11.Attribute) {
	public = []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_MODULUS_BITS, bits),
		token.Attr(pkcs11.CKA_PUBLIC_EXPONENT, keyalg.PublicExponent),
		token.Attr(pkcs11.CKA_WRAP, true), token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_VERIFY, false),
	}

	private = []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, true), token.Attr(pkcs11.CKA_SENSITIVE, true),
		token.Attr(pkcs11.CKA_EXTRACTABLE, false),
		token.Attr(pkcs11.CKA_UNWRAP, true), token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_SIGN, false),
		token.Attr(pkcs11.CKA_DERIVE, false),
		token.Attr(pkcs11.CKA_MODIFIABLE, false),
	}

	return public, private
}

// ImportAES returns the template for the AES key of a blob: a session object that only unwraps.
func ImportAES() []*pkcs11.Attribute {
	return []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_AES),
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, true),
		token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_EXTRACTABLE, false), token.Attr(pkcs11.CKA_UNWRAP, true),
		token.Attr(pkcs11.CKA_WRAP, false),
		token.Attr(pkcs11.CKA_DECRYPT, false), token.Attr(pkcs11.CKA_ENCRYPT, false), token.Attr(pkcs11.CKA_MODIFIABLE, false),
	}
}
