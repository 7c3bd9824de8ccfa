package logformat

import "fmt"

// Purpose is the single use of a key. It is bound when the key is generated and enforced in the worker process that alone can reach the
// key.
type Purpose uint8

// The purposes. Append-only. The zero value is not a purpose and signs nothing.
const (
	PurposeIssuer     Purpose = 1  // certificates and CRLs of one issuer name
	PurposeOCSP       Purpose = 2  // OCSP ResponseData
	PurposeCheckpoint Purpose = 3  // checkpoints of one audit log
	PurposeCode       Purpose = 4  // code-signing frames
	PurposeDocument   Purpose = 5  // CMS signed attributes over a document
	PurposeTimestamp  Purpose = 6  // CMS signed attributes over a TSTInfo
	PurposeProbe      Purpose = 7  // the fixed probe text of one HSM
	PurposeSecret     Purpose = 8  // texts that secrets of the server are derived from
	PurposeOpenPGP    Purpose = 9  // OpenPGP signatures of version 4, RFC 9580 §5.2.4
	PurposeDigest     Purpose = 10 // digests that callers supply
	PurposeEncryption Purpose = 11 // inputs from which the keys of messages are derived
	PurposeDecrypt    Purpose = 12 // nothing; it decrypts RSA ciphertexts
	PurposeEnvelope   Purpose = 13 // signed attributes of SCEP replies; it also decrypts the content keys of SCEP requests
	PurposeSSHUser    Purpose = 14 // SSH certificates of users
	PurposeSSHHost    Purpose = 15 // SSH certificates of hosts
)

var purposeNames = [...]string{
	"", "issuer", "ocsp", "checkpoint", "code", "document", "timestamp", "probe", "secret", "openpgp", "digest", "sealing", "decrypt",
	"envelope", "ssh-user", "ssh-host",
}

func (p Purpose) String() string {
	if int(p) < len(purposeNames) && p != 0 {
		return purposeNames[p]
	}
	return fmt.Sprintf("purpose(%d)", uint8(p))
}

// ParsePurpose is the inverse of [Purpose.String].
func ParsePurpose(s string) (Purpose, error) {
	for i, n := range purposeNames {
		if i > 0 && n == s {
			return Purpose(i), nil
		}
	}
	return 0, fmt.Errorf("unknown key purpose %q; allowed: %v", s, purposeNames[1:])
}

// LastPurpose is the newest purpose that this version knows.
const LastPurpose = Purpose(len(purposeNames) - 1)
