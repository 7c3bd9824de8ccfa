package egress

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"sync"
)

// Network is what all outgoing connections of a server have in common. It is safe for concurrent use, and its guards follow its
// changes, so they can be made before the CA is open.
type Network struct {
	Proxy    ProxyFunc // nil: none
	Loopback bool      // every guard allows loopback addresses

	mu        sync.Mutex
	ownRoots  [][]byte
	pool      *x509.CertPool // the system's roots and ownRoots; nil: only the system's
	listeners []netip.AddrPort
}

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}

// Guard returns the guard of one feature, which may also reach the special networks that a setting allows.
func (n *Network) Guard(setting string, allow []netip.Prefix) *Guard {
	if n.Loopback {
		allow = slices.Concat(allow, loopback)
	}

	return &Guard{
		Allow:   allow,
		Remedy:  "; if that is intended, list its network in " + setting,
		Proxy:   n.Proxy,
		network: n,
	}
}

// Trust replaces the roots, in DER, that are trusted besides the system's. They are the CA's own: a company's bucket, mail server
// or OpenID provider is likely to have its certificate from there.
func (n *Network) Trust(roots [][]byte) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	if slices.EqualFunc(roots, n.ownRoots, bytes.Equal) {
		return nil
	}

	pool, err := x509.SystemCertPool()
	if err != nil { // a minimal system may have none
		pool = x509.NewCertPool()
	}
	for _, der := range roots {
		root, err := x509.ParseCertificate(der)
		if err != nil {
			return fmt.Errorf("reading a root: %w", err)
		}
		pool.AddCert(root)
	}

	n.ownRoots = roots
	n.pool = pool
	return nil
}

// SetListeners names the server's own listeners, which must not be reached through it. See [ParseListener] for their form.
func (n *Network) SetListeners(addresses []string) error {
	var listeners []netip.AddrPort
	for _, address := range addresses {
		listener, err := ParseListener(address)
		if err != nil {
			return err
		}
		listeners = append(listeners, listener)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners = listeners
	return nil
}

// roots returns the roots that the guard trusts now. The pool is a new pool whenever they have changed.
func (g *Guard) roots() *x509.CertPool {
	if g.Roots != nil || g.network == nil {
		return g.Roots
	}

	g.network.mu.Lock()
	defer g.network.mu.Unlock()
	return g.network.pool
}

// policy returns the guard's policy with the listeners that the server has now.
func (g *Guard) policy() Policy {
	policy := g.Policy
	if g.network == nil {
		return policy
	}

	g.network.mu.Lock()
	defer g.network.mu.Unlock()
	policy.Listen = slices.Concat(policy.Listen, g.network.listeners)
	return policy
}
