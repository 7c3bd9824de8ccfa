package blob

import (
	"encoding/binary"
	"slices"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyuse"
)

// ObjectID returns the ID of a tenant key that was generated through PKCS #11, after some earlier keys of the same type, such as
// "aes-32", and the same name. It has the version bits of any tenant key's.
func ObjectID(keyType, name string, earlier uint32) KeyID {
	sum := audit.Digest("object-id", append(binary.BigEndian.AppendUint32(nil, earlier), keyType+" "+name...))
	sum[6] = sum[6]&0x0f | 0x40 // version
	sum[8] = sum[8]&0x3f | 0x80 // variant
	return KeyID(sum[:16])
}

// ObjectMessage returns the input from which the HSM derives such a key.
func ObjectMessage(key KeyID) []byte {
	sum := audit.Digest("object-key", key[:])
	return keyuse.DerivationInput(keyuse.DomainMessage, keyuse.DerivationNonce(sum[:20]))
}

// SessionMessage returns the input from which the HSM derives a session key of PKCS #11. All seeds have one length.
func SessionMessage(seed []byte, requester string) []byte {
	sum := audit.Digest("session-key", slices.Concat(seed, []byte(requester)))
	return keyuse.DerivationInput(keyuse.DomainMessage, keyuse.DerivationNonce(sum[:20]))
}
