package admin

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/certfile"
	"chancery/internal/phrase"
	"chancery/internal/safefile"
	"chancery/internal/safefile/userfile"
)

// OfficerKey is the private half of an officer's CLI key: a software key in a
// file of mode 0600 on the officer's own machine. It signs votes, and requests to the API (admin.RequestText), whose
// texts begin differently.
type OfficerKey struct {
	Name string
	key  *ecdsa.PrivateKey
}

// NewOfficerKey generates a fresh P-256 key.
func NewOfficerKey(name string) (*OfficerKey, error) {
	if name == "" || audit.Text(name, 64) != name {
		return nil, phrase.Errorf("officer name %q: must be 1 to 64 bytes of plain text", name)
	}
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generating an officer key: %w", err)
	}
	return &OfficerKey{Name: name, key: k}, nil
}

// Officer returns the public half.
func (k *OfficerKey) Officer() (quorum.Officer, error) {
	spki, err := x509.MarshalPKIXPublicKey(k.key.Public())
	if err != nil {
		return quorum.Officer{}, fmt.Errorf("encoding the key of officer %s: %w", k.Name, err)
	}
	return quorum.Officer{Name: k.Name, SPKI: spki}, nil
}

// Save writes the key as PKCS#8 PEM (RFC 5958) with mode 0600. An existing file
// is never overwritten: the error then wraps fs.ErrExist.
func (k *OfficerKey) Save(path string) error {
	der, err := x509.MarshalPKCS8PrivateKey(k.key)
	if err != nil {
		return fmt.Errorf("encoding the key of officer %s: %w", k.Name, err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("creating the officers' folder: %w", err)
	}

	file := userfile.Output{Path: path, Mode: userfile.Private}
	if err := file.Write(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})); err != nil {
		return fmt.Errorf("saving the key of officer %s: %w", k.Name, err)
	}

	return nil
}

// LoadOfficerKey reads what [OfficerKey.Save] wrote. A file that others may read
// is refused.
func LoadOfficerKey(name, path string) (*OfficerKey, error) {
	if err := safefile.CheckPrivate(path); err != nil {
		return nil, fmt.Errorf("reading the key of officer %s: %w", name, err)
	}

	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("reading the key of officer %s: %w", name, err)
	}

	der, err := certfile.OnlyBlock(b, "PRIVATE KEY")
	if err != nil {
		return nil, fmt.Errorf("%s is not an officer's key: %w", path, err)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	k, ok := parsed.(*ecdsa.PrivateKey)
	if !ok || k.Curve != elliptic.P256() {
		return nil, fmt.Errorf("%s: an officer's key must be P-256", path)
	}

	return &OfficerKey{Name: name, key: k}, nil
}

// SignVote signs a decision about a proposal: ECDSA P-256 with SHA-256, DER.
func (k *OfficerKey) SignVote(d quorum.Decision, proposal []byte) ([]byte, error) {
	sum := sha256.Sum256(quorum.VoteText(d, proposal))
	sig, err := ecdsa.SignASN1(rand.Reader, k.key, sum[:])
	if err != nil {
		return nil, fmt.Errorf("signing with the key of officer %s: %w", k.Name, err)
	}
	return sig, nil
}

// Unseal decrypts what was encrypted to the officer.
func (k *OfficerKey) Unseal(info string, box []byte) ([]byte, error) {
	dh, err := k.key.ECDH()
	if err != nil {
		return nil, fmt.Errorf("officer %s: %w", k.Name, err)
	}
	return quorum.Unseal(dh, info, box)
}
