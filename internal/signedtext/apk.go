package signedtext

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
)

// The signature algorithms of APK Signature Scheme v2 that keys here can have.
const (
	APKWithRSA   = 0x0103 // RSASSA-PKCS1-v1_5 with SHA-256
	APKWithECDSA = 0x0201 // ECDSA with SHA-256
)

// The API levels of Android that a signature of scheme v3 is for: all that have these algorithms.
const (
	APKMinSDK = 24
	APKMaxSDK = math.MaxInt32
)

// APKNewerScheme is the attribute by which a signature of scheme v2 says that there is a signature of v3, so that nobody can strip that
// signature.
const APKNewerScheme = 0xbeeff00d

const (
	maxAPKCertificates = 8
	maxAPKCertificate  = 16 << 10 // bytes
)

// prefixed puts the length of its parts before them, as the signature schemes do.
func prefixed(parts ...[]byte) []byte {
	joined := bytes.Join(parts, nil)
	return append(binary.LittleEndian.AppendUint32(nil, uint32(len(joined))), joined...)
}

// apkEndings are what follows the certificates in each scheme: in v2 its one attribute, in v3 the API levels and no attributes.
var apkEndings = map[int][]byte{
	2: prefixed(prefixed(numbers(APKNewerScheme, 3))),
	3: append(numbers(APKMinSDK, APKMaxSDK), prefixed()...),
}

func numbers(values ...uint32) (b []byte) {
	for _, v := range values {
		b = binary.LittleEndian.AppendUint32(b, v)
	}
	return b
}

// APK returns the "signed data" of an Android package in APK Signature Scheme v2 or v3: the digest of its content, and the signer's
// certificates in DER. It always begins with the same lengths, and so with 0x2c and three zeros, as no other text and no DER of a
// signed structure does.
func APK(scheme int, algorithm uint32, digest []byte, certificates [][]byte) ([]byte, error) {
	if apkEndings[scheme] == nil {
		return nil, errors.New("the scheme must be 2 or 3")
	}
	if algorithm != APKWithRSA && algorithm != APKWithECDSA || len(digest) != sha256.Size {
		return nil, errors.New("the algorithm must be RSA or ECDSA with SHA-256")
	}
	if len(certificates) == 0 || len(certificates) > maxAPKCertificates {
		return nil, fmt.Errorf("there must be 1 to %d certificates", maxAPKCertificates)
	}

	var list []byte
	for _, der := range certificates {
		if len(der) == 0 || len(der) > maxAPKCertificate || der[0] != 0x30 {
			return nil, fmt.Errorf("a certificate must be DER of at most %d bytes", maxAPKCertificate)
		}
		list = append(list, prefixed(der)...)
	}

	digests := prefixed(prefixed(numbers(algorithm), prefixed(digest)))
	return slices.Concat(digests, prefixed(list), apkEndings[scheme]), nil
}

func checkAPK(message []byte) error {
	const atAlgorithm, atDigest, atCertificates = 8, 16, 52

	scheme := 3
	if bytes.HasSuffix(message, apkEndings[2]) {
		scheme = 2
	}
	end := len(message) - len(apkEndings[scheme])
	if end < atCertificates {
		return errors.New("it is too short")
	}

	le := binary.LittleEndian
	var certificates [][]byte
	for list := message[atCertificates:end]; len(list) > 0 && len(certificates) <= maxAPKCertificates; {
		if len(list) < 4 || uint64(le.Uint32(list)) > uint64(len(list)-4) {
			return errors.New("the length of a certificate does not match")
		}
		der := list[4:][:le.Uint32(list)]
		certificates = append(certificates, der)
		list = list[4+len(der):]
	}

	again, err := APK(scheme, le.Uint32(message[atAlgorithm:]), message[atDigest:][:sha256.Size], certificates)
	if err == nil && !bytes.Equal(again, message) {
		err = errors.New("a length, API level or attribute does not match")
	}
	return err
}
