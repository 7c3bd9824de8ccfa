package pkcs7_test

import (
	"encoding/hex"
	"testing"

	"chancery/ca/pkcs7"
	"chancery/test/kit/expect"
)

// RFC 5652 §5.1: a SignedData without digest algorithms, content and signers.
func TestCertsOnlyIsADegenerateSignedData(t *testing.T) {
	der, err := pkcs7.CertsOnly([]byte{0x30, 1, 2}, []byte{0x30, 1, 1})
	expect.ErrorIs(t, "CertsOnly", err, nil)

	const (
		contentInfo  = "302b" + "06092a864886f70d010702" + "a01e"
		signedData   = "301c" + "020101" + "3100" + "300b06092a864886f70d010701"
		certificates = "a006" + "300101" + "300102" // sorted, as DER requires of a SET OF
		signers      = "3100"
	)
	expect.Equal(t, "the encoding", hex.EncodeToString(der), contentInfo+signedData+certificates+signers)
}
