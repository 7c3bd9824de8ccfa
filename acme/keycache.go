package acme

import lru "github.com/hashicorp/golang-lru/v2"

// newLRU makes a cache that keeps its most recently used values.
func newLRU[V any](most int) *lru.Cache[string, V] {
	c, _ := lru.New[string, V](max(most, 1)) // lru.New refuses only sizes below 1
	return c
}

// keyCache keeps parsed keys by thumbprint, because decoding a JWK and checking its point costs as much as a verification. It
// does not cache which key an account has. That is read from the storage each time, so that a change on another node is seen at
// once.
type keyCache struct {
	keys *lru.Cache[string, *accountKey]
}

func newKeyCache(limit int) *keyCache { return &keyCache{newLRU[*accountKey](limit)} }

func (c *keyCache) get(a Account) (*accountKey, error) {
	if k, ok := c.keys.Get(a.Thumbprint); ok {
		return k, nil
	}
	k, err := parseKey(a.JWK)
	if err == nil {
		c.keys.Add(k.thumbprint, k)
	}
	return k, err
}
