package protocol

import (
	"crypto"
	_ "crypto/sha1" //nolint:gosec // for OAEPHashes; OAEP does not rely on collision resistance (RFC 8017 §B.1)
	"slices"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol/keyalg"
)

// Mechanisms that miekg/pkcs11 does not name (PKCS#11 §2.14).
const (
	MechAESKeyWrap    = 0x2109 // RFC 3394
	MechAESKeyWrapPad = 0x210A // in SoftHSM: RFC 5649, for any length
	MechAESKeyWrapKWP = 0x210B // RFC 5649 (PKCS#11 v3.0)
)

// MechRSAAESKeyWrap is CKM_RSA_AES_KEY_WRAP (PKCS#11 v2.40 §2.1.21).
const MechRSAAESKeyWrap = 0x1054

// OAEPHash is a hash for RSA-OAEP (PKCS#11 §2.1.8).
type OAEPHash struct {
	Name      string
	Hash      crypto.Hash
	Mech, MGF uint
}

// OAEPHashes are the hashes to try, best first.
var OAEPHashes = []OAEPHash{
	{"SHA-256", crypto.SHA256, 0x250, 2}, // CKM_SHA256, CKG_MGF1_SHA256
	{"SHA-1", crypto.SHA1, 0x220, 1},     // CKM_SHA_1, CKG_MGF1_SHA1
}

// Way is a method by which a wrapped key gets from one module into another. Numbers alone are not enough: 0x210A is RFC 5649 in SoftHSM and
// something else in NSS, whose RFC 5649 is 0x210B. Which way works between two HSMs is determined with a throwaway key ([TestKey]).
type Way struct {
	Wrap, Unwrap uint
	Hop          *OAEPHash // if set, RSA_AES_KEY_WRAP wraps straight to the target's transport key, without a KEK
	Name         string    // as the audit log records it
}

// Ways are all ways of wrapping. Backups store the index, so new ways go at the end.
var Ways = []Way{
	{MechAESKeyWrapPad, MechAESKeyWrapPad, nil, "reverse-KEK, RSA-4096 OAEP, AES-256 KWP (RFC 5649)"},
	{MechAESKeyWrapKWP, MechAESKeyWrapKWP, nil, "reverse-KEK, RSA-4096 OAEP, AES-256 KWP (RFC 5649, 0x210B)"},
	{MechAESKeyWrapPad, MechAESKeyWrapKWP, nil, "reverse-KEK, RSA-4096 OAEP, AES-256 KWP (RFC 5649, 0x210A to 0x210B)"},
	{MechAESKeyWrapKWP, MechAESKeyWrapPad, nil, "reverse-KEK, RSA-4096 OAEP, AES-256 KWP (RFC 5649, 0x210B to 0x210A)"},
	{MechAESKeyWrap, MechAESKeyWrap, nil, "reverse-KEK, RSA-4096 OAEP, AES-256 KW (RFC 3394)"},
	{MechRSAAESKeyWrap, MechRSAAESKeyWrap, &OAEPHashes[0], "one hop, RSA_AES_KEY_WRAP, RSA-3072 OAEP SHA-256, AES-256 KWP"},
	{MechRSAAESKeyWrap, MechRSAAESKeyWrap, &OAEPHashes[1], "one hop, RSA_AES_KEY_WRAP, RSA-3072 OAEP SHA-1, AES-256 KWP"},
}

// PreferredWays lists the indexes of [Ways], best first. One hop is preferred because it has no KEK that could be stolen, and the
// unwrap template of the target's transport key covers the key itself.
var PreferredWays = []int{5, 6, 0, 1, 2, 3, 4}

// WaysBetween returns the indexes of the ways that both modules claim to support, best first. The arguments are their mechanisms.
func WaysBetween(source, target []uint) (out []int) {
	for _, i := range PreferredWays {
		w := Ways[i]
		if slices.Contains(source, w.Wrap) && slices.Contains(target, w.Unwrap) {
			out = append(out, i)
		}
	}
	return out
}

// WayName describes how a blob is wrapped; "" for a number that no backup has.
func WayName(way int) string {
	if way < 0 || way >= len(Ways) {
		return ""
	}
	return Ways[way].Name
}

// Voucher shows a guarded ceremony process that a message which the server relays comes from another process of the same signer,
// and from which token. Without it, an intruder in the server could have keys wrapped to a key of their own.
type Voucher struct {
	HSM    string `json:"member"`
	Serial string `json:"serial"`
	Role   Role   `json:"role,omitempty"`   // as in the sender's [Setup]
	Backup bool   `json:"backup,omitempty"` // likewise
	MAC    []byte `json:"mac"`
}

// Transport is the public half of the source's transport pair.
type Transport struct {
	Modulus []byte   `json:"modulus"`
	Voucher *Voucher `json:"voucher,omitempty"`
}

// Hop is the target's transport key for keys of one class.
type Hop struct {
	Class   uint     `json:"class"` // CKO_PRIVATE_KEY, CKO_SECRET_KEY
	Modulus []byte   `json:"modulus"`
	Voucher *Voucher `json:"voucher,omitempty"`
}

// NewKEKs asks the target for one KEK per key type, wrapped to the transport key.
type NewKEKs struct {
	Transport Transport `json:"transport"`
	Types     []uint    `json:"types"` // CKK_EC, CKK_RSA, CKK_AES
}

// WrappedKEK is a KEK in transit to the source.
type WrappedKEK struct {
	Type    uint     `json:"type"`
	Blob    []byte   `json:"blob"`
	Voucher *Voucher `json:"voucher,omitempty"`
}

// WrappedKey is a key in transit to the HSM of that name and token.
type WrappedKey struct {
	Key    KeyObject  `json:"key"`
	Way    int        `json:"way"`
	Target string     `json:"target"`
	Serial string     `json:"serial"`
	Blob   []byte     `json:"blob,omitempty"`
	KEK    *BackupKEK `json:"kek,omitempty"` // of a backup: the key on the recipient that unwraps it

	// The backup of an offline key is requested with Lock. Its Blob is a [LockedBlob], and comes with ProofKey: the backup key, encrypted
	// for the signer's processes, so that the recipient can prove the blob. ProofKey is not stored.
	Lock     *LockBackup `json:"lock,omitempty"`
	ProofKey []byte      `json:"proof_key,omitempty"`

	Voucher *Voucher `json:"voucher,omitempty"` // of a copy; a backup is stored without it
}

// TestKey is a throwaway key in transit.
type TestKey struct {
	Algorithm string         `json:"algorithm"`
	SPKI      []byte         `json:"spki"`
	Blobs     map[int][]byte `json:"blobs"` // by index in Ways; the ways that the source refused are missing
	// Misnamed are the ways in which the source was seen to wrap otherwise than their names say. The target tries them last.
	Misnamed []int `json:"misnamed,omitempty"`
}

// Ways returns the ways in which the key was wrapped, best first.
func (k TestKey) Ways() []int {
	var named, misnamed []int
	for _, i := range PreferredWays {
		switch {
		case k.Blobs[i] == nil:
		case slices.Contains(k.Misnamed, i):
			misnamed = append(misnamed, i)
		default:
			named = append(named, i)
		}
	}
	return append(named, misnamed...)
}

// TestVerdict is the target's result of unwrapping a [TestKey].
type TestVerdict struct {
	Way  int    `json:"way"`  // index in Ways of the first that works, or -1 if none does
	Weak bool   `json:"weak"` // the unwrap template was ignored
	Why  string `json:"why"`  // if Way is -1: the last error
}

// WrapTest asks the source for a throwaway key.
type WrapTest struct {
	Algorithm string `json:"algorithm"`
	Ways      []int  `json:"ways"`
}

var testAlgorithms = map[uint]string{
	keyalg.KeyTypeEC: "P-256", keyalg.KeyTypeRSA: "RSA-2048", keyalg.KeyTypeAES: keyalg.AES256, keyalg.KeyTypeGeneric: keyalg.HMAC256,
	keyalg.KeyTypeEdwards: keyalg.Ed25519,
}

// TestAlgorithm returns the algorithm of the throwaway key that tests the copying of a key type between two devices. It is the
// quickest one to generate, or "" if there is none.
func TestAlgorithm(keyType uint, source, target device.Profile) string {
	if keyType != keyalg.KeyTypeMLDSA {
		return testAlgorithms[keyType]
	}
	for _, name := range keyalg.MLDSA {
		if source.Has(name) && target.Has(name) {
			return name
		}
	}
	return ""
}
