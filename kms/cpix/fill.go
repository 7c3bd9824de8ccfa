package cpix

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/sha512"
	"crypto/x509"
	"encoding/xml"
	"fmt"
	"slices"
)

// The algorithms that CPIX makes mandatory for encrypted keys. It has no others.
const (
	aes256CBC  = "http://www.w3.org/2001/04/xmlenc#aes256-cbc"
	rsaOAEP    = "http://www.w3.org/2001/04/xmlenc#rsa-oaep-mgf1p"
	hmacSHA512 = "http://www.w3.org/2001/04/xmldsig-more#hmac-sha512"
)

func (r *Request) readRecipient() error {
	if len(r.root.find("DeliveryDataList")) == 0 {
		return nil
	}

	found := r.root.find("DeliveryDataList", "DeliveryData", "DeliveryKey", "ds:X509Data", "ds:X509Certificate")
	if len(found) == 0 {
		return refuse("the DeliveryDataList has no DeliveryData/DeliveryKey/X509Data/X509Certificate to encrypt the keys to")
	}

	der, err := readBase64(string(found[0].text))
	if err != nil {
		return refuse("X509Certificate must be DER in base64, without the lines BEGIN and END of PEM")
	}
	r.Recipient, err = x509.ParseCertificate(der)
	if err != nil {
		return refuse("X509Certificate cannot be read: %s", printable(err))
	}

	public, ok := r.Recipient.PublicKey.(*rsa.PublicKey)
	if !ok || public.N.BitLen() < 2048 || public.N.BitLen() > 8192 {
		return refuse("X509Certificate must have an RSA key of 2048 to 8192 bits")
	}
	if _, err := r.wrap(nil); err != nil { // an even modulus, for instance
		return refuse("the key of X509Certificate cannot encrypt: %s", printable(err))
	}

	return nil
}

func (r *Request) wrap(key []byte) ([]byte, error) {
	public, _ := r.Recipient.PublicKey.(*rsa.PublicKey) // readRecipient has checked it
	return rsa.EncryptOAEP(sha1.New(), rand.Reader, public, key, nil)
}

func parent(name string, children ...*element) *element {
	return &element{name: name, children: children}
}

func withValue(name string, value []byte) *element {
	return &element{name: name, text: []byte(toBase64(value))}
}

func withAlgorithm(name, algorithm string, children ...*element) *element {
	return &element{name: name, attributes: []attribute{{"Algorithm", algorithm}}, children: children}
}

func cipherData(name, algorithm string, ciphertext []byte) *element {
	data := parent("enc:CipherData", withValue("enc:CipherValue", ciphertext))
	return parent(name, withAlgorithm("enc:EncryptionMethod", algorithm), data)
}

// envelope has the keys that protect one response.
type envelope struct {
	document cipher.Block
	macKey   []byte
}

// authenticated returns an element with a ciphertext and its MAC (RFC 6030 §6.1).
func (v envelope) authenticated(name, algorithm string, ciphertext []byte) *element {
	mac := hmac.New(sha512.New, v.macKey)
	mac.Write(ciphertext)
	return parent(name, cipherData("pskc:EncryptedValue", algorithm, ciphertext), withValue("pskc:ValueMAC", mac.Sum(nil)))
}

// secret encrypts a content key: the IV comes first, and the padding follows PKCS #7.
func (v envelope) secret(key []byte) *element {
	padding := aes.BlockSize - len(key)%aes.BlockSize
	out := slices.Concat(random(aes.BlockSize), key, bytes.Repeat([]byte{byte(padding)}, padding))
	cipher.NewCBCEncrypter(v.document, out[:aes.BlockSize]).CryptBlocks(out[aes.BlockSize:], out[aes.BlockSize:])
	return v.authenticated("pskc:Secret", aes256CBC, out)
}

func random(size int) []byte {
	b := make([]byte, size)
	rand.Read(b)
	return b
}

// addEnvelope generates the keys of a response, and adds them to the DeliveryData, encrypted to its certificate.
func (r *Request) addEnvelope() (envelope, error) {
	documentKey := random(32)
	block, err := aes.NewCipher(documentKey)
	if err != nil {
		return envelope{}, err
	}

	v := envelope{document: block, macKey: random(64)}
	wrappedKey, err := r.wrap(documentKey)
	if err != nil {
		return envelope{}, err
	}

	wrappedMACKey, err := r.wrap(v.macKey)
	if err != nil {
		return envelope{}, err
	}

	macKey := cipherData("pskc:MACKey", rsaOAEP, wrappedMACKey)
	if r.speke { // its page "Content key encryption" departs from the schema of CPIX here
		macKey = v.authenticated("Key", rsaOAEP, wrappedMACKey)
	}
	delivery := r.root.find("DeliveryDataList", "DeliveryData")[0]

	// The schema demands a DocumentKey, so a request may have an empty one.
	delivery.children = slices.DeleteFunc(delivery.children, func(e *element) bool { return e.name == "DocumentKey" })
	after := 1 + slices.Index(delivery.children, delivery.find("DeliveryKey")[0])
	delivery.children = slices.Insert(delivery.children, after,
		withAlgorithm("DocumentKey", aes256CBC, parent("Data", v.authenticated("pskc:Secret", rsaOAEP, wrappedKey))),
		withAlgorithm("MACMethod", hmacSHA512, macKey))
	return v, nil
}

// Fill returns the response, given the value of each of Keys. It is called once.
func (r *Request) Fill(values [][]byte) ([]byte, error) {
	if len(values) != len(r.Keys) {
		return nil, fmt.Errorf("%d values for %d content keys", len(values), len(r.Keys))
	}

	secret := func(key []byte) *element { return parent("pskc:Secret", withValue("pskc:PlainValue", key)) }
	if r.Recipient != nil {
		v, err := r.addEnvelope()
		if err != nil {
			return nil, fmt.Errorf("encrypting to the certificate: %w", err)
		}
		secret = v.secret
	}

	for i, k := range r.Keys {
		k.element.children = []*element{parent("Data", secret(values[i]))}
	}

	out := bytes.NewBufferString(xml.Header)
	r.root.write(out, "")
	return out.Bytes(), nil
}
