package storetest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/hmac"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"math/big"
	"slices"
	"sync"

	"chancery/audit"
	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
)

// Token is the state of a simulated token.
type Token struct {
	Serial      string // "serial-" and the name of its HSM
	Replacement string
	Profile     device.Profile
	Objects     []protocol.TokenObject
	Warnings    []device.Warning

	ReadsOnce  bool   // a worker sees only the objects that were there at its start
	SignsWrong bool   // its signatures do not verify
	Generates  string // the algorithm of all new keys; "": the one that was asked for
}

// Attributes are those of each key that a simulated token creates.
var Attributes = []string{"SENSITIVE=true", "SIGN=true"}

// Change calls a function with the token of an HSM, which is empty at first.
func (s *Simulator) Change(hsm string, change func(*Token)) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.tokens[hsm] == nil {
		s.tokens[hsm] = &Token{Serial: "serial-" + hsm, Profile: device.Profile{Version: device.Version}}
	}
	change(s.tokens[hsm])
}

// Token returns a copy of the token of an HSM.
func (s *Simulator) Token(hsm string) (token Token) {
	s.Change(hsm, func(t *Token) {
		token = *t
		token.Objects = slices.Clone(t.Objects)
	})
	return token
}

// Labels returns the sorted labels of the objects on a token.
func (s *Simulator) Labels(hsm string) (labels []string) {
	for _, o := range s.Token(hsm).Objects {
		labels = append(labels, o.Label)
	}
	slices.Sort(labels)
	return labels
}

// store puts a key on a token, in place of an earlier copy.
func (s *Simulator) store(hsm string, key protocol.KeyObject) protocol.CreatedKey {
	s.destroy(hsm, key.ID)

	object := protocol.TokenObject{
		Class: "private-key", CKAID: hex.EncodeToString(key.ID[:]), Label: key.Label(), SPKI: key.SPKI, Attributes: Attributes,
	}
	s.Change(hsm, func(t *Token) { t.Objects = append(t.Objects, object) })
	return protocol.CreatedKey{ID: key.ID, SPKI: key.SPKI, Attributes: Attributes}
}

func (s *Simulator) destroy(hsm string, id protocol.KeyID) {
	s.Change(hsm, func(t *Token) {
		t.Objects = slices.DeleteFunc(t.Objects, func(o protocol.TokenObject) bool { return o.CKAID == hex.EncodeToString(id[:]) })
	})
}

// privateKeys has the crypto.Signer of each simulated key by its SPKI. So a wrapped key needs no content.
var privateKeys sync.Map

// NewKey generates an ECDSA, ML-DSA-44 or HMAC-256 key that simulated tokens can hold, and returns its SPKI.
func NewKey(algorithm string) []byte {
	alg, err := keyalg.ByName(algorithm)
	must(err)

	var key crypto.Signer
	switch algorithm {
	case keyalg.HMAC256:
		key = hmacKey(rand.Text())
	case keyalg.MLDSA44:
		key, err = mldsa.GenerateKey(mldsa.MLDSA44())
	default:
		key, err = ecdsa.GenerateKey(alg.Curve, rand.Reader)
	}
	must(err)

	spki, err := keyalg.MarshalPublic(key.Public())
	must(err)
	privateKeys.Store(string(spki), key)
	return spki
}

// WrappingKey returns the SPKI of an RSA key of a size, which has no private half.
func WrappingKey(bits int) []byte {
	spki, err := keyalg.MarshalPublic(&rsa.PublicKey{N: new(big.Int).SetBit(big.NewInt(1), bits-1, 1), E: 65537})
	must(err)
	return spki
}

// sign signs a message as a token does.
func (t Token) sign(spki []byte, algorithm string, purpose audit.Purpose, message []byte) []byte {
	if t.SignsWrong {
		return []byte("a wrong signature")
	}

	alg, err := keyalg.ByName(algorithm)
	must(err)
	key, _ := privateKeys.Load(string(spki))
	signature, err := key.(crypto.Signer).Sign(rand.Reader, keyuse.DigestToSign(alg, purpose, message, sha256.Sum256(message)), alg.Hash)
	must(err)
	return signature
}

// hmacKey signs as a worker does with a secret key: the MAC is followed by the check value.
type hmacKey string

func (k hmacKey) mac(message []byte) []byte {
	h := hmac.New(sha256.New, []byte(k))
	h.Write(message)
	return h.Sum(nil)
}

func (k hmacKey) Public() crypto.PublicKey { return keyalg.HMACCheck(k.mac(keyalg.CheckText)) }

func (k hmacKey) Sign(_ io.Reader, message []byte, _ crypto.SignerOpts) ([]byte, error) {
	return append(k.mac(message), k.mac(keyalg.CheckText)...), nil
}
