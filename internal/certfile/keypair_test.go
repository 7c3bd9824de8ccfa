package certfile_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"chancery/internal/certfile"
)

func TestLoadKeyPair(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}

	text := string(certfile.PEM(der, made(t, "issuer"))) + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8}))
	path := filepath.Join(t.TempDir(), "client.pem")
	for what, saved := range map[string]string{"plain": text, "byte order mark": "\ufeff" + text, "UTF-16": wide(text)} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if pair, err := certfile.LoadKeyPair(path, path); err != nil || len(pair.Certificate) != 2 ||
			!bytes.Equal(pair.Certificate[0], der) {
			t.Errorf("%s: got %d certificates, %v; want two, the key's own first", what, len(pair.Certificate), err)
		}
	}
}
