package protocol

import (
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// CmdExport takes an [Export] and returns an [Exported].
const CmdExport byte = 47

// Export asks for a key, wrapped to a public key from outside.
type Export struct {
	Key         KeyObject `json:"key"`
	WrappingKey []byte    `json:"wrapping_key"`      // SPKI DER
	Mechanism   string    `json:"mechanism"`         // ImportRSAAES or ImportRSAOAEP
	Hash        string    `json:"hash,omitempty"`    // one of OAEPHashes; "": the first that works
	CAKeys      bool      `json:"ca_keys,omitempty"` // the operator lets the keys of [IsCAPurpose] leave
}

// Exported is a wrapped key, in the form that an import takes.
type Exported struct {
	Blob []byte `json:"blob"`
	Hash string `json:"hash"` // of OAEP and MGF1
}

// userPurposes are the purposes of keys that belong to the CA's users, which officers may export. The checkpoint keys are neither among
// these purposes nor among the purposes of [IsCAPurpose], and so never leave: they make changes to the audit log detectable (promise P9).
var userPurposes = []logformat.Purpose{
	logformat.PurposeDocument, logformat.PurposeCode, logformat.PurposeOpenPGP, logformat.PurposeDigest,
	logformat.PurposeSecret, logformat.PurposeEncryption,
	logformat.PurposeDecrypt,
}

// IsCAPurpose reports whether everybody who trusts the CA relies on keys of a purpose.
func IsCAPurpose(p logformat.Purpose) bool {
	return slices.Contains([]logformat.Purpose{
		logformat.PurposeIssuer, logformat.PurposeOCSP, logformat.PurposeTimestamp, logformat.PurposeSSHUser, logformat.PurposeSSHHost,
	}, p)
}

// Act returns the act that a grant must list.
func (e Export) Act() string {
	return quorum.ExportKeyAct(e.Key.Name, sha256.Sum256(e.Key.SPKI), sha256.Sum256(e.WrappingKey), e.Mechanism)
}

// Hashes returns the OAEP hashes to try, best first. It is empty if the request names an unknown one.
func (e Export) Hashes() []OAEPHash {
	return slices.DeleteFunc(slices.Clone(OAEPHashes), func(h OAEPHash) bool { return e.Hash != "" && h.Name != e.Hash })
}

// Check refuses what may not be exported, and returns the modulus of the wrapping key. The server calls it before the officers
// are asked, and the ceremony process again.
func (e Export) Check() (modulus []byte, err error) {
	ofCA := IsCAPurpose(e.Key.Purpose)
	symmetric := e.Key.Purpose == logformat.PurposeSecret || e.Key.Purpose == logformat.PurposeEncryption
	switch {
	case ofCA && !e.CAKeys:
		return nil, phrase.Errorf("name: key %s is for %s and never leaves the HSMs, unless the server has hsm.export_ca_keys: true",
			e.Key.Name, e.Key.Purpose)
	case !ofCA && !slices.Contains(userPurposes, e.Key.Purpose):
		return nil, fmt.Errorf("name: key %s is for %s and never leaves the HSMs", e.Key.Name, e.Key.Purpose)
	case e.Key.Algorithm == keyalg.Ed25519:
		return nil, errors.New("name: Ed25519 keys cannot be exported")
	case e.Mechanism != ImportRSAAES && e.Mechanism != ImportRSAOAEP:
		return nil, fmt.Errorf("mechanism: %.40q is unknown; allowed: %s, %s", e.Mechanism, ImportRSAAES, ImportRSAOAEP)
	case e.Mechanism == ImportRSAOAEP && !symmetric: // PKCS#11 v2.40 §2.1.8
		return nil, fmt.Errorf("mechanism: %s wraps secret keys only; use %s", ImportRSAOAEP, ImportRSAAES)
	case len(e.Hashes()) == 0:
		return nil, fmt.Errorf("hash: %.40q is unknown; allowed: SHA-256, SHA-1", e.Hash)
	}

	pub, err := x509.ParsePKIXPublicKey(e.WrappingKey)
	if err != nil {
		return nil, errUnfitWrappingKey
	}
	key, isRSA := pub.(*rsa.PublicKey)
	if !isRSA || !isFitWrappingKey(key) {
		return nil, errUnfitWrappingKey
	}

	// Only the modulus is passed to the token, whose template supplies the exponent.
	return key.N.Bytes(), nil
}

var errUnfitWrappingKey = errors.New("wrapping_key: it must be an RSA public key of 2048 to 4096 bits with the exponent 65537")

func isFitWrappingKey(key *rsa.PublicKey) bool {
	bits := key.N.BitLen()
	sizeAllowed := bits >= 2048 && bits <= 4096
	return sizeAllowed && key.E == 65537
}
