package validation

import (
	"context"
	"net"
	"net/netip"
	"time"
)

const (
	maxTargets = 8
	// tryTime bounds the attempt to connect to one of several addresses.
	tryTime = 3 * time.Second
)

// checkedAddresses resolves a host, and checks every address that it has. One forbidden address refuses the whole host, since
// there is no good reason to mix them with others.
func (a *attempt) checkedAddresses(ctx context.Context, host string, port uint16) ([]netip.AddrPort, *Failure) {
	list, f := a.addresses(ctx, host)
	if f != nil {
		return nil, f
	}

	var out []netip.AddrPort
	for _, addr := range list {
		// An AAAA record can hold an IPv4-mapped address, which must be evaluated as the IPv4 address that it reaches.
		ap := netip.AddrPortFrom(addr.Unmap(), port)
		if why := a.Forbidden(ap); why != "" {
			a.addStep("connect", ap.String(), "not allowed: "+why)
			return nil, failure(Connection, "%s resolves to an address that this server does not connect to (%s); nothing was sent",
				host, why)
		}
		if a.outsideZone(ap.Addr()) {
			a.addStep("connect", ap.String(), "not in the networks of the provisioner")
			return nil, failure(Connection, "%s is outside the networks that this provisioner serves; nothing was sent", host)
		}
		out = append(out, ap)
	}

	return out[:min(len(out), maxTargets)], nil
}

// connect dials the checked addresses of a host in turn. It dials addresses and never the name, so DNS rebinding cannot put
// another address between the check and the connection.
func (a *attempt) connect(ctx context.Context, host string, port uint16) (net.Conn, *Failure) {
	targets, f := a.checkedAddresses(ctx, host, port)
	if f != nil {
		return nil, f
	}

	for i, ap := range targets {
		// An address that does not answer must leave time for the next. The last address gets all that remains.
		try := ctx
		cancel := context.CancelFunc(func() {})
		if i < len(targets)-1 {
			try, cancel = context.WithTimeout(ctx, tryTime)
		}

		conn, err := a.Dial(try, "tcp", ap.String())
		cancel()
		a.addStep("connect", ap.String(), outcome(err))
		if err == nil {
			return conn, nil
		}
	}

	return nil, transientFailure(Connection,
		"no connection to %s on port %d: nothing is listening there, or a firewall is between this CA and the host",
		host, port)
}
