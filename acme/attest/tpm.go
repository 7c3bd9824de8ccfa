package attest

import (
	"bytes"
	"crypto"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/google/go-tpm/tpm2"

	"chancery/ca/san"
)

// tpmStatement is the statement of WebAuthn §8.3: the TPM's attestation key (AK) has signed that the TPM holds another key.
type tpmStatement struct {
	Version   string   `cbor:"ver"`
	Algorithm int64    `cbor:"alg"`
	Chain     [][]byte `cbor:"x5c"` // the AK's certificate first
	Signature []byte   `cbor:"sig"`
	CertInfo  []byte   `cbor:"certInfo"` // TPMS_ATTEST
	PubArea   []byte   `cbor:"pubArea"`  // TPMT_PUBLIC
}

// oidAKCertificate is tcg-kp-AIKCertificate (WebAuthn §8.3.1).
var oidAKCertificate = asn1.ObjectIdentifier{2, 23, 133, 8, 3}

// verifyTPM follows WebAuthn §8.3, in an order in which a structure of the TPM is parsed only after it has been authenticated.
func verifyTPM(statement []byte, roots Roots, c Challenge, now time.Time) (*Result, error) {
	var s tpmStatement
	if err := decoder.Unmarshal(statement, &s); err != nil {
		return nil, errMalformed
	}
	if s.Version != "2.0" {
		return nil, errors.New("ver of the attestation must be 2.0; older TPMs are not supported")
	}

	// Trust passes along four links: a root vouches for the AK, the AK signs certInfo, certInfo has the digests of this challenge
	// and of pubArea, and pubArea has the key.
	ak, root, err := roots.verifyChain(s.Chain, now)
	if err != nil {
		return nil, err
	}

	r := &Result{Format: TPM, Root: root}
	if r.Identifiers, err = identifiersOfAK(ak); err != nil {
		return nil, err
	}
	if err := s.checkSignature(ak, c.AllowSHA1); err != nil {
		return nil, err
	}

	name, err := certifiedName(s.CertInfo, c.KeyAuthorization, s.Algorithm)
	if err != nil {
		return nil, err
	}

	key, err := residentKey(s.PubArea, name)
	if err != nil {
		return nil, err
	}
	if r.Key, err = KeyHash(key); err != nil {
		return nil, err
	}

	return r, nil
}

// identifiersOfAK returns the devices that an AK certificate names. Without one, any TPM under the root could order any
// identifier. The empty subject and the TPM's model that WebAuthn §8.3.1 also asks for decide nothing, and are not required.
func identifiersOfAK(ak *x509.Certificate) (ids []string, err error) {
	if !slices.ContainsFunc(ak.UnknownExtKeyUsage, oidAKCertificate.Equal) {
		return nil, errors.New("the AK certificate lacks the extended key usage 2.23.133.8.3; have it issued again with that usage")
	}

	for _, n := range san.Of(ak) {
		if n.Kind == san.Device {
			ids = append(ids, n.Value)
		}
	}

	if len(ids) == 0 {
		return nil, errors.New("the AK certificate names no device; have it issued again with a permanentIdentifier in its subjectAltName")
	}

	return ids, nil
}

// certifiedName returns the TPM's name of the key that certInfo certifies for this challenge. An AK signs data that begins
// with the magic number only if the TPM itself made it (TPM 2.0 Part 2 §6.2).
func certifiedName(certInfo []byte, keyAuthorization string, algorithm int64) ([]byte, error) {
	notCertify := errors.New("certInfo is not a result of TPM2_Certify; update the client")
	info, err := tpm2.Unmarshal[tpm2.TPMSAttest](certInfo)
	if err != nil {
		return nil, notCertify
	}
	if info.Magic != tpm2.TPMGeneratedValue || info.Type != tpm2.TPMSTAttestCertify {
		return nil, notCertify
	}

	certified, err := info.Attested.Certify()
	if err != nil {
		return nil, notCertify
	}

	// The key authorization is the draft's attToBeSigned, and is hashed with the hash of alg. With RS1 that is SHA-1, but step's
	// clients use SHA-256 whatever the AK signs with (github.com/smallstep/certificates, acme/challenge.go).
	strong := sha256.Sum256([]byte(keyAuthorization))
	weak := sha1.Sum([]byte(keyAuthorization))
	answersWithSHA256 := bytes.Equal(info.ExtraData.Buffer, strong[:])
	answersWithSHA1 := algorithm == algRS1 && bytes.Equal(info.ExtraData.Buffer, weak[:])
	if !answersWithSHA256 && !answersWithSHA1 {
		return nil, errors.New("the attestation was not made for this challenge and account; certify the key again, with the SHA-256 " +
			"of the key authorization as qualifying data")
	}

	return certified.Name.Buffer, nil
}

// nameHashes are the algorithms by which a key may be named. With SHA-1, two keys could have one name.
var nameHashes = map[tpm2.TPMAlgID]crypto.Hash{
	tpm2.TPMAlgSHA256: crypto.SHA256,
	tpm2.TPMAlgSHA384: crypto.SHA384,
	tpm2.TPMAlgSHA512: crypto.SHA512,
}

// hasName reports whether a name belongs to a public area: the ID of a hash, then the digest (TPM 2.0 Part 1 §16).
func hasName(pubArea, name []byte) bool {
	if len(name) < 2 {
		return false
	}
	hash, allowed := nameHashes[tpm2.TPMAlgID(binary.BigEndian.Uint16(name))]
	if !allowed {
		return false
	}
	h := hash.New()
	h.Write(pubArea)
	return bytes.Equal(h.Sum(nil), name[2:])
}

// residentKey returns the key in pubArea, if it has the certified name and exists only in the TPM. A TPM also certifies keys that
// were loaded from outside, and WebAuthn leaves it to the authenticator to rule those out.
func residentKey(pubArea, name []byte) (crypto.PublicKey, error) {
	if !hasName(pubArea, name) {
		return nil, errors.New("pubArea is not the key that the TPM certified, or its name algorithm is weaker than SHA-256")
	}

	unreadable := errors.New("pubArea is not an ECDSA or RSA key")
	public, err := tpm2.Unmarshal[tpm2.TPMTPublic](pubArea)
	if err != nil {
		return nil, unreadable
	}

	attributes := public.ObjectAttributes
	generatedInTPM := attributes.SensitiveDataOrigin
	cannotLeave := attributes.FixedTPM && attributes.FixedParent
	if !generatedInTPM || !cannotLeave {
		return nil, errors.New("the key could exist outside the TPM; generate it with fixedTPM, fixedParent and sensitiveDataOrigin")
	}

	key, err := tpm2.Pub(*public)
	if err != nil {
		return nil, unreadable
	}

	return key, nil
}
