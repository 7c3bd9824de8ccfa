package web_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
	"chancery/web"
)

func run(t *testing.T, edit ...func(*Parts)) *Running {
	t.Helper()
	return RunWith(t, nil, edit...)
}

func TestRunServesBothListeners(t *testing.T) {
	r := run(t)
	for _, url := range []string{"https://" + r.HTTPSAddr + "/healthz", "http://" + r.HTTPAddr + "/healthz"} {
		res, err := r.Client().Get(url)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if string(body) != "ok\n" || strings.HasPrefix(url, "https") && (res.ProtoMajor != 2 || res.TLS.Version != tls.VersionTLS13) {
			t.Errorf("GET %s = %s %q; want ok, and over HTTPS with HTTP/2 and TLS 1.3", url, res.Proto, body)
		}
	}

	if err := r.Stop(); err != nil {
		t.Error(err)
	}
	if _, err := net.Dial("tcp", r.HTTPSAddr); err == nil {
		t.Error("still listening after Run")
	}
}

// No client gets an old version of TLS, or a cipher suite without AEAD.
//
// Threat CFG-04 (audit log and deployment): Weak TLS. Defence: TLS 1.2 or later, AEAD only.
//
// Requirement (RFC 8555 §6.1, SHOULD): TLS as RFC 7525 recommends: 1.2 or newer, AEAD suites.
func TestAttack_CFG_04_WeakTLS(t *testing.T) {
	r := run(t)
	for name, edit := range map[string]func(*tls.Config){
		"TLS 1.1": func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS10, tls.VersionTLS11 },
		"CBC": func(c *tls.Config) {
			c.MaxVersion, c.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
		},
	} {
		if res, err := r.Client(edit).Get("https://" + r.HTTPSAddr + "/healthz"); err == nil {
			res.Body.Close()
			t.Errorf("a client with %s is accepted, want the handshake refused", name)
		}
	}

	res, err := r.Client(func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 }).Get("https://" + r.HTTPSAddr + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
}

// A request that was accepted is answered, though the server is told to stop meanwhile.
func TestRunDrains(t *testing.T) {
	began, finish := make(chan struct{}), make(chan struct{})
	r := run(t, func(c *Parts) {
		c.AuditLog.OnCheckpoint = func(ctx context.Context) (string, error) {
			close(began)
			<-finish
			return "note", ctx.Err()
		}
	})

	status := make(chan int, 1)
	go func() {
		res, err := r.Client().Get("https://" + r.HTTPSAddr + "/ledger/checkpoint")
		if err != nil {
			t.Error(err)
			status <- 0
			return
		}
		res.Body.Close()
		status <- res.StatusCode
	}()

	<-began
	stopped := make(chan error, 1)
	go func() { stopped <- r.Stop() }()

	for { // until the listener is closed, i.e. the stop has begun
		c, err := net.Dial("tcp", r.HTTPAddr)
		if err != nil {
			break
		}
		c.Close()
	}

	select {
	case err := <-stopped:
		t.Fatalf("Run ended before the request: %v", err)
	default:
	}

	close(finish)
	if got := <-status; got != 200 {
		t.Errorf("the request in progress: status %d, want 200", got)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

func TestRunReportsABrokenListener(t *testing.T) {
	r := run(t)
	a, b := Must(net.Listen("tcp", "127.0.0.1:0")), Must(net.Listen("tcp", "127.0.0.1:0"))
	b.Close()
	expect.ErrorIs(t, "Run with a closed listener", r.Run(context.Background(), web.Listeners{HTTPS: a, HTTP: b}), net.ErrClosed)
	if _, err := net.Dial("tcp", a.Addr().String()); err == nil {
		t.Error("the other listener is still open")
	}
}

// Requests that two readers could read in two ways are refused and the connection is
// closed; the service stays up.
func TestAttack_WEB_14_Smuggling(t *testing.T) {
	r := run(t)
	big := strings.Repeat("a", 64<<10)
	for name, raw := range map[string]string{
		"length twice":    "POST /healthz HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nxx",
		"negative length": "POST /healthz HTTP/1.1\r\nHost: a\r\nContent-Length: -1\r\n\r\n",
		"odd coding":      "POST /healthz HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: xchunked\r\n\r\n",
		"two codings": "POST /healthz HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n\r\n" +
			"0\r\n\r\n",
		"blank in name":     "GET /healthz HTTP/1.1\r\nHost: a\r\nX-A : 1\r\n\r\n",
		"no host":           "GET /healthz HTTP/1.1\r\n\r\n",
		"two hosts":         "GET /healthz HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
		"bad version":       "GET /healthz HTTP/9.9\r\nHost: a\r\n\r\n",
		"huge header":       "GET /healthz HTTP/1.1\r\nHost: a\r\nX-A: " + big + "\r\n\r\n",
		"huge path":         "GET /" + big + " HTTP/1.1\r\nHost: a\r\n\r\n",
		"folded":            "GET /healthz HTTP/1.1\r\nHost: a\r\n Content-Length: 5\r\n\r\n",
		"control in header": "GET /healthz HTTP/1.1\r\nHost: a\r\nX-A: a\x00b\r\n\r\n",
		"HTTP/2 in clear":   "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
	} {
		c := Must(net.Dial("tcp", r.HTTPAddr))
		go func() { _, _ = io.WriteString(c, raw+"GET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n") }()
		_ = c.SetReadDeadline(time.Now().Add(time.Minute)) // an idle connection may stay for longer

		answer, err := io.ReadAll(c)
		c.Close()
		if ne, ok := err.(net.Error); ok && ne.Timeout() {
			t.Errorf("%s: the connection is left open after %.100q", name, answer)
		}
		if len(answer) > 0 && !strings.HasPrefix(string(answer), "HTTP/1.1 4") && !strings.HasPrefix(string(answer), "HTTP/1.1 5") {
			t.Errorf("%s: the answer is %.100q, want none or a refusal", name, answer)
		}
		if strings.Count(string(answer), "HTTP/1.1 ") > 1 {
			t.Errorf("%s: two answers: %q", name, answer)
		}
	}

	// Both lengths: RFC 9112 §6.3 lets the chunked coding win and the connection close.
	c := Must(net.Dial("tcp", r.HTTPAddr))
	defer c.Close()

	_ = c.SetReadDeadline(time.Now().Add(time.Minute)) // an idle connection may stay for longer
	_, _ = io.WriteString(c,
		"POST /nothing HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nGET /smuggled HTTP/1.1\r\n"+
			"Host: a\r\n\r\n")

	answer, _ := io.ReadAll(c)
	if n := strings.Count(string(answer), "HTTP/1.1 "); n != 1 {
		t.Errorf("both lengths: %d answers: %q", n, answer)
	}
	if strings.Contains(r.Logged.String(), "smuggled") {
		t.Errorf("a smuggled request was served:\n%s", r.Logged)
	}

	// An upgrade to h2c is not offered.
	up := Must(net.Dial("tcp", r.HTTPAddr))
	defer up.Close()

	_, _ = io.WriteString(up,
		"GET /healthz HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, HTTP2-Settings, close\r\nUpgrade: h2c\r\n"+
			"HTTP2-Settings: AAMAAABkAAQAAP__\r\n\r\n")
	if res, err := http.ReadResponse(bufio.NewReader(up), nil); err != nil || res.StatusCode != 200 {
		t.Errorf("an upgrade to h2c = %v, %v; want it ignored, with 200", res, err)
	}
}

// pipeListener hands out in-memory connections, so that time can be a test's own.
type pipeListener struct {
	conns chan net.Conn
	done  chan struct{}
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), done: make(chan struct{})}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	select {
	case <-l.done:
	default:
		close(l.done)
	}
	return nil
}

func (l *pipeListener) Addr() net.Addr { return pipeAddr("listener") }

func (l *pipeListener) dial(from string) net.Conn {
	a, b := net.Pipe()
	l.conns <- addressed{a, pipeAddr(from)}
	return b
}

type pipeAddr string

func (a pipeAddr) Network() string { return "pipe" }
func (a pipeAddr) String() string  { return string(a) }

type addressed struct {
	net.Conn
	from pipeAddr
}

func (c addressed) RemoteAddr() net.Addr { return c.from }

func onPipes(t *testing.T, test func(t *testing.T, plain *pipeListener)) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFixture(t, func(c *Parts) {
			c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, io.EOF }
		})
		ctx, cancel := context.WithCancel(t.Context())
		secure, plain := newPipeListener(), newPipeListener()
		ended := make(chan error, 1)
		go func() { ended <- f.Run(ctx, web.Listeners{HTTPS: secure, HTTP: plain}) }()
		test(t, plain)
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func TestAttack_WEB_14_Slowloris(t *testing.T) {
	onPipes(t, func(t *testing.T, plain *pipeListener) {
		start := time.Now()
		slow := plain.dial("192.0.2.1:1")
		go func() {
			for _, b := range []byte("GET /healthz HTTP/1.1\r\nHost: a\r\nX-A: " + strings.Repeat("a", 1000)) {
				if _, err := slow.Write([]byte{b}); err != nil {
					return
				}
				time.Sleep(time.Second)
			}
		}()

		_, _ = io.ReadAll(slow)
		slow.Close()
		if took := time.Since(start); took > 10*time.Second {
			t.Errorf("slow headers held the connection for %s", took)
		}

		start = time.Now()
		body := plain.dial("192.0.2.1:2")
		go func() {
			_, _ = io.WriteString(body, "POST /nothing HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n")
			for {
				if _, err := body.Write([]byte("x")); err != nil {
					return
				}
				time.Sleep(time.Second)
			}
		}()

		_, _ = io.ReadAll(body)
		body.Close()
		if took := time.Since(start); took > 30*time.Second {
			t.Errorf("a slow body held the connection for %s", took)
		}

		start = time.Now()
		idle := plain.dial("192.0.2.1:3")
		go func() { _, _ = io.WriteString(idle, "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n") }()
		answer, _ := io.ReadAll(idle)
		idle.Close()
		if took := time.Since(start); took > 2*time.Minute || !strings.Contains(string(answer), "ok\n") {
			t.Errorf("idle for %s after %q", took, answer)
		}
	})
}

// Threat WEB-14 (API and console): Smuggling, slow clients, floods. Defence: header, time and connection limits. See also
// TestAttack_WEB_14*.
func TestAttack_WEB_14_Crowd(t *testing.T) {
	onPipes(t, func(t *testing.T, plain *pipeListener) {
		var open []net.Conn
		for port := range 513 {
			open = append(open, plain.dial(fmt.Sprintf("[2001:db8::%x]:%d", port, port+1))) // one /64
		}
		synctest.Wait()

		last := open[512]
		_ = last.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := last.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("connection 513 of one /64: %v", err)
		}

		get := func(from string) string {
			c := plain.dial(from)
			defer c.Close()
			go func() { _, _ = io.WriteString(c, "GET /healthz HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n") }()
			b, _ := io.ReadAll(c)
			return string(b)
		}
		if !strings.Contains(get("[2001:db8:0:1::1]:1"), "ok\n") || !strings.Contains(get("192.0.2.1:1"), "ok\n") {
			t.Error("others are not served")
		}

		for _, c := range open {
			c.Close()
		}
		synctest.Wait()
		if !strings.Contains(get("[2001:db8::1]:1"), "ok\n") {
			t.Error("the /64 is locked out for good")
		}
	})
}

func TestAttack_WEB_14_CrowdOfMany(t *testing.T) {
	onPipes(t, func(t *testing.T, plain *pipeListener) {
		refused := func(c net.Conn) bool {
			_ = c.SetReadDeadline(time.Now().Add(time.Millisecond))
			_, err := c.Read(make([]byte, 1))
			return err == io.EOF
		}

		var open []net.Conn
		for n := range 4096 {
			open = append(open, plain.dial(fmt.Sprintf("10.0.%d.%d:1", n/256, n%256)))
		}

		if one := plain.dial("192.0.2.1:1"); !refused(one) {
			t.Error("connection 4,097 is held")
		}
		if refused(open[4095]) {
			t.Error("connection 4,096 is refused")
		}

		open[0].Close()
		synctest.Wait()
		if one := plain.dial("192.0.2.1:1"); refused(one) {
			t.Error("a place that became free is not given")
		} else {
			one.Close()
		}

		for _, c := range open {
			c.Close()
		}
	})
}
