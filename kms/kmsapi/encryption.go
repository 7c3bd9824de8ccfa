package kmsapi

import "chancery/kms"

// Request is the body of the routes that encrypt, decrypt and re-encrypt, and of the route for data keys.
type Request struct {
	Key        string            `json:"key,omitempty"`
	Plaintext  []byte            `json:"plaintext,omitzero"`
	Ciphertext []byte            `json:"ciphertext,omitempty"`
	Bytes      int               `json:"bytes,omitzero"` // of a data key; 0: 32
	Context    map[string]string `json:"context,omitempty"`
	AAD        []byte            `json:"associated_data,omitempty"`
}

// KeyName returns the key that the request names, or "".
func (q Request) KeyName() string { return q.Key }

// DecryptRequest asks for an RSA decryption.
type DecryptRequest struct {
	Key        string `json:"key"`
	Ciphertext []byte `json:"ciphertext"`
	Padding    string `json:"padding"`            // oaep or pkcs1
	Hash       string `json:"hash,omitempty"`     // of OAEP, as SHA-256
	MGFHash    string `json:"mgf_hash,omitempty"` // "": the same
	Label      []byte `json:"label,omitempty"`
}

// KeyName returns the key that the request names, or "".
func (q DecryptRequest) KeyName() string { return q.Key }

// Result is a recorded use of a key that encrypts.
type Result struct {
	Plaintext    []byte `json:"plaintext,omitzero"`
	Ciphertext   []byte `json:"ciphertext,omitzero"`
	Key          string `json:"key"`
	Version      int    `json:"version"`
	VersionEntry uint64 `json:"version_entry"` // of the version's generation
	Entry        uint64 `json:"entry"`
	Use          int    `json:"use"`
}

// EncryptionKeys lists keys that encrypt.
type EncryptionKeys struct {
	Keys []kms.Description `json:"keys"`
}

// TenantKeys is a page of tenant keys.
type TenantKeys struct {
	Keys []kms.TenantDescription `json:"keys"`
	Next string                  `json:"next,omitempty"`
}
