package protocol

// Mechanisms of an import: how the caller has wrapped a PKCS #8 PrivateKeyInfo (RFC 5958, DER), or the 32 bytes of an AES-256
// key, to the wrapping key of the session.
const (
	// ImportRSAAES is RSA_AES_KEY_WRAP (PKCS#11 v2.40 §2.1.21): an AES-256 key under
	// RSA-OAEP, followed by the private key under that AES key by RFC 5649.
	ImportRSAAES = "RSA-AES"
	// ImportRSAOAEP is the key under RSA-OAEP alone; only EC keys are that short.
	ImportRSAOAEP = "RSA-OAEP"
)

// ImportBits is the modulus length of the wrapping key.
const ImportBits = 3072

// ImportPair is the public half of an import's one-time wrapping key, with the hash and the mechanisms that the token accepts.
type ImportPair struct {
	SPKI       []byte   `json:"spki"`
	Hash       string   `json:"hash"` // of OAEP and MGF1
	Mechanisms []string `json:"mechanisms"`

	Endorsement *Endorsement `json:"endorsement,omitempty"` // of SPKI; nil in an operator's command
}

// HashSize returns the size of the OAEP hash in bytes.
func (p ImportPair) HashSize() int {
	if p.Hash == "SHA-1" {
		return 20
	}
	return 32
}

// ImportTrial asks whether the device could import a key. It has only what is public about the blob.
type ImportTrial struct {
	Algorithm  string `json:"algorithm"`
	Mechanism  string `json:"mechanism"`
	BlobLength int    `json:"blob_length"`
	Replicable bool   `json:"replicable"`
}

// ImportKey is the blob and the key to create from it.
type ImportKey struct {
	Approval  Approval  `json:"mandate"` // the process was opened before the officers voted, without one
	Act       string    `json:"act"`
	Key       KeyObject `json:"key"`
	Mechanism string    `json:"mechanism"`
	Blob      []byte    `json:"blob"`
}

// Imported is the result of an import. Failed is all that is revealed about a bad blob, so that an import is not an unwrapping
// oracle.
type Imported struct {
	Failed  bool       `json:"failed"`
	How     string     `json:"how"` // "natively", "in two steps", "at once"
	Created CreatedKey `json:"born"`
}
