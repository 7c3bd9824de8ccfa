package openpgp_test

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"encoding"
	"errors"
	"slices"
	"testing"
	"time"

	pgp "github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"chancery/formats"
	"chancery/formats/openpgp"
	"chancery/internal/pgptrailer"
	"chancery/test/kit/expect"
)

func TestVerifyRefuses(t *testing.T) {
	type input struct {
		key       *pgp.Entity
		self      *packet.Signature // by which the key certifies itself
		signature *packet.Signature
		copies    int
	}
	config := &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA, Time: func() time.Time { return born }}

	for reason, change := range map[string]func(*input){
		"":                        func(*input) {},
		"2 OpenPGP signatures":    func(in *input) { in.copies = 2 },
		"is not for signing":      func(in *input) { in.self.FlagSign = false },
		"older than its key":      func(in *input) { in.signature.CreationTime = born.Add(-time.Hour) },
		"it has expired":          func(in *input) { in.signature.SigLifetimeSecs = new(uint32(1)) },
		"key had already expired": func(in *input) { in.self.KeyLifetimeSecs = new(uint32(1)) },
		"its key is revoked":      func(in *input) { expect.ErrorIs(t, "RevokeKey", in.key.RevokeKey(packet.NoReason, "", config), nil) },
	} {
		key, err := pgp.NewEntity("Releases", "", "", config)
		expect.ErrorIs(t, "NewEntity", err, nil)
		in := input{key: key, self: key.PrimaryIdentity().SelfSignature, copies: 1}
		in.signature = &packet.Signature{
			Version: 4, PubKeyAlgo: config.Algorithm, Hash: crypto.SHA256, CreationTime: born.Add(time.Hour),
			IssuerKeyId: &key.PrimaryKey.KeyId,
		}
		change(&in)

		var keyring, value bytes.Buffer
		err = errors.Join(
			in.self.SignUserId("Releases", key.PrimaryKey, key.PrivateKey, config), key.Serialize(&keyring),
			in.signature.Sign(sha256.New(), key.PrivateKey, config), in.signature.Serialize(&value))
		expect.ErrorIs(t, "signing an empty file", err, nil)

		_, err = openpgp.Verify(emptyFile(t), bytes.Repeat(value.Bytes(), in.copies), keyring.Bytes())
		expect.Outcome(t, "Verify", err, reason)
	}
}

func emptyFile(t *testing.T) *formats.OpenPGP {
	state, err := sha256.New().(encoding.BinaryMarshaler).MarshalBinary()
	expect.ErrorIs(t, "MarshalBinary", err, nil)
	return &formats.OpenPGP{State: state}
}

func TestVerifyRefusesSignatureWithoutIssuer(t *testing.T) {
	// RFC 9580 §5.2.3: version 4, binary, RSA, SHA-256, and a creation time as the only subpacket.
	hashed := []byte{4, 0, 1, 8, 0, 6, 5, 2, 0, 0, 0, 1}
	digest := sha256.Sum256(slices.Concat(hashed, pgptrailer.End(len(hashed))))
	body := slices.Concat(hashed, []byte{0, 0}, digest[:2], []byte{0, 1, 1})

	_, err := openpgp.Verify(emptyFile(t), append([]byte{0xc2, byte(len(body))}, body...), nil)
	expect.Error(t, "Verify", err, "does not name its key")
}
