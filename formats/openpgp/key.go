package openpgp

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha1"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
	"time"
	"unicode"
	"unicode/utf8"

	"chancery/formats"
	"chancery/internal/pgptrailer"
)

// Key is a public key as OpenPGP sees it. Its time of creation is part of its fingerprint, so the
// same time must be given whenever the key is used.
type Key struct {
	public      crypto.PublicKey
	created     uint32
	algorithm   byte
	body        []byte // of the public key packet (RFC 9580 §5.5.2.2)
	fingerprint [20]byte
}

// curves are the named curves that sign, each with the OID as OpenPGP writes it (RFC 9580 §9.2).
var curves = map[elliptic.Curve][]byte{
	elliptic.P256(): {8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07},
	elliptic.P384(): {5, 0x2b, 0x81, 0x04, 0x00, 0x22},
}

// NewKey accepts RSA keys of 2048 bits or more, and ECDSA keys on P-256 or P-384.
func NewKey(public crypto.PublicKey, created time.Time) (*Key, error) {
	seconds := created.Unix()
	if seconds <= 0 || seconds > 1<<32-1 {
		return nil, fmt.Errorf("OpenPGP key: created %v, which its packet cannot encode", created)
	}

	k := &Key{public: public, created: uint32(seconds)}
	var material []byte
	switch p := public.(type) {
	case *rsa.PublicKey:
		if n := p.N.BitLen(); n < 2048 {
			return nil, fmt.Errorf("OpenPGP key: RSA of %d bits; at least 2048 are needed", n)
		}
		k.algorithm = pgptrailer.RSA
		material = appendMPI(appendMPI(nil, p.N), big.NewInt(int64(p.E)))
	case *ecdsa.PublicKey:
		oid, ok := curves[p.Curve]
		point, err := p.Bytes()
		if !ok || err != nil {
			return nil, errors.New("OpenPGP key: ECDSA must use P-256 or P-384")
		}
		k.algorithm = pgptrailer.ECDSA
		material = appendMPI(append(material, oid...), new(big.Int).SetBytes(point))
	default:
		return nil, fmt.Errorf("OpenPGP key: %T is neither RSA nor ECDSA", public)
	}

	k.body = append(binary.BigEndian.AppendUint32([]byte{4}, k.created), k.algorithm)
	k.body = append(k.body, material...)
	k.fingerprint = sha1.Sum(k.hashed()) // §5.5.4.2
	return k, nil
}

// hashed is how a key appears in its fingerprint and under certifications (RFC 9580 §5.2.4).
func (k *Key) hashed() []byte {
	return append(binary.BigEndian.AppendUint16([]byte{0x99}, uint16(len(k.body))), k.body...)
}

// Fingerprint names the key to all OpenPGP programs.
func (k *Key) Fingerprint() [20]byte { return k.fingerprint }

// Message returns what the key must sign about a file, at a time: the state of the hash function and the trailer.
// [pgptrailer.Digest] finishes it where the key is.
func (k *Key) Message(f *formats.OpenPGP, at time.Time) ([]byte, error) {
	if f.Type != pgptrailer.Binary && f.Type != pgptrailer.Text {
		return nil, fmt.Errorf("%w: OpenPGP signature type 0x%02x is not for files", formats.ErrStatement, f.Type)
	}
	return k.message(f.Type, f.State, at)
}

func (k *Key) message(kind byte, state []byte, at time.Time) ([]byte, error) {
	h, err := pgptrailer.CheckState(state)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", formats.ErrStatement, err)
	}
	if least := HashFor(k.public); h.Size() < least.Size() {
		return nil, fmt.Errorf("%w: %v is too short for this key; hash the file with %s",
			formats.ErrStatement, h, formats.HashName(least))
	}

	seconds := at.Unix()
	if seconds < int64(k.created) || seconds > 1<<32-1 {
		return nil, fmt.Errorf("OpenPGP signature at %v: its key was created at %v", at, time.Unix(int64(k.created), 0))
	}

	t := pgptrailer.Trailer{Type: kind, Algorithm: k.algorithm, Hash: h, Time: uint32(seconds), Fingerprint: k.fingerprint}
	return append(append([]byte(nil), state...), t.Bytes()...), nil
}

// HashFor returns the shortest hash function that a key may sign with: ECDSA needs one as long as its curve (RFC 9580
// §5.2.3.2).
func HashFor(public crypto.PublicKey) crypto.Hash {
	if p, ok := public.(*ecdsa.PublicKey); ok && p.Curve == elliptic.P384() {
		return crypto.SHA384
	}
	return crypto.SHA256
}

// Packet returns the signature packet (RFC 9580 §5.2.3) that [formats.Prepared.Embed] takes, built from a [Key.Message] and
// the key's plain signature over its digest: PKCS #1 v1.5, or ASN.1 for ECDSA. A signature that is not the key's is refused.
func (k *Key) Packet(message, signature []byte) ([]byte, error) {
	_, t, err := pgptrailer.Split(message)
	if err != nil {
		return nil, err
	}

	digest, h, err := pgptrailer.Digest(message)
	if err != nil {
		return nil, err
	}

	var numbers []byte
	good := false
	switch p := k.public.(type) {
	case *rsa.PublicKey:
		good = rsa.VerifyPKCS1v15(p, h, digest, signature) == nil
		numbers = appendMPI(nil, new(big.Int).SetBytes(signature))
	case *ecdsa.PublicKey:
		var rs struct{ R, S *big.Int }
		rest, err := asn1.Unmarshal(signature, &rs)
		if good = err == nil && len(rest) == 0 && ecdsa.VerifyASN1(p, digest, signature); good {
			numbers = appendMPI(appendMPI(nil, rs.R), rs.S)
		}
	}

	if !good || t.Fingerprint != k.fingerprint {
		return nil, errors.New("OpenPGP signature: it does not match this key and message")
	}

	body := t.Bytes()
	body = body[:len(body)-len(pgptrailer.End(0))]
	body = append(body, 0, 10, 9, issuerKeyID) // unhashed: how programs before 2017 find the key
	body = append(body, k.fingerprint[12:]...)
	body = append(body, digest[:2]...)
	return packetOf(tagSignature, append(body, numbers...)), nil
}

// Certificate returns the key as users import it: the public key, a user id such as "Example releases <releases@example.org>", and the
// key's own signature that binds them. sign gives the key's plain signature over a message, as for [Key.Packet].
func (k *Key) Certificate(userID string, sign func(message []byte) ([]byte, error)) ([]byte, error) {
	if userID == "" || len(userID) > 1000 || !utf8.ValidString(userID) || !printable(userID) {
		return nil, errors.New("OpenPGP user id: use 1 to 1000 bytes of printable UTF-8, such as \"Releases <releases@example.org>\"")
	}

	h := HashFor(k.public).New()
	h.Write(k.hashed())
	h.Write(binary.BigEndian.AppendUint32([]byte{0xb4}, uint32(len(userID))))
	h.Write([]byte(userID))
	state, err := pgptrailer.Save(h)
	if err != nil {
		return nil, err
	}

	message, err := k.message(pgptrailer.Certification, state, time.Unix(int64(k.created), 0))
	if err != nil {
		return nil, err
	}

	signature, err := sign(message)
	if err != nil {
		return nil, fmt.Errorf("signing the user id: %w", err)
	}
	joined, err := k.Packet(message, signature)
	if err != nil {
		return nil, err
	}

	all := append(packetOf(tagPublicKey, k.body), packetOf(tagUserID, []byte(userID))...)
	return armored(publicKeyBlock, append(all, joined...)), nil
}

func printable(s string) bool {
	for _, r := range s {
		if !unicode.IsPrint(r) {
			return false
		}
	}
	return true
}

// ArmoredKeys puts the packets of public keys into one block of armor.
func ArmoredKeys(packets []byte) []byte { return armored(publicKeyBlock, packets) }
