package service

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"chancery/hsmstore/protocol"
	"chancery/internal/safefile"
)

// Identity returns the key with which a signer endorses keys for users (protocol.Endorsement), in PKCS #8. It generates the key at the
// first call. The key is in no backup, because backups pass through the server, so a signer on a new machine has a new fingerprint.
func Identity(folder protocol.SignerFolder) ([]byte, error) {
	path := filepath.Join(folder.Private(), "identity.key")
	der, err := os.ReadFile(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return der, err
	}

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generating the signer's identity key: %w", err)
	}
	if der, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
		return nil, fmt.Errorf("encoding the signer's identity key: %w", err)
	}

	// If another process was faster, its key is used.
	if err := safefile.WriteNew(path, der, 0o600); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("storing the signer's identity key: %w", err)
	}
	return os.ReadFile(path)
}
