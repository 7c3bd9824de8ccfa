package validation

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/miekg/dns"
	"golang.org/x/net/idna"
)

// Limits on one http-01 validation, besides its time.
const (
	maxHops   = 5        // redirects that are followed (RFC 8555 §8.3)
	maxHeader = 32 << 10 // bytes read of one response, head and body
	maxAnswer = 128      // bytes of a body: the key authorization has 87
	userAgent = "chancery-acme-validation/1 (RFC 8555 section 8.3)"
)

// http01 fetches the key authorization from the name (RFC 8555 §8.3). A failure reveals only the status code, so that nobody
// can read the operator's network through this server.
func (a *attempt) http01(ctx context.Context) *Failure {
	u := &url.URL{Scheme: "http", Host: hostInURL(a.Host), Path: "/.well-known/acme-challenge/" + a.Token}
	port := a.httpPort
	if port != 80 { // so that a relative redirect leads to the same port
		u.Host += ":" + strconv.Itoa(int(port))
	}

	for hop := 0; ; hop++ {
		a.redirected = hop > 0
		next, body, f := a.fetch(ctx, u, port)

		// A redirect can lead to a host that is not the requester's, so even the status of its response is hidden.
		revealsStatus := f != nil && f.Kind == IncorrectResponse
		switch {
		case revealsStatus && a.redirected:
			return failure(IncorrectResponse, "%s redirects to a location that did not answer with status 200 and an uncompressed body",
				a.Host)
		case f != nil:
			return f
		case next == nil:
			return a.checkBody(body)
		case hop == maxHops:
			return failure(Connection, "%s redirects more than %d times", a.Host, maxHops)
		}

		if port, f = a.checkRedirect(next); f != nil {
			return f
		}
		u = next
	}
}

// checkBody succeeds if the body is the key authorization, apart from trailing white space.
func (a *attempt) checkBody(body []byte) *Failure {
	if len(body) > maxAnswer || string(bytes.TrimRight(body, " \t\r\n")) != a.KeyAuthorization {
		return failure(IncorrectResponse,
			"the file under http://%s/.well-known/acme-challenge/ does not contain the key authorization of this account and "+
				"token (RFC 8555 §8.1)", hostInURL(a.Host))
	}
	return nil
}

// checkRedirect checks the URL of a redirect, rewrites its host to the form that is looked up, and returns its port. The
// addresses of the host are checked when it is dialled.
func (a *attempt) checkRedirect(u *url.URL) (uint16, *Failure) {
	bad := func(what string) (uint16, *Failure) {
		return 0, failure(Connection, "the redirect is not followed: %s", what)
	}

	web := u.Scheme == "http" || u.Scheme == "https"
	plain := u.User == nil && u.Opaque == ""
	if !web || !plain {
		return bad("it must lead to http or https, without user name")
	}
	if len(u.String()) > 2000 {
		return bad("its URL is longer than 2000 characters")
	}

	if addr, err := netip.ParseAddr(u.Hostname()); err == nil {
		if addr.Zone() != "" { // a zone can contain arbitrary bytes
			return bad("it leads to an address with an interface zone")
		}
	} else {
		host, ok := hostName(u.Hostname())
		if !ok {
			return bad("its host is not a valid name")
		}
		u.Host = host + portSuffix(u)
	}

	port := map[string]uint16{"http": 80, "https": 443}[u.Scheme]
	if text := u.Port(); text != "" {
		n, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return bad("its port is not a number")
		}
		port = uint16(n)
	}

	// With any other port, a redirect could send the request to a service that is not a web server.
	if !slices.Contains([]uint16{80, 443, a.httpPort}, port) {
		return bad("it must lead to port 80 or 443")
	}

	return port, nil
}

// hostName returns a name as it is looked up. A name that ends in a number is rejected: elsewhere it would be read as an address.
func hostName(s string) (string, bool) {
	host, err := idna.Lookup.ToASCII(s)
	if err != nil {
		return host, false
	}

	_, isDomain := dns.IsDomainName(host)
	top := host[strings.LastIndexByte(host, '.')+1:]
	endsInNumber := !strings.ContainsFunc(top, unicode.IsLetter) || strings.HasPrefix(top, "0x")
	return host, isDomain && !endsInNumber
}

func portSuffix(u *url.URL) string {
	if p := u.Port(); p != "" {
		return ":" + p
	}
	return ""
}

// fetch gets one URL from a checked address, and returns either the target of a redirect or the body. It speaks HTTP/1.1 by hand,
// so that no proxy, pool, cookie or decompression comes in between, and every byte is counted.
func (a *attempt) fetch(ctx context.Context, u *url.URL, port uint16) (redirect *url.URL, body []byte, f *Failure) {
	host := u.Hostname()
	conn, f := a.connect(ctx, host, port)
	if f != nil {
		return nil, nil, f
	}
	defer conn.Close()

	// When ctx ends, a deadline in the past interrupts any read or write. The callback has its own variable, because conn may be
	// replaced by the TLS connection at the same moment.
	plain := conn
	defer context.AfterFunc(ctx, func() { _ = plain.SetDeadline(time.Unix(1, 0)) })()

	if u.Scheme == "https" {
		secure, err := handshake(ctx, conn, host)
		a.addStep("tls", host, outcome(err))
		if err != nil {
			return nil, nil, failure(TLS, "no TLS connection to %s", host)
		}
		conn = secure
	}

	// Host is sent without the port. Some ACME clients refuse "name:80", and the other port of a test takes the place of 80.
	head := "GET " + u.RequestURI() + " HTTP/1.1\r\nHost: " + hostInURL(host) + "\r\nUser-Agent: " + userAgent +
		"\r\nAccept: */*\r\nConnection: close\r\n\r\n"
	if _, err := io.WriteString(conn, head); err != nil {
		return nil, nil, noAnswer(host)
	}

	return a.readAnswer(conn, u)
}

func noAnswer(host string) *Failure {
	return failure(Connection, "%s closed the connection or did not answer in HTTP/1", host)
}

// readAnswer reads a response of at most maxHeader bytes, and returns the same results as fetch.
func (a *attempt) readAnswer(conn net.Conn, u *url.URL) (redirect *url.URL, body []byte, f *Failure) {
	in := bufio.NewReader(io.LimitReader(conn, maxHeader))
	var resp *http.Response

	// Interim responses (1xx) may come before the final one (RFC 9110 §15.2). A few of them are skipped.
	for interim := 0; ; interim++ {
		var err error
		resp, err = http.ReadResponse(in, &http.Request{Method: http.MethodGet})
		answered := err == nil && interim <= 5
		if !answered {
			a.addStep("answer", u.String(), outcome(err))
			return nil, nil, noAnswer(u.Hostname())
		}
		if resp.StatusCode/100 != 1 {
			break
		}
	}

	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		location := resp.Header.Get("Location")
		next, err := u.Parse(location)
		validLocation := err == nil && location != ""
		if !validLocation {
			return nil, nil, failure(Connection, "%s answered with status %d and no valid Location", u.Hostname(), resp.StatusCode)
		}
		next.Fragment = ""
		a.addStep("answer", u.String(), fmt.Sprintf("status %d, Location %s", resp.StatusCode, quote(next.String())))
		return next, nil, nil
	default:
		a.addStep("answer", u.String(), fmt.Sprintf("status %d", resp.StatusCode))
		return nil, nil, failure(IncorrectResponse, "%s answered with status %d instead of 200", u.Hostname(), resp.StatusCode)
	}

	if resp.Header.Get("Content-Encoding") != "" {
		return nil, nil, failure(IncorrectResponse, "%s sent a compressed response that was not requested", u.Hostname())
	}

	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	text := fmt.Sprintf("status %d, %d bytes", resp.StatusCode, len(body))

	// The step shows the body only if this server chose the path. After a redirect an outsider chose it, and could collude with a
	// reader of the steps to read from any host.
	if !a.redirected {
		text += ": " + quote(string(body))
	}
	a.addStep("answer", u.String(), text)

	// A body that is too long is wrong however it ends, and checkBody says so.
	if err != nil && len(body) <= maxAnswer {
		return nil, nil, failure(Connection, "%s sent an incomplete response", u.Hostname())
	}

	return nil, body, nil
}

// handshake does not check the certificate: the name may be about to get its first certificate (RFC 8555 §8.3).
func handshake(ctx context.Context, conn net.Conn, host string) (net.Conn, error) {
	cfg := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
	if _, err := netip.ParseAddr(host); err != nil {
		cfg.ServerName = host
	}
	c := tls.Client(conn, cfg)
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return c, nil
}

// hostInURL writes an IPv6 address in brackets.
func hostInURL(host string) string {
	if a, err := netip.ParseAddr(host); err == nil && a.Is6() {
		return "[" + host + "]"
	}
	return host
}
