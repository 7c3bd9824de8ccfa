package transfer

import (
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// ImportPair is the public side of the one-time wrapping key of an import.
type ImportPair struct {
	protocol.ImportPair
	hsm     string
	modulus int // bytes
}

// NewImportPair has the ceremony process of an HSM generate the wrapping key.
func NewImportPair(ctx context.Context, proc *process.Ceremony, hsm string) (ImportPair, error) {
	var pair protocol.ImportPair
	if err := proc.Do(ctx, protocol.CmdImportPair, struct{}{}, &pair); err != nil {
		return ImportPair{}, err
	}

	pub, err := x509.ParsePKIXPublicKey(pair.SPKI)
	if err != nil {
		return ImportPair{}, fmt.Errorf("wrapping key of HSM %s: %w", hsm, err)
	}

	key, ok := pub.(*rsa.PublicKey)
	if !ok || key.N.BitLen() < protocol.ImportBits {
		return ImportPair{}, fmt.Errorf("wrapping key of HSM %s is not an RSA key of %d bits", hsm, protocol.ImportBits)
	}

	return ImportPair{ImportPair: pair, hsm: hsm, modulus: key.Size()}, nil
}

// CheckBlob refuses a mechanism that the HSM lacks or that does not suit the key, and a blob of the wrong length.
func (p ImportPair) CheckBlob(key, algorithm string, pub crypto.PublicKey, mechanism string, blob []byte) error {
	if !slices.Contains(p.Mechanisms, mechanism) {
		return fmt.Errorf("key %q: mechanism %q cannot be unwrapped on HSM %s; allowed: %s",
			key, mechanism, p.hsm, strings.Join(p.Mechanisms, ", "))
	}

	_, isRSA := pub.(*rsa.PublicKey)
	isAES := algorithm == keyalg.AES256 || algorithm == keyalg.HMAC256 // both are 32 bare bytes
	byOAEP := mechanism == protocol.ImportRSAOAEP
	byRSAAES := mechanism == protocol.ImportRSAAES
	secretByRSAAES := byRSAAES && isAES
	privateByRSAAES := byRSAAES && !isAES

	// An RSA-AES blob is an AES key under RSA-OAEP, as long as the modulus, followed by the key under AES key wrap.
	n := len(blob)
	keyWrapLength := n - p.modulus
	validKeyWrap := keyWrapLength >= 24 && keyWrapLength%8 == 0

	switch {
	case byOAEP && isRSA:
		return fmt.Errorf("key %q: an RSA private key does not fit into RSA-OAEP (at most %d bytes); wrap it with %s",
			key, p.modulus-2-2*p.HashSize(), protocol.ImportRSAAES)
	case byOAEP && keyalg.IsMLDSA(algorithm):
		return fmt.Errorf("key %q: most forms of an ML-DSA key do not fit into RSA-OAEP; wrap it with %s", key, protocol.ImportRSAAES)
	case keyalg.IsMLDSA(algorithm) && slices.Contains(wrappedInPieces, keyWrapLength):
		return fmt.Errorf("key %q: OpenSSL 3 has wrapped it in two pieces, as it does above 4,096 bytes; write the key with "+
			"-provparam ml-dsa.output_formats=seed-only, and wrap that", key)
	case byOAEP && isAES:
		// An AES-128 key would pass unnoticed, because modules do not report the length of what they have unwrapped.
		return fmt.Errorf("key %q: RSA-OAEP does not show how long an AES key is; wrap it with %s", key, protocol.ImportRSAAES)
	case privateByRSAAES && keyWrapLength == 0:
		return fmt.Errorf("key %q: the blob has the length of RSA-OAEP alone; name that mechanism, or append the AES key wrap", key)
	case secretByRSAAES && keyWrapLength != 40:
		return fmt.Errorf("key %q: a secret key must have 32 bytes, so its RSA-AES blob is %d bytes of RSA-OAEP and 40 more; this has %d",
			key, p.modulus, n)
	case byOAEP && n != p.modulus:
		return fmt.Errorf("key %q: an RSA-OAEP blob has %d bytes, this has %d", key, p.modulus, n)
	case byRSAAES && !validKeyWrap:
		return fmt.Errorf("key %q: an RSA-AES blob is %d bytes of RSA-OAEP, then RFC 5649 output, a multiple of 8 bytes; this has %d",
			key, p.modulus, n)
	}

	return nil
}

// wrappedInPieces are the lengths that enc of OpenSSL 3 gives to the forms of ML-DSA keys (RFC 9881 §6) that exceed its buffer:
// ML-DSA-65 with its seed, and ML-DSA-87 without and with. Each is 8 bytes more than RFC 5649 gives.
var wrappedInPieces = []int{4120, 4944, 4984}
