package message

import (
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des" //nolint:gosec // RFC 8894 §2.9 allows Triple DES for old clients; single DES is for the provisioner to allow
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"math/big"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/internal/certfile"
)

// Cipher is a block cipher in CBC mode.
type Cipher struct {
	KeySize   int
	id        asn1.ObjectIdentifier
	blockSize int
	newBlock  func(key []byte) (cipher.Block, error)
}

// IsDES reports whether it is single DES.
func (c Cipher) IsDES() bool { return c.KeySize == 8 }

var ciphers = []Cipher{
	{16, asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 1, 2}, aes.BlockSize, aes.NewCipher},
	{24, asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 1, 22}, aes.BlockSize, aes.NewCipher},
	{32, asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 1, 42}, aes.BlockSize, aes.NewCipher},
	{24, asn1.ObjectIdentifier{1, 2, 840, 113549, 3, 7}, des.BlockSize, des.NewTripleDESCipher},
	{8, asn1.ObjectIdentifier{1, 3, 14, 3, 2, 7}, des.BlockSize, des.NewCipher},
}

// Envelope is the encrypted part of a request (RFC 5652 §6).
type Envelope struct {
	Cipher       Cipher
	OAEP         crypto.Hash // 0: PKCS #1 v1.5
	EncryptedKey []byte

	iv, content []byte
}

// ErrAlgorithm means that a request is encrypted in a way that is not supported.
var ErrAlgorithm = errors.New("it must be encrypted with AES or Triple DES in CBC mode, and its key with RSA, in OAEP by SHA-1 or SHA-256")

var errEnvelope = errors.New("its content is not CMS EnvelopedData (RFC 8894 §3.2.2)")

// Envelope reads the content of a request. Of several recipients it takes the recipient with a serial number. A single recipient may have
// any serial number, as devices keep the certificate of a key that has a newer certificate by now.
func (r *Request) Envelope(serial *big.Int) (*Envelope, error) {
	body, ok := contentOf(r.content, oidEnvelopedData)
	var recipients, info cryptobyte.String
	if !ok || !body.SkipASN1(tag.INTEGER) || !body.SkipOptionalASN1(context0) || !body.ReadASN1(&recipients, tag.SET) ||
		!body.ReadASN1(&info, tag.SEQUENCE) || !info.SkipASN1(tag.OBJECT_IDENTIFIER) {
		return nil, errEnvelope
	}

	e := &Envelope{}
	if err := e.readContent(info); err != nil {
		return nil, err
	}
	if err := e.readRecipient(chooseRecipient(recipients, serial)); err != nil {
		return nil, err
	}

	return e, nil
}

func (e *Envelope) readContent(info cryptobyte.String) error {
	id, parameters, ok := readAlgorithm(&info)
	at := slices.IndexFunc(ciphers, func(c Cipher) bool { return c.id.String() == id })
	if !ok || at < 0 {
		return ErrAlgorithm
	}
	e.Cipher = ciphers[at]

	var content cryptobyte.String
	var form tag.Tag
	if !parameters.ReadASN1Bytes(&e.iv, tag.OCTET_STRING) || !info.ReadAnyASN1(&content, &form) || form.Constructed() != context0 {
		return errEnvelope
	}
	if form != context0 {
		e.content = content
	}

	for form == context0 && !content.Empty() { // BER has the content in pieces
		var piece []byte
		if !content.ReadASN1Bytes(&piece, tag.OCTET_STRING) {
			return errEnvelope
		}
		e.content = append(e.content, piece...)
	}

	if size := e.Cipher.blockSize; len(e.iv) != size || len(e.content) == 0 || len(e.content)%size != 0 {
		return errEnvelope
	}

	return nil
}

// chooseRecipient returns what follows the identifier in a KeyTransRecipientInfo, or nil.
func chooseRecipient(recipients cryptobyte.String, serial *big.Int) (chosen cryptobyte.String) {
	for range maxRecipients {
		var info cryptobyte.String
		var kind tag.Tag
		if !recipients.ReadAnyASN1(&info, &kind) {
			break
		}
		if kind != tag.SEQUENCE || !info.SkipASN1(tag.INTEGER) {
			continue
		}

		element, ok := readSerial(&info)
		named := new(big.Int)
		if (*cryptobyte.String)(&element).ReadASN1Integer(named) && named.Cmp(serial) == 0 {
			return info
		}
		if ok && chosen == nil {
			chosen = info
		}
	}

	return chosen
}

func (e *Envelope) readRecipient(info cryptobyte.String) error {
	id, parameters, ok := readAlgorithm(&info)
	if !ok || !info.ReadASN1Bytes(&e.EncryptedKey, tag.OCTET_STRING) {
		return errEnvelope
	}

	switch id {
	case oidRSA.String():
		return nil
	case "1.2.840.113549.1.1.7":
		return e.readOAEP(parameters)
	}

	return ErrAlgorithm
}

// readOAEP reads RSAES-OAEP-params (RFC 4055 §4.1). A mask with another hash, or a label, fails like a wrong key.
func (e *Envelope) readOAEP(in cryptobyte.String) error {
	e.OAEP = crypto.SHA1
	var parameters, hash cryptobyte.String
	if !in.ReadASN1(&parameters, tag.SEQUENCE) || !parameters.ReadASN1(&hash, context0) {
		return nil
	}
	id, _, _ := readAlgorithm(&hash)
	if e.OAEP = hashes[id]; e.OAEP != crypto.SHA1 && e.OAEP != crypto.SHA256 {
		return ErrAlgorithm
	}
	return nil
}

// Open returns the certification request in an envelope, if its own signature verifies. The padding is not examined, so it can tell
// nobody anything; that signature covers all that is used.
func (e *Envelope) Open(key []byte) (csr *x509.CertificateRequest, ok bool) {
	block, err := e.Cipher.newBlock(key)
	if err != nil {
		return nil, false
	}

	plain := make(cryptobyte.String, len(e.content))
	cipher.NewCBCDecrypter(block, e.iv).CryptBlocks(plain, e.content)
	var der cryptobyte.String
	if !plain.ReadASN1Element(&der, tag.SEQUENCE) {
		return nil, false
	}

	if csr, err = certfile.ParseRequest(der); err != nil {
		return nil, false
	}
	if public, isRSA := csr.PublicKey.(*rsa.PublicKey); isRSA && public.N.BitLen() > maxKeyBits {
		return nil, false
	}

	return csr, csr.CheckSignature() == nil
}

var oidChallengePassword = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 7}

// Challenge returns the challengePassword of a request (RFC 2985 §5.4.1), or "". It has any type of string; the zeros of a
// BMPString are dropped, as passwords are ASCII.
func Challenge(csr *x509.CertificateRequest) string {
	values, _ := certfile.RequestAttribute(csr, oidChallengePassword)
	var text cryptobyte.String
	values.ReadAnyASN1(&text, new(tag.Tag))
	return strings.ReplaceAll(string(text), "\x00", "")
}
