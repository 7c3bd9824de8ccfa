package keyuse

import (
	"crypto"
	"slices"
	"testing"

	"chancery/audit"
)

func attributesWith(messageType string) []byte {
	body := slices.Concat(mustHex("3011060a6086480186f84501090231031301"+messageType),
		mustHex("301806092a864886f70d010903310b06092a864886f70d010701302f06092a864886f70d01090431220420"), make([]byte, 32))
	return append([]byte{0x31, byte(len(body))}, body...)
}

func TestEnvelopeKeysOpenContentKeysAndSignReplies(t *testing.T) {
	ciphertext := make([]byte, 256)
	envelope := Envelope{OAEP: crypto.SHA1, KeySize: 16, Ciphertext: ciphertext}.Message()
	for name, c := range map[string]struct {
		purpose audit.Purpose
		message []byte
		allowed bool
	}{
		"a content key":     {audit.PurposeEnvelope, envelope, true},
		"a reply":           {audit.PurposeEnvelope, attributesWith("33"), true},
		"other attributes":  {audit.PurposeEnvelope, attributesWith("34"), false},
		"a whole block":     {audit.PurposeEnvelope, DecryptMessage(ciphertext), false},
		"a long key":        {audit.PurposeEnvelope, Envelope{KeySize: 245, Ciphertext: ciphertext}.Message(), false},
		"a digest to sign":  {audit.PurposeEnvelope, Envelope{KeySize: 16, Ciphertext: ciphertext[:32]}.Message(), false},
		"another padding":   {audit.PurposeEnvelope, Envelope{OAEP: crypto.MD5, KeySize: 16, Ciphertext: ciphertext}.Message(), false},
		"a key for decrypt": {audit.PurposeDecrypt, envelope, false},
	} {
		if _, err := (&Binding{Purpose: c.purpose}).Parse(c.message); (err == nil) != c.allowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}
