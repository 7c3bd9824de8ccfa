package server

import (
	"fmt"
	"net"
	"os"

	"chancery/feature"
	"chancery/internal/exit"
)

// listeners are opened before anything is signed, so that a port in use is reported at once.
type listeners struct{ https, http, metrics, admin, programs, est net.Listener } // all but the first two may be nil

func (l listeners) close() {
	for _, one := range []net.Listener{l.https, l.http, l.metrics, l.admin, l.programs, l.est} {
		if one != nil {
			one.Close()
		}
	}
}

// listen opens the configured addresses. The sockets already listen on listen.https and listen.http, or nil.
func (n *node) listen(httpsSocket, httpSocket *os.File) (l listeners, err error) {
	cfg := n.cfg
	if l.https, err = listenOn("listen.https", cfg.Listen.HTTPS, httpsSocket); err != nil {
		return l, err
	}
	if l.http, err = listenOn("listen.http", cfg.Listen.HTTP, httpSocket); err != nil {
		l.https.Close()
		return l, err
	}

	for _, more := range []struct {
		key, addr string
		of        feature.Name
		into      *net.Listener
	}{
		{"listen.metrics", cfg.Listen.Metrics, "", &l.metrics},
		{"listen.admin", cfg.Listen.Admin, "", &l.admin},
		{"listen.programs", cfg.Listen.Programs, feature.Vault, &l.programs},
		{"listen.est", cfg.Listen.EST, feature.Devices, &l.est},
	} {
		if more.addr == "" {
			continue
		}
		if !n.on.Has(more.of) {
			n.log.Warn("an address is not opened, because the setting features leaves its feature out", "key", more.key, "feature", more.of)
			continue
		}

		if *more.into, err = listenOn(more.key, more.addr, nil); err != nil {
			l.close()
			return l, err
		}
	}

	return l, nil
}

func listenOn(key, addr string, socket *os.File) (net.Listener, error) {
	if socket != nil {
		defer socket.Close() // unlike the listener's copy, it would pass to the workers
		l, err := net.FileListener(socket)
		if err != nil {
			return nil, fmt.Errorf("%s: taking over the socket for %s: %w", key, addr, err)
		}
		return l, nil
	}

	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("%s: cannot listen on %s: %w; stop the program that uses the port or name another address",
			key, addr, exit.RootCause(err))
	}

	return l, nil
}

// ownAddresses returns the addresses that an ACME validation must never reach.
func ownAddresses(l listeners) (out []string) {
	for _, x := range []net.Listener{l.https, l.http, l.metrics, l.programs, l.est} {
		if x != nil {
			out = append(out, x.Addr().String())
		}
	}
	return out
}
