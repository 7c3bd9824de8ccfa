package device

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1" //nolint:gosec // the default of OAEP
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"math/big"
	"net/http"
	"slices"
)

// SCEP makes the messages of one device (RFC 8894 §3).
type SCEP struct {
	RA   *x509.Certificate
	Key  *rsa.PrivateKey
	Cert []byte // that signs; nil: a self-signed one like that of Windows, which crypto/x509 refuses
	Type string // "": PKCSReq
	OAEP bool
	BER  bool // indefinite lengths, and the content in pieces
	// Spoil changes the encrypted key and content before they are signed.
	Spoil func(key, content []byte)
}

// RA fetches the first certificate of GetCACert.
func RA(c *http.Client, url string) (*x509.Certificate, error) {
	answer, err := Send(c, url+"?operation=GetCACert", "", nil)
	if err != nil {
		return nil, err
	}
	all, err := Certificates(answer)
	if err != nil {
		return nil, err
	}
	return all[0], nil
}

func scepID(n int) []byte { return oid(2, 16, 840, 1, 113733, 1, 9, n) }

func pkcs(arcs ...int) []byte { return oid(append([]int{1, 2, 840, 113549, 1}, arcs...)...) }

func (d SCEP) constructed(tag byte, parts ...[]byte) []byte {
	if d.BER {
		return slices.Concat([]byte{tag, 0x80}, slices.Concat(parts...), []byte{0, 0})
	}
	return encode(tag, parts...)
}

func (d SCEP) octets(tag byte, b []byte) []byte {
	if d.BER {
		return d.constructed(tag|0x20, encode(0x04, b[:7]), encode(0x04, b[7:]))
	}
	return encode(tag, b)
}

func (d SCEP) contentInfo(kind int, fields ...[]byte) []byte {
	return d.constructed(0x30, pkcs(7, kind), d.constructed(0xa0, d.constructed(0x30, fields...)))
}

func (d SCEP) envelope(csr []byte) []byte {
	key, iv := []byte(rand.Text()[:16]), []byte(rand.Text()[:16])
	pad := aes.BlockSize - len(csr)%aes.BlockSize
	content := slices.Concat(csr, bytes.Repeat([]byte{byte(pad)}, pad))
	cipher.NewCBCEncrypter(must(aes.NewCipher(key)), iv).CryptBlocks(content, content)

	public := d.RA.PublicKey.(*rsa.PublicKey)
	transport := encode(0x30, pkcs(1, 1), encode(0x05))
	encrypted := must(rsa.EncryptPKCS1v15(rand.Reader, public, key)) //nolint:staticcheck // as most devices do
	if d.OAEP {
		transport = encode(0x30, pkcs(1, 7), encode(0x30))
		encrypted = must(rsa.EncryptOAEP(sha1.New(), rand.Reader, public, key, nil)) //nolint:gosec // see above
	}
	if d.Spoil != nil {
		d.Spoil(encrypted, content)
	}

	zero := encode(0x02, []byte{0})
	recipient := encode(0x30, zero, encode(0x30, d.RA.RawIssuer, must(asn1.Marshal(d.RA.SerialNumber))), transport, encode(0x04, encrypted))
	algorithm := encode(0x30, oid(2, 16, 840, 1, 101, 3, 4, 1, 2), encode(0x04, iv))
	return d.contentInfo(3, zero, encode(0x31, recipient), d.constructed(0x30, pkcs(7, 1), algorithm, d.octets(0x80, content)))
}

// Message returns a request. Its signer is named by a serial number and an issuer that fit no certificate.
func (d SCEP) Message(csr []byte) []byte {
	if d.Cert == nil {
		authority := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 35}, Critical: true, Value: encode(0x30, encode(0x80, []byte{1}))}
		t := &x509.Certificate{SerialNumber: big.NewInt(1), ExtraExtensions: []pkix.Extension{authority}}
		d.Cert = must(x509.CreateCertificate(rand.Reader, t, t, d.Key.Public(), d.Key))
	}

	content := d.envelope(csr)
	digest := sha256.Sum256(content)
	attribute := func(id, value []byte) []byte { return encode(0x30, id, encode(0x31, value)) }
	attributes := slices.Concat(
		attribute(scepID(2), encode(0x13, []byte(cmp.Or(d.Type, "19")))), attribute(scepID(5), encode(0x04, []byte(rand.Text()[:8]))),
		attribute(pkcs(9, 3), pkcs(7, 1)), attribute(scepID(7), encode(0x13, []byte(rand.Text()))),
		attribute(pkcs(9, 4), encode(0x04, digest[:])))
	signature := must(crypto.SignMessage(d.Key, rand.Reader, encode(0x31, attributes), crypto.SHA256))
	one, hash := encode(0x02, []byte{1}), encode(0x30, oid(2, 16, 840, 1, 101, 3, 4, 2, 1))
	signer := encode(0x30, one, encode(0x30, encode(0x30), one), hash, encode(0xa0, attributes), encode(0x30, pkcs(1, 1)),
		encode(0x04, signature))
	encapsulated := d.constructed(0x30, pkcs(7, 1), d.constructed(0xa0, d.octets(0x04, content)))
	return d.contentInfo(2, one, encode(0x31, hash), encapsulated, encode(0xa0, d.Cert), encode(0x31, signer))
}

// Failure is a signed reply that refuses.
type Failure struct{ Info, Text string }

func (f *Failure) Error() string { return "failInfo " + f.Info + ": " + f.Text }

// Read verifies a reply, and returns its certificate or a *[Failure].
func (d SCEP) Read(reply []byte) (*x509.Certificate, error) {
	fields := fieldsOf(reply)
	content := children(children(fields[2])[1])[0].Bytes
	signer := children(children(fields[len(fields)-1])[0])
	if err := d.RA.CheckSignature(x509.SHA256WithRSA, encode(0x31, signer[3].Bytes), signer[5].Bytes); err != nil {
		return nil, err
	}

	values := map[string]string{}
	for _, a := range children(signer[3]) {
		values[string(children(a)[0].FullBytes)] = string(children(children(a)[1])[0].Bytes)
	}

	if digest := sha256.Sum256(content); values[string(pkcs(9, 4))] != string(digest[:]) {
		return nil, errors.New("the reply is not signed for its content")
	}
	if values[string(scepID(3))] != "0" {
		return nil, &Failure{values[string(scepID(4))], values[string(oid(1, 3, 6, 1, 5, 5, 7, 24, 1))]}
	}

	enveloped := fieldsOf(content)
	key, err := d.Key.Decrypt(nil, children(children(enveloped[1])[0])[3].Bytes, nil)
	if err != nil {
		return nil, err
	}

	encrypted := children(enveloped[2])
	plain := make([]byte, len(encrypted[2].Bytes))
	cipher.NewCBCDecrypter(must(aes.NewCipher(key)), children(encrypted[1])[1].Bytes).CryptBlocks(plain, encrypted[2].Bytes)
	all, err := Certificates(plain)
	if err != nil {
		return nil, err
	}

	return all[0], nil
}

// Post sends a message, and reads the reply.
func (d SCEP) Post(c *http.Client, url string, message []byte) (*x509.Certificate, error) {
	reply, err := Send(c, url+"?operation=PKIOperation", "", message)
	if err != nil {
		return nil, err
	}
	return d.Read(reply)
}
