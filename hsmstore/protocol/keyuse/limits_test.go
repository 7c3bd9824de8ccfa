package keyuse

import (
	"crypto/sha256"
	"math"
	"slices"
	"testing"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/ssh"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/expect"
)

func TestLatestEndOfAnSSHCertificate(t *testing.T) {
	b := &Binding{Purpose: audit.PurposeSSHUser, SPKIHash: sshCAHash}
	expect.Boundary(t, "ValidBefore", math.MaxInt64, math.MaxInt64+1, func(end uint64) error {
		_, err := b.Parse(sshMessage(func(c *ssh.Certificate) { c.ValidBefore = end }))
		return err
	})
}

func TestEd25519SignsWholeMessagesOfLimitedSize(t *testing.T) {
	alg, err := keyalg.ByName(keyalg.Ed25519)
	expect.ErrorIs(t, "ByName", err, nil)

	b := &Binding{Identifier: alg.Identifier}
	for size, want := range map[int]bool{0: false, 1: true, MaxWhole: true, MaxWhole + 1: false} {
		expect.Equal(t, "allowsDigestOf", b.allowsDigestOf(size), want)
	}
}

func TestEnvelopeNamesAKnownPadding(t *testing.T) {
	for padding, want := range map[byte]bool{2: true, 3: false} {
		_, ok := EnvelopeIn(audit.PurposeEnvelope, slices.Concat([]byte(envelopeMagic), []byte{padding, 32}, make([]byte, 256)))
		expect.Equal(t, "whether it is an envelope", ok, want)
	}
}

func TestSubjectOfAnEncryptionBeginsWithItsNonce(t *testing.T) {
	message := []byte(sealHead + "\x01abcd")
	sum := sha256.Sum256(message)
	expect.Equal(t, "with a prefix", Subject(audit.PurposeEncryption, message), append([]byte("abcd"), sum[:12]...))
	expect.Equal(t, "the size without a whole prefix", len(Subject(audit.PurposeEncryption, message[:len(message)-1])), sha256.Size)
}

func TestCertStatusIsOneOfThree(t *testing.T) {
	for tag, want := range map[byte]bool{0x80: true, 0x82: true, 0x83: false} {
		status := cryptobyte.String{tag, 0}
		expect.Equal(t, "skipCertStatus", skipCertStatus(&status), want)
	}
}

func TestKeyWithoutASubjectIsBoundToNoName(t *testing.T) {
	expect.Equal(t, "isBoundName", new(Binding).isBoundName(nil), false)
}
