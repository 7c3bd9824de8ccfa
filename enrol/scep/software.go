package scep

import (
	"context"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"sync"

	"golang.org/x/sync/singleflight"

	"chancery/audit"
	"chancery/enrol/devices"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyuse"
)

// HSMs in FIPS mode do not decrypt PKCS #1 v1.5, which clients choose. For them the RA's key is in the server's memory, and in the
// database under a secret that only the HSMs derive. If the database is lost, another key takes its place.

type softwareKeys struct {
	loading singleflight.Group
	keys    sync.Map // *softwareKey by the key of the cluster that protects each
}

type softwareKey struct {
	name    string
	private *rsa.PrivateKey
	spki    []byte
}

func (s *Server) softwareKey(ctx context.Context, protector *hsmstore.Key) (*softwareKey, error) {
	id := fmt.Sprintf("%x", protector.SPKIHash())
	k, err, _ := s.software.loading.Do(id, func() (any, error) {
		if known, ok := s.software.keys.Load(id); ok {
			return known, nil
		}
		k, err := s.loadSoftwareKey(ctx, protector)
		if err != nil {
			return nil, fmt.Errorf("loading the software key under key %s: %w", protector.Name(), err)
		}
		s.software.keys.Store(id, k)
		return k, nil
	})

	key, _ := k.(*softwareKey) // nil after an error
	return key, err
}

// existingSoftwareKey is softwareKey, but returns audit.ErrNotFound if no request has made the key yet.
func (s *Server) existingSoftwareKey(ctx context.Context, protector *hsmstore.Key) (*softwareKey, error) {
	createNone := func() ([]byte, error) { return nil, audit.ErrNotFound }
	if _, err := s.Setting(ctx, settingOf(protector), createNone); err != nil {
		return nil, err
	}

	return s.softwareKey(ctx, protector)
}

// settingOf names the setting that holds the key under a protector.
func settingOf(protector *hsmstore.Key) string {
	return fmt.Sprintf("scep-key/%x", protector.SPKIHash())
}

func (s *Server) loadSoftwareKey(ctx context.Context, protector *hsmstore.Key) (*softwareKey, error) {
	secret, err := protector.Secret(ctx, "scep/ra-key", "node:"+s.Node)
	if err != nil {
		return nil, err
	}

	block, err := aes.NewCipher(secret[:])
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}

	stored, err := s.Setting(ctx, settingOf(protector), func() ([]byte, error) {
		private, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			return nil, err
		}
		return gcm.Seal(nil, nil, x509.MarshalPKCS1PrivateKey(private), nil), nil
	})
	if err != nil {
		return nil, err
	}

	der, err := gcm.Open(nil, nil, stored, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: it does not decrypt", audit.ErrTampered)
	}
	defer clear(der)

	k := &softwareKey{name: protector.Name() + " (software)"}
	if k.private, err = x509.ParsePKCS1PrivateKey(der); err != nil {
		return nil, err
	}

	k.spki, err = x509.MarshalPKIXPublicKey(k.Public())
	return k, err
}

func (k *softwareKey) Name() string             { return k.name }
func (k *softwareKey) Purpose() audit.Purpose   { return audit.PurposeEnvelope }
func (k *softwareKey) Algorithm() string        { return "RSA-2048" }
func (k *softwareKey) Public() crypto.PublicKey { return &k.private.PublicKey }
func (k *softwareKey) SPKI() []byte             { return k.spki }
func (k *softwareKey) SPKIHash() [32]byte       { return sha256.Sum256(k.spki) }

func (k *softwareKey) open(_ context.Context, _ *devices.Provisioner, e keyuse.Envelope) ([]byte, error) {
	key := make([]byte, e.KeySize)
	rand.Read(key)
	if e.OAEP == 0 {
		return key, rsa.DecryptPKCS1v15SessionKey(nil, k.private, e.Ciphertext, key) //nolint:staticcheck // clients choose the padding
	}
	if opened, err := rsa.DecryptOAEP(e.OAEP.New(), nil, k.private, e.Ciphertext, nil); err == nil && len(opened) == len(key) {
		return opened, nil
	}
	return key, nil
}

func (k *softwareKey) sign(_ context.Context, _ *devices.Provisioner, attributes []byte) ([]byte, error) {
	digest := sha256.Sum256(attributes)
	return rsa.SignPKCS1v15(nil, k.private, crypto.SHA256, digest[:])
}
