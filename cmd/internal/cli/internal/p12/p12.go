// Package p12 writes and updates the PKCS #12 files of cert issue and cert renew.
package p12

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/hmac"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"unicode/utf16"

	"software.sslmate.com/src/go-pkcs12"

	"chancery/ca/san"
)

// Scheme is how a file is protected.
type Scheme struct {
	encoder *pkcs12.Encoder
	mac     crypto.Hash // the hash that the encoder uses
}

// Schemes are the values of --p12-encryption.
//
// The choice of algorithms follows Microsoft's API reference and the source of Apple's Security framework; neither system was tested.
// The modern encoder writes a MAC salt of 16 bytes, which macOS is reported to refuse. Both encoders derive the key in only 2,048
// rounds, so the password must be long and random.
var Schemes = map[string]*Scheme{
	"compatible": {pkcs12.LegacyDES.WithIterations(2048), crypto.SHA1},
	"modern":     {pkcs12.Modern2023, crypto.SHA256},
}

// The structures of RFC 7292 §4, as far as the name needs them.
type (
	pfx struct {
		Version  int
		AuthSafe dataContent
		MAC      struct {
			Digest struct {
				Algorithm pkix.AlgorithmIdentifier
				Value     []byte
			}
			Salt       []byte
			Iterations int `asn1:"optional,default:1"`
		}
	}
	dataContent struct {
		Type asn1.ObjectIdentifier
		Data []byte `asn1:"explicit,tag:0"`
	}
	authenticatedSafe struct {
		Certificates asn1.RawValue
		Keys         dataContent
	}
	safeBag struct {
		Type       asn1.ObjectIdentifier
		Value      asn1.RawValue
		Attributes []bagAttribute `asn1:"set,optional"`
	}
	bagAttribute struct {
		Type   asn1.ObjectIdentifier
		Values []asn1.RawValue `asn1:"set"`
	}
)

var oidFriendlyName = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 20} // RFC 2985 §5.5.1

// Encode makes a PKCS #12 file whose key has an alias, by default the certificate's name: Java's alias and NSS's nickname. The library
// writes none, so it is added to the key's bag, which is outside the encryption, and the MAC is computed again.
func (s *Scheme) Encode(key crypto.PrivateKey, chain []*x509.Certificate, password, alias string) ([]byte, error) {
	der, err := s.encoder.Encode(key, chain[0], chain[1:], password)
	if err != nil {
		return nil, err
	}

	var file pfx
	var safe authenticatedSafe
	var bags []safeBag
	_, errFile := asn1.Unmarshal(der, &file)
	_, errSafe := asn1.Unmarshal(file.AuthSafe.Data, &safe)
	_, errBags := asn1.Unmarshal(safe.Keys.Data, &bags)
	if err := errors.Join(errFile, errSafe, errBags); err != nil {
		return nil, err
	}

	name := asn1.RawValue{Tag: asn1.TagBMPString, Bytes: bmp(cmp.Or(alias, friendlyName(chain[0])))}
	for i := range bags {
		bags[i].Attributes = append(bags[i].Attributes, bagAttribute{oidFriendlyName, []asn1.RawValue{name}})
	}

	if safe.Keys.Data, err = asn1.Marshal(bags); err != nil {
		return nil, err
	}
	if file.AuthSafe.Data, err = asn1.Marshal(safe); err != nil {
		return nil, err
	}

	mac := hmac.New(s.mac.New, macKey(s.mac, password, file.MAC.Salt, file.MAC.Iterations))
	mac.Write(file.AuthSafe.Data)
	file.MAC.Digest.Value = mac.Sum(nil)
	return asn1.Marshal(file)
}

// friendlyName is the name that lists show.
func friendlyName(c *x509.Certificate) string {
	if names := san.Of(c); len(names) > 0 {
		return names[0].Value
	}
	if c.Subject.CommonName != "" {
		return c.Subject.CommonName
	}
	return c.SerialNumber.Text(16)
}

func bmp(text string) (out []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		out = binary.BigEndian.AppendUint16(out, unit)
	}
	return out
}

// macKey derives a key as long as one digest (RFC 7292 §B.2).
func macKey(hash crypto.Hash, password string, salt []byte, iterations int) []byte {
	const forMAC = 3
	h := hash.New()
	blocks := func(b []byte) []byte {
		size := (len(b) + h.BlockSize() - 1) / h.BlockSize() * h.BlockSize()
		return bytes.Repeat(b, h.BlockSize())[:size]
	}
	key := bytes.Join([][]byte{blocks([]byte{forMAC}), blocks(salt), blocks(bmp(password + "\x00"))}, nil)
	for range iterations {
		h.Reset()
		h.Write(key)
		key = h.Sum(nil)
	}

	return key
}
