package attester

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"

	"github.com/google/go-tpm/tpm2"
)

// TPMStatement is the statement of WebAuthn §8.3.
type TPMStatement struct {
	Version   string   `cbor:"ver"`
	Algorithm int64    `cbor:"alg"`
	Chain     [][]byte `cbor:"x5c"`
	Signature []byte   `cbor:"sig"`
	CertInfo  []byte   `cbor:"certInfo"`
	PubArea   []byte   `cbor:"pubArea"`
}

// TPM is what a TPM would certify, in parts that a test can spoil. Tests of the good path use swtpm too.
type TPM struct {
	AK          *ecdsa.PrivateKey
	Certificate *x509.Certificate // template for the AK
	Public      tpm2.TPMTPublic
	Info        tpm2.TPMSAttest // its Attested is filled in if it is of the type certify
}

// SigningKey returns the template of a P-256 key that never leaves its TPM.
func SigningKey() tpm2.TPMTPublic {
	return tpm2.TPMTPublic{
		Type:    tpm2.TPMAlgECC,
		NameAlg: tpm2.TPMAlgSHA256,
		ObjectAttributes: tpm2.TPMAObject{
			FixedTPM: true, FixedParent: true, SensitiveDataOrigin: true, UserWithAuth: true, SignEncrypt: true, NoDA: true,
		},
		Parameters: tpm2.NewTPMUPublicParms(tpm2.TPMAlgECC, &tpm2.TPMSECCParms{CurveID: tpm2.TPMECCNistP256}),
	}
}

// NewTPM returns a TPM with an identifier that certifies a key for a key authorization.
func NewTPM(id string, key *ecdsa.PublicKey, keyAuthorization string) *TPM {
	point := must(key.Bytes())
	public := SigningKey()
	public.Unique = tpm2.NewTPMUPublicID(tpm2.TPMAlgECC,
		&tpm2.TPMSECCPoint{X: tpm2.TPM2BECCParameter{Buffer: point[1:33]}, Y: tpm2.TPM2BECCParameter{Buffer: point[33:]}})
	nonce := sha256.Sum256([]byte(keyAuthorization))
	info := tpm2.TPMSAttest{Magic: tpm2.TPMGeneratedValue, Type: tpm2.TPMSTAttestCertify, ExtraData: tpm2.TPM2BData{Buffer: nonce[:]}}
	return &TPM{AK: NewKey(), Certificate: AKTemplate(id), Public: public, Info: info}
}

// Statement returns the statement of a TPM whose AK the authority certifies.
func (a *Authority) Statement(t *TPM) TPMStatement {
	info := t.Info
	if info.Type == tpm2.TPMSTAttestCertify {
		info.Attested = tpm2.NewTPMUAttest(info.Type, &tpm2.TPMSCertifyInfo{Name: *must(tpm2.ObjectName(&t.Public))})
	}
	s := TPMStatement{Version: "2.0", Algorithm: -7, CertInfo: tpm2.Marshal(info), PubArea: tpm2.Marshal(t.Public)}
	s.Chain = a.Chain(t.Certificate, t.AK.Public())
	digest := sha256.Sum256(s.CertInfo)
	s.Signature = must(ecdsa.SignASN1(rand.Reader, t.AK, digest[:]))
	return s
}
