package validation_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"chancery/acme/validation"
)

// What a host sees of a challenge: the port, its own name, one protocol, and the end of the
// connection when there is nothing more to say. Addresses are not looked up.
//
// Requirement (RFC 8555 §8.3, MUST): http-01 connects to port 80.
//
// Requirement (RFC 8555 §8.3, SHOULD): white space at the end of the file is ignored.
//
// Requirement (RFC 8737 §3, MUST): the connection goes to port 443.
//
// Requirement (RFC 8737 §3, MUST): ClientHello offers only acme-tls/1, and names the domain.
//
// Requirement (RFC 8737 §3, MUST): after the handshake the connection is closed at once.
//
// Requirement (RFC 8737 §4, MUST): acme-tls/1 is used only for this challenge.
//
// Requirement (RFC 8737 §4, MUST NOT): anything is sent after the handshake.
//
// Requirement (RFC 8738 §4, MUST): an address is not looked up: the connection goes to it.
//
// Requirement (RFC 8738 §5, MUST): Host is the address.
//
// Requirement (RFC 8738 §6, MUST): SNI is the reverse name, in in-addr.arpa or ip6.arpa.
func TestConnections(t *testing.T) {
	t.Parallel()

	b := newBench(t)
	b.cfg.AllowNetworks = append(b.cfg.AllowNetworks, netip.MustParsePrefix("::1/128"))
	long := "1" + strings.Repeat(".0", 31) + ".ip6.arpa"
	for _, c := range []struct {
		method       validation.Method
		host         string
		dialed, name string
	}{
		{validation.HTTP01, "a.lab", "127.0.0.1:80", "a.lab"},
		{validation.HTTP01, "127.0.0.1", "127.0.0.1:80", "127.0.0.1"},
		{validation.HTTP01, "::1", "[::1]:80", "[::1]"},
		{validation.TLSALPN01, "a.lab", "127.0.0.1:443", "a.lab [acme-tls/1]"},
		{validation.TLSALPN01, "127.0.0.1", "127.0.0.1:443", "1.0.0.127.in-addr.arpa [acme-tls/1]"},
		{validation.TLSALPN01, "::1", "[::1]:443", long + " [acme-tls/1]"},
	} {
		asked := len(b.dns.Asked())
		v := b.validator()
		seen := make(chan string, 1)

		var dialed string
		v.Dial = func(_ context.Context, _, address string) (net.Conn, error) {
			dialed = address
			ours, theirs := net.Pipe()
			go func() {
				defer theirs.Close()
				if c.method == validation.HTTP01 {
					seen <- answerHTTP(theirs)
				} else {
					seen <- answerTLS(t, theirs, c.host)
				}
			}()
			return ours, nil
		}

		b.fails("", v.Validate(t.Context(), validation.Task{Method: c.method, Host: c.host, Token: token, KeyAuthorization: keyAuth}))
		if name := <-seen; dialed != c.dialed || name != c.name {
			t.Errorf("%s of %s: dialed %s, asked for %s", c.method, c.host, dialed, name)
		}
		if _, err := netip.ParseAddr(c.host); err == nil && len(b.dns.Asked()) != asked {
			t.Errorf("%s was looked up", c.host)
		}
	}
}

// answerHTTP returns the Host of the request.
func answerHTTP(conn net.Conn) string {
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil || r.URL.Path != "/.well-known/acme-challenge/"+token {
		return fmt.Sprint(r, err)
	}
	_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n"+keyAuth+" \t\r\n")
	return r.Host
}

// answerTLS returns the SNI and the protocols that were offered, and what came after the handshake.
func answerTLS(t *testing.T, conn net.Conn, host string) (seen string) {
	sum := sha256.Sum256([]byte(keyAuth))
	digest, _ := asn1.Marshal(sum[:])
	cert := &x509.Certificate{
		SerialNumber:    big.NewInt(1),
		ExtraExtensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 31}, Critical: true, Value: digest}},
	}
	if ip := net.ParseIP(host); ip != nil {
		cert.IPAddresses = []net.IP{ip}
	} else {
		cert.DNSNames = []string{host}
	}

	key := newKey(t)
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	if err != nil {
		return err.Error()
	}

	s := tls.Server(conn, &tls.Config{
		NextProtos: []string{"acme-tls/1"}, SessionTicketsDisabled: true,
		GetCertificate: func(h *tls.ClientHelloInfo) (*tls.Certificate, error) {
			seen = fmt.Sprint(h.ServerName, " ", h.SupportedProtos)
			return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
		},
	})
	if err := s.Handshake(); err != nil {
		return err.Error()
	}

	if more, _ := io.ReadAll(s); len(more) > 0 {
		seen += " and " + string(more)
	}

	return seen
}
