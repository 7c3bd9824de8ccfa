package signing

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"slices"
	"sync"

	"chancery/ca"
	"chancery/internal/certfile"
)

// chains keeps the parsed chain of each key's current certificate.
type chains struct{ byKey sync.Map }

// parse returns a key's certificate and those above it. Callers must not change them.
func (cs *chains) parse(key string, c *ca.Certificate) ([]*x509.Certificate, error) {
	ders := slices.Concat([][]byte{c.DER}, c.Chain)
	kept, _ := cs.byKey.Load(key)
	chain, _ := kept.([]*x509.Certificate)
	if slices.EqualFunc(chain, ders, func(c *x509.Certificate, der []byte) bool { return bytes.Equal(c.Raw, der) }) {
		return chain, nil
	}

	chain, err := certfile.ParseAll(slices.Concat(ders...))
	if err != nil {
		return nil, fmt.Errorf("reading the chain: %w", err)
	}
	chain = slices.Clip(chain)
	cs.byKey.Store(key, chain)
	return chain, nil
}
