package quorum_test

import (
	"testing"

	"chancery/admin/quorum"
	"chancery/test/kit/expect"
)

func TestEncryptedTextOpensOnlyWithItsKeyAndPurpose(t *testing.T) {
	box := must(quorum.SealTo(spkiOf("ada"), "share", []byte("text")))
	ada := must(keyOf("ada").ECDH())
	expect.Equal(t, "the text", string(must(quorum.Unseal(ada, "share", box))), "text")

	_, err := quorum.Unseal(must(keyOf("bob").ECDH()), "share", box)
	expect.Error(t, "Unseal with another key", err, "for another key or purpose")
	_, err = quorum.Unseal(ada, "other", box)
	expect.Error(t, "Unseal for another purpose", err, "for another key or purpose")
	_, err = quorum.SealTo([]byte("x"), "share", nil)
	expect.Error(t, "SealTo an unreadable key", err, "encrypting: asn1")
}
