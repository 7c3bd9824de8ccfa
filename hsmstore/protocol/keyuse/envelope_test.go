package keyuse

import (
	"crypto"
	"slices"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
)

func attributesWith(messageType string) []byte {
	body := slices.Concat(mustHex("3011060a6086480186f84501090231031301"+messageType),
		mustHex("301806092a864886f70d010903310b06092a864886f70d010701302f06092a864886f70d01090431220420"), make([]byte, 32))
	return append([]byte{0x31, byte(len(body))}, body...)
}

func TestEnvelopeKeysOpenContentKeysAndSignReplies(t *testing.T) {
	ciphertext := make([]byte, 256)
	envelope := Envelope{OAEP: crypto.SHA1, KeySize: 16, Ciphertext: ciphertext}.Message()
	const neither = "an encrypted content key is expected, or the signed attributes of a SCEP reply"
	for name, c := range map[string]struct {
		purpose audit.Purpose
		message []byte
		reason  string // "": it is allowed
	}{
		"a content key":     {audit.PurposeEnvelope, envelope, ""},
		"a reply":           {audit.PurposeEnvelope, attributesWith("33"), ""},
		"other attributes":  {audit.PurposeEnvelope, attributesWith("34"), neither},
		"a whole block":     {audit.PurposeEnvelope, DecryptMessage(ciphertext), neither},
		"a long key":        {audit.PurposeEnvelope, Envelope{KeySize: 245, Ciphertext: ciphertext}.Message(), neither},
		"a digest to sign":  {audit.PurposeEnvelope, Envelope{KeySize: 16, Ciphertext: ciphertext[:32]}.Message(), neither},
		"another padding":   {audit.PurposeEnvelope, Envelope{OAEP: crypto.MD5, KeySize: 16, Ciphertext: ciphertext}.Message(), neither},
		"a key for decrypt": {audit.PurposeDecrypt, envelope, "an RSA ciphertext is expected"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := (&Binding{Purpose: c.purpose}).Parse(c.message)
			if c.reason != "" {
				expect.Error(t, "Parse", err, c.reason)
			} else if err != nil {
				t.Errorf("Parse: %v", err)
			}
		})
	}
}
