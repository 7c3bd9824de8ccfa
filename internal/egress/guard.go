package egress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"
)

// ErrForbidden means that the host has an address that the server does not connect to. Nothing was sent.
var ErrForbidden = errors.New("address not allowed")

// Guard connects to hosts that the configuration names. They are resolved by the system resolver, its hosts file included.
type Guard struct {
	Policy
	Remedy string         // human-readable advice for a forbidden address
	Roots  *x509.CertPool // trusted TLS roots; nil: the roots of its [Network], or without a Network the system's roots
	Proxy  ProxyFunc      // for [Guard.Client]; nil: none

	// Lookup and Dial resolve and connect; nil means the system's. A test replaces them, so that no bug in the guard reaches
	// an address.
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)

	network *Network // the Network that made the guard, or nil
}

const (
	maxTargets = 8
	// tryTime bounds the attempt to connect to one of several addresses.
	tryTime = 3 * time.Second
)

// DialContext connects to a host if all its addresses are allowed. One forbidden address rejects the whole host: there is no
// good reason to mix them.
func (g *Guard) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, portText, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("port %q is not a number from 1 to 65535", portText)
	}

	dial := g.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}

	list, err := g.lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	if err := g.check(host, list, uint16(port)); err != nil {
		return nil, err
	}

	list = list[:min(len(list), maxTargets)]
	var conn net.Conn
	for i, a := range list {
		try, cancel := ctx, context.CancelFunc(func() {})
		if i < len(list)-1 {
			try, cancel = context.WithTimeout(ctx, tryTime)
		}
		conn, err = dial(try, network, netip.AddrPortFrom(a.Unmap(), uint16(port)).String())
		cancel()
		if err == nil {
			return conn, nil
		}
	}

	return nil, err
}

func (g *Guard) lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if g.Lookup != nil {
		return g.Lookup(ctx, "ip", host)
	}
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

func (g *Guard) check(host string, list []netip.Addr, port uint16) error {
	policy := g.policy()
	for _, a := range list {
		if why := policy.Forbidden(netip.AddrPortFrom(a.Unmap(), port)); why != "" {
			return fmt.Errorf("%w: %s is %s, one of the %s%s", ErrForbidden, host, a.Unmap(), why, g.Remedy)
		}
	}
	return nil
}

// TLS returns the configuration for verifying the peer.
func (g *Guard) TLS(host string) *tls.Config {
	return &tls.Config{ServerName: host, RootCAs: g.roots(), MinVersion: tls.VersionTLS12}
}
