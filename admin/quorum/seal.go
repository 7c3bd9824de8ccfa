package quorum

import (
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hpke"
	"crypto/x509"
	"fmt"
)

// SealTo encrypts with HPKE for the holder of a P-256 private key, who is an officer or a ceremony process. The suite is DHKEM(P-256,
// HKDF-SHA256), HKDF-SHA256 and AES-256-GCM, in base mode (RFC 9180). info names the purpose, and the result can be decrypted only with the
// same info.
//
// An officer's key thus serves both for votes and for key agreement. ECDSA and ECIES do not weaken each other when no message is
// valid in both, which info and the prefix of votes ensure.
func SealTo(spki []byte, info string, plain []byte) ([]byte, error) {
	parsed, err := x509.ParsePKIXPublicKey(spki)
	if err != nil {
		return nil, fmt.Errorf("encrypting: %w", err)
	}

	pub, ok := parsed.(*ecdsa.PublicKey)
	if !ok || pub.Curve != elliptic.P256() {
		return nil, fmt.Errorf("encrypting: the key must be P-256")
	}

	dh, err := pub.ECDH()
	if err != nil {
		return nil, fmt.Errorf("encrypting: %w", err)
	}
	to, err := hpke.NewDHKEMPublicKey(dh)
	if err != nil {
		return nil, fmt.Errorf("encrypting: %w", err)
	}

	return hpke.Seal(to, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(info), plain)
}

// Unseal is the inverse of [SealTo].
func Unseal(key *ecdh.PrivateKey, info string, box []byte) ([]byte, error) {
	k, err := hpke.NewDHKEMPrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("decrypting: %w", err)
	}
	plain, err := hpke.Open(k, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(info), box)
	if err != nil {
		return nil, fmt.Errorf("decrypting: it is for another key or purpose, or was changed")
	}
	return plain, nil
}
