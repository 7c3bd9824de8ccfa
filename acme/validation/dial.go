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

// targets resolves a host and checks every address it has. One forbidden address refuses the whole host: there is no good
// reason to mix them.
func (a *attempt) targets(ctx context.Context, host string, port uint16) ([]netip.AddrPort, *Failure) {
	list, f := a.addresses(ctx, host)
	if f != nil {
		return nil, f
	}

	var out []netip.AddrPort
	for _, addr := range list {
		ap := netip.AddrPortFrom(addr.Unmap(), port)
		if why := a.Forbidden(ap); why != "" {
			a.addStep("connect", ap.String(), "not allowed: "+why)
			return nil, failure(Connection, "%s resolves to an address that this server does not connect to (%s); nothing was sent",
				host, why)
		}
		if a.outside(ap.Addr()) {
			a.addStep("connect", ap.String(), "not in the networks of the provisioner")
			return nil, failure(Connection, "%s is outside the networks that this provisioner serves; nothing was sent", host)
		}
		out = append(out, ap)
	}

	return out[:min(len(out), maxTargets)], nil
}

// connect dials the checked addresses in turn: only those, without resolving the name again.
func (a *attempt) connect(ctx context.Context, host string, port uint16) (net.Conn, *Failure) {
	targets, f := a.targets(ctx, host, port)
	if f != nil {
		return nil, f
	}

	for i, ap := range targets {
		try, cancel := ctx, context.CancelFunc(func() {})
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
