package keyuse

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
)

// sshNonceSize is what OpenSSH writes. The nonce comes first, so that a requester cannot prepare a collision of the hash.
const sshNonceSize = 32

// noSSHSignature completes a message to a certificate that can be parsed.
var noSSHSignature = ssh.Marshal(struct{ Signature []byte }{ssh.Marshal(ssh.Signature{Format: "none"})})

// parseSSH returns the parser of SSH certificates of one type, up to their signature (OpenSSH, PROTOCOL.certkeys).
func parseSSH(certType uint32) func(*Binding, []byte) (Parsed, error) {
	return func(b *Binding, message []byte) (Parsed, error) {
		// The library parses only signed certificates, so a dummy signature is added. Encoding the result again shows that the
		// message has no bytes which the parser ignored.
		padded := slices.Concat(message, noSSHSignature)
		key, _ := ssh.ParsePublicKey(padded) // nil if it is malformed
		cert, ok := key.(*ssh.Certificate)
		if !ok || !bytes.Equal(cert.Marshal(), padded) {
			return Parsed{}, errors.New("an SSH certificate without its signature is expected")
		}

		switch {
		case cert.CertType != certType:
			return Parsed{}, fmt.Errorf("the certificate has the type %d, not %d", cert.CertType, certType)
		case !b.isOwnKey(cert.SignatureKey):
			return Parsed{}, errors.New("the certificate names another key as its CA")
		case len(cert.Nonce) != sshNonceSize || len(cert.Reserved) > 0:
			return Parsed{}, errors.New("the nonce must have 32 bytes, and the reserved field none")
		case cert.Serial == 0:
			// A revocation list cannot name the serial 0.
			return Parsed{}, errors.New("the certificate has no serial")
		case cert.ValidBefore <= cert.ValidAfter || cert.ValidBefore > math.MaxInt64:
			return Parsed{}, errors.New("the certificate must begin and end")
		case len(cert.ValidPrincipals) == 0:
			// Before OpenSSH 10.3, a certificate without principals is valid for everyone.
			return Parsed{}, errors.New("the certificate has no principal")
		case slices.ContainsFunc(cert.ValidPrincipals, couldMatchSeveral):
			return Parsed{}, errors.New("a principal must be one name, without commas, control characters or wildcards")
		case certType == ssh.HostCert && strings.Contains(strings.Join(cert.ValidPrincipals, ""), " "):
			return Parsed{}, errors.New("the name of a host has no spaces")
		}

		return Parsed{Kind: KindSSH, SSHSerial: cert.Serial, Principals: cert.ValidPrincipals}, nil
	}
}

// couldMatchSeveral reports whether some version of OpenSSH could read a principal as a list or a pattern, or as another name. None
// splits one at a space, and accounts of Windows have spaces between their words.
func couldMatchSeveral(principal string) bool {
	hasSigns := strings.ContainsFunc(principal, func(r rune) bool { return r < ' ' || strings.ContainsRune(",*?!", r) })
	return principal == "" || hasSigns || principal != strings.Trim(principal, " ")
}

// isOwnKey reports whether an SSH public key belongs to the signing key.
func (b *Binding) isOwnKey(key ssh.PublicKey) bool {
	plain, ok := key.(ssh.CryptoPublicKey)
	if !ok {
		return false
	}
	spki, err := x509.MarshalPKIXPublicKey(plain.CryptoPublicKey())
	return err == nil && sha256.Sum256(spki) == b.SPKIHash
}
