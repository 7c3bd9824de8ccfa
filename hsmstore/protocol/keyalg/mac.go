package keyalg

import (
	"bytes"
	"crypto"
	"crypto/subtle"
	"encoding/asn1"
	"errors"
)

// A symmetric key of the cluster is an AES-256 key that makes CMACs (NIST SP 800-38B)
// and does nothing else: it neither encrypts nor wraps, so that nobody who has a PIN can
// turn it against other keys. Secrets of the server come from it: see hsmstore.Key.Secret.
//
// The key has no public half. Instead it has its check value, the CMAC of a fixed text, which is pinned when it is generated. Each CMAC
// comes with the check value made by the same object, so that another key's CMAC is noticed: "signature" = CMAC(message) ‖ check value.

// AES256 is the name of the algorithm of those keys.
const AES256 = "AES-256"

// MACSize is the size of a CMAC, in bytes.
const MACSize = 16

// CheckText is the text whose CMAC is the check value.
var CheckText = []byte("chancery/key-check/v1\n")

// CheckValue takes the place of a public key. It reveals nothing about the key.
type CheckValue [MACSize]byte

// Equal is as for the standard library's public keys.
func (v CheckValue) Equal(o crypto.PublicKey) bool { w, ok := o.(CheckValue); return ok && v == w }

// oidAES is NIST's arc of AES; it has no OID of its own for CMAC keys (CSOR 2.16.840.1.101.3.4.1).
var oidAES = asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 1}

// identAES is recorded in the audit log as the AlgorithmIdentifier of CMACs.
var identAES = mustHex("300a06086086480165030401")

// checkInfo has the shape of a SubjectPublicKeyInfo (RFC 5280 §4.1.2.7).
type checkInfo struct {
	Algorithm struct{ OID asn1.ObjectIdentifier }
	Value     asn1.BitString
}

// Marshal encodes the check value in the shape of a SubjectPublicKeyInfo.
func (v CheckValue) Marshal() []byte {
	info := checkInfo{Value: asn1.BitString{Bytes: v[:], BitLength: 8 * MACSize}}
	info.Algorithm.OID = oidAES
	b, err := asn1.Marshal(info)
	if err != nil {
		panic("hsmstore: a check value without an encoding: " + err.Error())
	}
	return b
}

func parseCheckValue(b []byte) (CheckValue, error) {
	var info checkInfo
	rest, err := asn1.Unmarshal(b, &info)
	wellFormed := err == nil && len(rest) == 0
	ofAES := info.Algorithm.OID.Equal(oidAES) && info.Value.BitLength == 8*MACSize
	if !wellFormed || !ofAES {
		return CheckValue{}, errors.New("it is not the check value of an AES key")
	}

	v := CheckValue(info.Value.Bytes)
	if !bytes.Equal(v.Marshal(), b) {
		return CheckValue{}, errors.New("check value is not in its DER encoding")
	}
	return v, nil
}

// CheckInfo returns what an AES-256 key has in the place of a public key, from its check value: the CMAC under the key of
// "chancery/key-check/v1\n". It is needed to import a key.
func CheckInfo(value [16]byte) []byte { return CheckValue(value).Marshal() }

// verifyMAC reports whether a CMAC is followed by this check value. That shows which key the HSM used; the CMAC itself cannot be
// verified outside the HSM.
func (v CheckValue) verifyMAC(sig []byte) bool {
	return len(sig) == 2*MACSize && subtle.ConstantTimeCompare(sig[MACSize:], v[:]) == 1
}
