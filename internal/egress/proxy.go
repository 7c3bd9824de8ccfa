package egress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ProxyFunc returns the proxy for a URL, or nil to connect directly.
type ProxyFunc func(*url.URL) (*url.URL, error)

// ProxyError means that the proxy failed, not the host behind it. It never shows the proxy's password.
type ProxyError struct{ text string }

func (e *ProxyError) Error() string { return e.text }

// proxied is a transport that reports the failures of its proxy as [ProxyError].
type proxied struct {
	*http.Transport
	remedy string
}

func withProxy(t *http.Transport, choose ProxyFunc, remedy string) proxied {
	out := proxied{t, remedy}
	t.Proxy = func(r *http.Request) (*url.URL, error) { return choose(r.URL) }
	t.OnProxyConnectResponse = func(_ context.Context, proxy *url.URL, connect *http.Request, answer *http.Response) error {
		if answer.StatusCode == http.StatusOK {
			return nil
		}
		return out.refusedBy(proxy, connect.Host, answer.StatusCode)
	}
	return out
}

func (t proxied) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := t.Transport.RoundTrip(r)
	dial, ok := errors.AsType[*net.OpError](err)
	unreachable := ok && (dial.Op == "proxyconnect" || dial.Op == "socks connect")
	challenged := err == nil && answer.StatusCode == http.StatusProxyAuthRequired // without TLS there is no CONNECT
	if !unreachable && !challenged {
		return answer, err
	}

	proxy, _ := t.Proxy(r)
	switch {
	case proxy == nil:
		return answer, err
	case unreachable:
		return nil, &ProxyError{fmt.Sprintf("no connection through the proxy %s: %v; %s", proxy.Host, dial.Err, t.remedy)}
	}

	_ = answer.Body.Close()
	return nil, t.refusedBy(proxy, r.URL.Host, answer.StatusCode)
}

func (t proxied) refusedBy(proxy *url.URL, host string, status int) error {
	why := fmt.Sprint(status, " ", http.StatusText(status))
	if status == http.StatusProxyAuthRequired {
		why = "it needs a user name and password that it knows (407; only Basic authentication is supported)"
	}
	return &ProxyError{fmt.Sprintf("the proxy %s does not connect to %s: %s; %s", proxy.Host, host, why, t.remedy)}
}

// router sends each request of a guard directly or through its proxy. The two have their own transports, as a proxy may be
// at an address that no other host may have, such as loopback.
type router struct {
	guard           *Guard
	direct, through http.RoundTripper
}

func (t router) RoundTrip(r *http.Request) (*http.Response, error) {
	proxy, err := t.guard.Proxy(r.URL)
	if err == nil && proxy == nil {
		return t.direct.RoundTrip(r)
	}
	if err == nil {
		err = t.guard.checkBehindProxy(r.Context(), r.URL)
	}
	if err == nil {
		return t.through.RoundTrip(r)
	}

	if r.Body != nil {
		_ = r.Body.Close()
	}

	return nil, err
}

// dialProxy connects to a proxy. The operator named it, so only metadata services and our own listeners are forbidden.
func (g *Guard) dialProxy(ctx context.Context, network, address string) (net.Conn, error) {
	open := Guard{Allow: everywhere, Listen: g.policy().Listen, Lookup: g.Lookup, Dial: g.Dial}
	return open.DialContext(ctx, network, address)
}

// metadataNames lead to the metadata service of the proxy's cloud (Google's and Amazon's documents on instance metadata).
var metadataNames = []string{"metadata", "metadata.google.internal", "metadata.goog", "instance-data", "instance-data.ec2.internal"}

// numberAtEnd matches what inet_aton(3) reads as an address although it is not written as one, such as 127.1 and 0x7f000001.
var numberAtEnd = regexp.MustCompile(`(^|\.)([0-9]+|0x[0-9a-f]*)$`)

// lookupTime is one timeout of a stock resolver (resolv.conf(5)) and a little more.
const lookupTime = 6 * time.Second

// checkBehindProxy applies the policy to a host that the proxy will resolve. Where a proxy is needed, this host often cannot
// resolve outside names at all, so a name without addresses passes.
func (g *Guard) checkBehindProxy(ctx context.Context, u *url.URL) error {
	host := strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
	port := uint64(443)
	if u.Scheme == "http" {
		port = 80
	}

	if u.Port() != "" {
		var err error
		if port, err = strconv.ParseUint(u.Port(), 10, 16); err != nil {
			return fmt.Errorf("port %q is not a number from 1 to 65535", u.Port())
		}
	}

	var list []netip.Addr
	switch literal, err := netip.ParseAddr(host); {
	case err == nil:
		list = []netip.Addr{literal}
	case strings.ContainsFunc(host, func(r rune) bool { return r > '~' }): // the transport would send another name than we check
		return fmt.Errorf("%w: write %s in ASCII (xn--)", ErrForbidden, host)
	case numberAtEnd.MatchString(host):
		return fmt.Errorf("%w: %s is neither a name nor an address in the usual form", ErrForbidden, host)
	case slices.Contains(metadataNames, host):
		return fmt.Errorf("%w: %s is one of the metadata services", ErrForbidden, host)
	case strings.HasSuffix("."+host, ".localhost"): // RFC 6761 §6.3
		list = []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	default:
		ctx, cancel := context.WithTimeout(ctx, lookupTime)
		defer cancel()
		list, _ = g.lookup(ctx, host)
	}

	return g.check(host, list, uint16(port))
}
