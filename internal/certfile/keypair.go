package certfile

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"os"
)

// LoadKeyPair is [tls.LoadX509KeyPair] for a chain in any form that [Certificates] reads and a key in any that [Blocks] reads.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	b, err := os.ReadFile(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}

	chain, err := Certificates(b)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", certFile, err)
	}
	if b, err = os.ReadFile(keyFile); err != nil {
		return tls.Certificate{}, err
	}

	blocks, err := Blocks(b)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", keyFile, err)
	}

	var key []byte
	for _, block := range blocks {
		block.Bytes = SeedOnly(block.Bytes)
		key = append(key, pem.EncodeToMemory(&block.Block)...)
	}

	return tls.X509KeyPair(PEM(chain...), key)
}
