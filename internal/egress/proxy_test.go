package egress_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"chancery/internal/egress"
	"chancery/test/kit/expect"
)

// The address rules hold behind a proxy, and the proxy's own address is open to nothing else.
//
// Threat WEB-20 (API and console): Configured URL reaches internal services. Defence: the address guard of ACME-17; behind a proxy, for
// the names that the server can resolve. A role's credentials are fetched by a separate client, which gets no such URL. See also
// TestAttack_WEB_20*.
func TestAttack_WEB_20_BehindProxy(t *testing.T) {
	asked := make(chan string, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.Host
		switch {
		case r.Host == "guarded.example":
			w.WriteHeader(http.StatusProxyAuthRequired)
		case r.Method == http.MethodConnect:
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = io.WriteString(w, "from the proxy")
	}))
	defer proxy.Close()

	at := proxy.Listener.Addr().String()
	g, dialled := watched(t, egress.Policy{Listen: []netip.AddrPort{netip.MustParseAddrPort("10.0.0.1:443")}}, proxy.Listener.Addr())
	g.Lookup = func(_ context.Context, _, host string) ([]netip.Addr, error) {
		known := map[string]string{
			"127.0.0.1": host, "inside.example": "10.0.0.2", "trick.example": "169.254.169.254", "ca.example": "10.0.0.1",
		}
		if a, ok := known[host]; ok {
			return []netip.Addr{netip.MustParseAddr(a)}, nil
		}
		return nil, &net.DNSError{Name: host, IsNotFound: true}
	}

	g.Proxy = func(u *url.URL) (*url.URL, error) {
		if u.Host == at {
			return nil, nil
		}
		return url.Parse("http://ca:secret@" + at)
	}

	get := func(address string) error {
		resp, err := g.Client(time.Minute).Get(address)
		if err == nil {
			resp.Body.Close()
		}
		return err
	}

	for _, host := range []string{
		"trick.example", "ca.example", "169.254.169.254", "[fd00:ec2::254]", "[::ffff:127.0.0.1]", "2852039166", "0xA9FEA9FE", "127.1",
		"0177.0.0.1", "127.0.0.1.", "LocalHost.", "a.localhost", "Metadata.Google.Internal.", "ｌｏｃａｌｈｏｓｔ", at,
	} {
		if err := get("https://" + host); !errors.Is(err, egress.ErrForbidden) || len(*dialled) > 0 {
			t.Fatalf("ATTACK WORKED: %s: %v, connections to %v", host, err, *dialled)
		}
	}

	for address, want := range map[string]string{
		"http://outside.example":  "",
		"http://inside.example":   "",
		"https://outside.example": "does not connect to outside.example:443: 403 Forbidden; check the settings under proxy",
		"http://guarded.example":  "it needs a user name and password",
	} {
		err := get(address)
		expect.Outcome(t, "GET "+address, err, want)
		expect.Lacks(t, "the error of GET "+address, fmt.Sprint(err), "secret")
		if host := <-asked; !strings.Contains(address+":443", host) {
			t.Errorf("%s: the proxy was asked for %s", address, host)
		}
	}

	proxy.Close()
	if err := get("https://outside.example"); err == nil || !strings.Contains(err.Error(), "no connection through the proxy "+at) {
		t.Errorf("without the proxy: %v", err)
	}
}

func TestEnvironment(t *testing.T) {
	t.Setenv("NO_PROXY", "inside.example")
	t.Setenv("https_proxy", "")
	t.Setenv("no_proxy", "")

	for value, want := range map[string]string{
		"proxy:3128\r": "proxy:3128", "http://ca:a%40b@proxy:3128/": "proxy:3128",
		"http://ca:50%x@proxy": "", "http://ca:p@ss/w#rd@proxy": "",
	} {
		t.Setenv("HTTPS_PROXY", value)
		proxy, err := egress.Environment()(&url.URL{Scheme: "https", Host: "outside.example"})
		if (err != nil) != (want == "") || err == nil && proxy.Host != want {
			t.Errorf("with HTTPS_PROXY=%q the proxy is %v, %v; want the host %q, or an error if that is empty",
				value, proxy, err, want)
		}

		if want == "" { // refused before anything is resolved
			resp, err := egress.PublicClient().Get("https://ci.localhost")
			if err == nil {
				resp.Body.Close()
			}
			if _, ok := errors.AsType[*egress.ProxyError](err); !ok {
				t.Errorf("a request with HTTPS_PROXY=%q = %v, want a ProxyError", value, err)
			}
		}

		if proxy, err := egress.Environment()(&url.URL{Scheme: "https", Host: "inside.example"}); proxy != nil || err != nil {
			t.Errorf("%q, for a host in NO_PROXY: %v, %v", value, proxy, err)
		}
	}
}
