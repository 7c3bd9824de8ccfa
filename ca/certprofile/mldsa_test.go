package certprofile_test

import (
	"crypto/mldsa"
	"testing"

	"chancery/ca/certprofile"
	"chancery/test/kit/expect"
)

// With t1 = 0 the challenge drops out of the verification, so signing needs no private key.
func TestZeroMLDSAKeyIsRefused(t *testing.T) {
	encoding := make([]byte, mldsa.MLDSA44PublicKeySize)
	encoding[0] = 1
	key, err := mldsa.NewPublicKey(mldsa.MLDSA44(), encoding)
	if err != nil {
		t.Fatal(err)
	}
	expect.Error(t, "CheckKey", certprofile.CheckKey("key", key, []certprofile.KeyAlgorithm{"ML-DSA-44"}), "anyone can sign for this key")
}
