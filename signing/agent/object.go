package agent

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/binary"
	"fmt"
	"math/big"
)

// Classes and types of objects (PKCS #11 v2.40, pkcs11t.h).
const (
	ckoData          = 0
	ckoCertificate   = 1
	ckoPublicKey     = 2
	ckoPrivateKey    = 3
	ckoSecretKey     = 4
	ckkRSA           = 0
	ckkEC            = 3
	ckkGenericSecret = 0x10
	ckkAES           = 0x1f
	ckcX509          = 0
)

// objects represents a key as PKCS #11 objects: private and public key, and certificates. Handles begin at first and are the
// same on every connection, because a forked process continues with those it has.
func (k *Key) objects(first uint64) ([]object, error) {
	id, subject := k.id(), []byte(nil)
	if len(k.Certificates) > 0 {
		id, subject = k.Certificates[0].SerialNumber, k.Certificates[0].RawSubject
	}

	named, err := asn1.Marshal(id)
	if err != nil {
		return nil, err
	}

	out := make([]object, 2, 2+len(k.Certificates))
	for i, class := range []uint64{ckoPrivateKey, ckoPublicKey} {
		out[i] = newObject(first+uint64(i), class, k.Name, named)
		out[i].set(ckaSubject, subject)
		out[i].flags(false, ckaDerive, ckaLocal)
		if err := out[i].public(k); err != nil {
			return nil, err
		}
	}

	private, public := &out[0], &out[1]
	private.key = k
	private.flags(true, ckaSensitive, ckaAlwaysSensitive, ckaNeverExtractable)
	private.flags(!k.Decrypts, ckaSign)
	private.flags(k.Decrypts, ckaDecrypt)
	private.flags(false, ckaExtractable, ckaSignRecover, ckaUnwrap, ckaAlwaysAuth, ckaWrapWithTrusted)
	private.secret = []uint32{ckaValue}

	for a := uint32(ckaPrivateExponent); a <= ckaCoefficient; a++ {
		private.secret = append(private.secret, a)
	}

	public.flags(!k.Decrypts, ckaVerify)
	public.flags(k.Decrypts, ckaEncrypt)
	public.flags(false, ckaVerifyRecover, ckaWrap, ckaTrusted)

	for i, c := range k.Certificates {
		label := k.Name
		if i > 0 { // CA certificates belong to no key
			label = ""
		}
		o, err := certificate(first+2+uint64(i), label, c)
		if err != nil {
			return nil, err
		}
		out = append(out, o)
	}

	return out, nil
}

func newObject(handle, class uint64, label string, id []byte) object {
	o := object{handle: handle, values: map[uint32][]byte{}}
	o.number(ckaClass, class)
	o.flags(true, ckaToken)
	o.flags(false, ckaPrivate, ckaModifiable) // nobody logs in to see an object
	if label != "" {
		o.set(ckaLabel, []byte(label))
	}
	o.set(ckaID, id)
	return o
}

// public sets what is known about a key's public half, which programs look for in the private key, too.
func (o *object) public(k *Key) error {
	spki, err := x509.MarshalPKIXPublicKey(k.Public)
	if err != nil {
		return err
	}
	o.set(ckaPublicKeyInfo, spki)

	switch public := k.Public.(type) {
	case *rsa.PublicKey:
		o.number(ckaKeyType, ckkRSA)
		o.set(ckaModulus, public.N.Bytes())
		o.number(ckaModulusBits, uint64(public.N.BitLen()))
		o.set(ckaPublicExponent, big.NewInt(int64(public.E)).Bytes())

	case *ecdsa.PublicKey:
		o.number(ckaKeyType, ckkEC)
		point, err := public.Bytes()
		if err != nil {
			return err
		}
		if point, err = asn1.Marshal(point); err != nil { // an OCTET STRING (PKCS #11 v2.40 curr §2.3.3)
			return err
		}

		o.set(ckaECPoint, point)
		curve, err := curveOf(spki)
		if err != nil {
			return err
		}
		o.set(ckaECParams, curve)

	default:
		return fmt.Errorf("a key of type %T", k.Public)
	}

	return nil
}

// curveOf returns the parameters of an EC key's algorithm (RFC 5480 §2.1.1), DER.
func curveOf(spki []byte) ([]byte, error) {
	var info struct {
		Algorithm struct {
			Algorithm asn1.ObjectIdentifier
			Curve     asn1.RawValue
		}
		Key asn1.BitString
	}
	_, err := asn1.Unmarshal(spki, &info)
	return info.Algorithm.Curve.FullBytes, err
}

// certificate returns an X.509 certificate (PKCS #11 v2.40 §4.6.3). Its CKA_ID is the same as the key's.
func certificate(handle uint64, label string, c *x509.Certificate) (object, error) {
	serial, err := asn1.Marshal(c.SerialNumber)
	if err != nil {
		return object{}, err
	}

	o := newObject(handle, ckoCertificate, label, serial)
	o.number(ckaCertificateType, ckcX509)
	o.flags(false, ckaTrusted)
	o.set(ckaSubject, c.RawSubject)
	o.set(ckaIssuer, c.RawIssuer)
	o.set(ckaSerialNumber, serial)
	o.set(ckaValue, c.Raw)
	o.set(ckaPublicKeyInfo, c.RawSubjectPublicKeyInfo)
	o.set(ckaStartDate, c.NotBefore.UTC().AppendFormat(nil, "20060102"))
	o.set(ckaEndDate, c.NotAfter.UTC().AppendFormat(nil, "20060102"))
	return o, nil
}

// id names a key without a certificate, by its own hash. A key with a certificate uses its serial number, so that programs
// can pair them.
func (k *Key) id() *big.Int {
	spki, _ := x509.MarshalPKIXPublicKey(k.Public) // a key that came as SPKI
	sum := sha256.Sum256(spki)
	return new(big.Int).SetUint64(binary.BigEndian.Uint64(sum[:8]))
}
