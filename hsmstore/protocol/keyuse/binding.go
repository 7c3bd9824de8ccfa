// Package keyuse decides what a key of each purpose may sign, so that a key serves one purpose only (promise P8). It parses the
// whole message, and refuses anything that it does not recognize. The server asks before it writes an intent. The worker asks
// again, with the purpose and issuer name that it read from the token, so that neither a fault in the server nor a changed
// database gives a key another use. That does not stop an intruder in the server's process, who has the user PINs and needs no
// worker (see package worker).
//
// Only the form of a message is checked. An issuer key signs any well-formed certificate that has its own issuer name; what a certificate
// may say is decided by the server, within the signing limits (package signlimit).
//
// Begin with [Binding.Parse] and the table of parsers above it. pkix.go has X.509, OCSP and CMS.
package keyuse

import (
	"bytes"
	"crypto"
	"fmt"

	"golang.org/x/crypto/ssh"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/pgptrailer"
)

// Binding is what a message is checked against: the key's algorithm, the purpose and issuer name that were fixed at its generation (as
// CKA_LABEL and CKA_SUBJECT of an object that cannot be modified), and the audit log and token that it belongs to.
type Binding struct {
	Purpose    logformat.Purpose
	Identifier []byte // AlgorithmIdentifier DER of its signatures
	Hash       crypto.Hash
	Subject    []byte // Name DER; issuer keys only
	SPKIHash   [32]byte
	Origin     string // checkpoint origin; checkpoint keys only
	Ledger     logformat.LedgerID
	Serial     string // of the token; "" in the server's own check, which comes before an HSM is chosen
}

// Kind is the kind of a message, as determined from its bytes alone.
type Kind uint8

// KindCertificate and the following are the kinds of messages.
const (
	KindCertificate Kind = iota + 1
	KindCRL
	KindOCSP
	KindAttributes // CMS signed attributes of a document or of code
	KindTimestamp  // CMS signed attributes over a TSTInfo
	KindCheckpoint
	KindProbe
	KindProof
	KindSecret
	KindRequest // CertificationRequestInfo
	KindText    // a text that names its format, such as DSSE
	KindOpenPGP
	KindDigest
	KindDerivation // the input from which the key of a message is derived
	KindDecrypt    // an RSA ciphertext
	KindEnvelope   // an encrypted content key, or the signed attributes of a SCEP reply
	KindSSH        // an SSH certificate
)

// Parsed is what the parser found out.
type Parsed struct {
	Kind   Kind
	Serial []byte // of KindCertificate: INTEGER bytes without a leading zero
	Size   uint64 // of KindCheckpoint

	SSHSerial  uint64
	Principals []string // of KindSSH
}

// parsers is the whole policy: what each purpose may sign besides the key proof. A purpose that is not listed signs nothing.
var parsers = map[logformat.Purpose]func(*Binding, []byte) (Parsed, error){
	logformat.PurposeIssuer:     parseIssuer,
	logformat.PurposeOCSP:       parseOCSP,
	logformat.PurposeCode:       orRequest(parseCode),
	logformat.PurposeDocument:   orRequest(parseDocument),
	logformat.PurposeTimestamp:  orRequest(func(b *Binding, m []byte) (Parsed, error) { return parseAttributes(b, m, oidTSTInfo) }),
	logformat.PurposeCheckpoint: parseCheckpoint,
	logformat.PurposeProbe:      parseProbe,
	logformat.PurposeSecret:     parseSecret,
	logformat.PurposeOpenPGP:    parseOpenPGP,
	logformat.PurposeDigest:     parseDigest,
	logformat.PurposeEncryption: parseDerivation,
	logformat.PurposeDecrypt:    parseDecrypt,
	logformat.PurposeEnvelope:   parseEnvelope,
	logformat.PurposeSSHUser:    parseSSH(ssh.UserCert),
	logformat.PurposeSSHHost:    parseSSH(ssh.HostCert),
}

// SignsAnything reports whether keys of a purpose may sign at all.
func SignsAnything(p logformat.Purpose) bool { return parsers[p] != nil }

// Parse parses a message as the key's purpose requires, and refuses whatever it does not recognize. Every error wraps
// protocol.ErrRefused and says what was expected.
func (b *Binding) Parse(message []byte) (Parsed, error) {
	parse, ok := parsers[b.Purpose]
	if !ok {
		return Parsed{}, fmt.Errorf("%w: keys of purpose %s sign nothing", protocol.ErrRefused, b.Purpose)
	}

	// Keys of every purpose sign key proofs, because each new copy of a key must prove that it works.
	var p Parsed
	var err error
	if bytes.HasPrefix(message, []byte(proofMagic)) {
		p, err = parseProof(b, message)
	} else {
		p, err = parse(b, message)
	}
	if err != nil {
		return Parsed{}, fmt.Errorf("%w: %s key: %v", protocol.ErrRefused, b.Purpose, err)
	}

	return p, nil
}

// DigestToSign returns the value that is signed for a message which [Binding.Parse] has accepted. That is the message's digest,
// except for the purposes whose messages carry a hash state, a digest or a ciphertext. sum is the message's SHA-256.
func DigestToSign(a *keyalg.Algorithm, purpose logformat.Purpose, message []byte, sum [32]byte) []byte {
	// A key proof is hashed like any other message, whatever the purpose.
	proof := bytes.HasPrefix(message, []byte(proofMagic))
	switch {
	case purpose == logformat.PurposeOpenPGP && !proof:
		digest, _, err := pgptrailer.Digest(message)
		if err != nil {
			return nil // no key signs an empty digest; Parse has already refused the message
		}
		return digest
	case purpose == logformat.PurposeDigest && !proof:
		return message[len(digestMagic):]
	case purpose == logformat.PurposeDecrypt && !proof:
		return message[len(decryptMagic):]
	case purpose == logformat.PurposeEnvelope && bytes.HasPrefix(message, []byte(envelopeMagic)):
		e, _ := EnvelopeIn(purpose, message) // Parse has refused any other
		return e.Ciphertext
	case a.Hash == crypto.SHA256:
		return sum[:]
	}

	return a.Digest(message)
}
