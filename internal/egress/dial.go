package egress

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"syscall"
)

// Dial connects to any address but the address of a metadata service, without a proxy. It is for a host that the operator has named as part
// of the installation, such as a log system, and for addresses that the caller has checked.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: refuseMetadata}
	return dialer.DialContext(ctx, network, address)
}

// refuseMetadata is called with each resolved address, before anything is sent to it.
func refuseMetadata(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil // the address is the path of a Unix socket
	}

	open := Policy{Allow: everywhere}
	if why := open.Forbidden(netip.AddrPortFrom(to.Addr().WithZone(""), to.Port())); why != "" {
		return fmt.Errorf("%w: %s is one of the %s", ErrForbidden, to.Addr(), why)
	}
	return nil
}
