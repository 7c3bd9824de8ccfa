package cryptoki

import (
	"testing"

	"chancery/test/kit/expect"
)

func TestECDSASignatureFromKMSMustBeInRange(t *testing.T) {
	for der, reason := range map[string]string{
		"\x30\x06\x02\x01\x01\x02\x01\x02":     "",
		"\x30\x07\x02\x01\x01\x02\x02\x00\xff": "",
		"\x30\x07\x02\x01\x01\x02\x02\x01\x00": "out of range",
		"\x30\x06\x02\x01\x00\x02\x01\x02":     "out of range",
		"\x30\x06\x02\x01\x01":                 "malformed ECDSA signature",
	} {
		_, err := rawECDSA([]byte(der), 2)
		expect.Outcome(t, "rawECDSA", err, reason)
	}
}
