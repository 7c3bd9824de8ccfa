package egress_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"chancery/internal/egress"
	"chancery/test/kit/expect"
)

// watched is a guard that opens connections to one test server alone, whatever it is
// asked for, and says which addresses it was about to open.
func watched(t *testing.T, p egress.Policy, server net.Addr) (*egress.Guard, *[]string) {
	t.Helper()
	var dialled []string
	return &egress.Guard{Policy: p, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		dialled = append(dialled, address)
		return new(net.Dialer).DialContext(ctx, network, server.String())
	}}, &dialled
}

// Loopback is reached only if the operator names it, the server's own listeners never, and
// redirects are not followed.
func TestGuard(t *testing.T) {
	s := httptest.NewServer(http.RedirectHandler("http://169.254.169.254/latest/meta-data", http.StatusFound))
	defer s.Close()

	loopback := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}
	own, err := egress.ParseListener(s.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}

	byName := strings.Replace(s.URL, "127.0.0.1", "localhost", 1)
	for name, c := range map[string]struct {
		policy egress.Policy
		url    string
		want   error
	}{
		"allowed":      {egress.Policy{Allow: loopback}, s.URL, nil},
		"not allowed":  {egress.Policy{}, s.URL, egress.ErrForbidden},
		"by its name":  {egress.Policy{}, byName, egress.ErrForbidden},
		"own listener": {egress.Policy{Allow: loopback, Listen: []netip.AddrPort{own}}, s.URL, egress.ErrForbidden},
		"metadata": {egress.Policy{Allow: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}}, "http://169.254.169.254/",
			egress.ErrForbidden},
	} {
		g, dialled := watched(t, c.policy, s.Listener.Addr())
		resp, err := g.Client(10 * time.Second).Get(c.url)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
		if err == nil {
			resp.Body.Close()
			if resp.StatusCode != http.StatusFound {
				t.Errorf("%s: status %d, want 302", name, resp.StatusCode)
			}
		}

		if want := map[bool]int{true: 1}[c.want == nil]; len(*dialled) != want {
			t.Errorf("%s: connections to %v, want %d", name, *dialled, want)
		}
	}

	_, err = new(egress.Guard).DialContext(t.Context(), "tcp", net.JoinHostPort("127.0.0.1", "http"))
	expect.Error(t, "dialling a port by its name", err, `port "http" is not a number`)
}

// One forbidden address refuses the whole host.
func TestGuardMixedAddresses(t *testing.T) {
	g := egress.Guard{
		Lookup: func(context.Context, string, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("10.1.2.3"), netip.MustParseAddr("127.0.0.1")}, nil
		},
		Dial: func(_ context.Context, _, address string) (net.Conn, error) {
			t.Errorf("a connection to %s", address)
			return nil, errors.New("not opened")
		},
	}

	_, err := g.DialContext(t.Context(), "tcp", "mixed.lab:80")
	expect.ErrorIs(t, "dialling a name of which one address is forbidden", err, egress.ErrForbidden)
}

// WEB-20: whatever way someone writes it, an address of this host, of its network's own services or of the metadata of a
// cloud is not reached: not by webhooks, OpenID providers, hosts for CRLs or time-stamping authorities, which all go through
// the guard.
func TestAttack_WEB_20_RequestsToInternalAddresses(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()

	g, dialled := watched(t, egress.Policy{}, s.Listener.Addr())
	client := g.Client(5 * time.Second)
	for _, host := range []string{
		"127.0.0.1", "127.1.2.3", "localhost", "[::1]", "[::ffff:127.0.0.1]", "[::ffff:7f00:1]", "0.0.0.0", "[::]", "169.254.169.254",
		"[fe80::1]", "[fd00:ec2::254]", "100.100.100.200",
	} {
		resp, err := client.Get("http://" + host + ":8080/latest/meta-data")
		if err == nil {
			resp.Body.Close()
		}
		if !errors.Is(err, egress.ErrForbidden) {
			t.Errorf("ATTACK WORKED: %s: %v", host, err)
		}
	}

	if len(*dialled) > 0 {
		t.Errorf("ATTACK WORKED: connections to %v", *dialled)
	}
}

// Metadata services are forbidden whatever the operator allows, even where their addresses look private.
func TestMetadataServices(t *testing.T) {
	p := egress.Policy{Allow: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}}
	for _, a := range []string{
		"169.254.169.254", "169.254.170.2", "169.254.170.23", "fd00:ec2::254", "fd00:ec2::23", "fd20:ce::254", "fd00:c1::a9fe:a9fe",
		"fd00:42::42", "fd00:a9fe:a9fe::1",
		"100.100.100.200", "168.63.129.16", "192.0.0.192",
	} {
		if got := p.Forbidden(netip.AddrPortFrom(netip.MustParseAddr(a), 80)); got != "metadata services" {
			t.Errorf("Forbidden(%s) = %q, want metadata services", a, got)
		}
	}

	if got := p.Forbidden(netip.MustParseAddrPort("[fd00:ec2::1]:80")); got != "" {
		t.Errorf("Forbidden of a private network = %q, want it allowed", got)
	}
}
