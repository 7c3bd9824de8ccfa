package validation

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// acmeTLS is the protocol that a client answers tls-alpn-01 with (RFC 8737 §6.2).
const acmeTLS = "acme-tls/1"

// The extensions of the challenge certificate (RFC 8737 §3).
var (
	oidACMEIdentifier = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 31}
	oidSAN            = asn1.ObjectIdentifier{2, 5, 29, 17}
)

// tlsALPN01 asks for a self-signed certificate that holds the digest of the key
// authorization (RFC 8737 §3; for addresses RFC 8738 §6).
func (a *attempt) tlsALPN01(ctx context.Context) *Failure {
	conn, f := a.connect(ctx, a.Host, a.tlsPort)
	if f != nil {
		return f
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()

	// SNI cannot carry an address, so an address is sent as its reverse name (RFC 8738 §6).
	server := a.Host
	if addr, err := netip.ParseAddr(a.Host); err == nil {
		reverse, err := dns.ReverseAddr(addr.String())
		if err != nil {
			return failure(TLS, "%s has no reverse name", a.Host)
		}
		server = strings.TrimSuffix(reverse, ".")
	}

	// The certificate is self-signed, so there is no chain to verify. certificateProblem checks it instead.
	c := tls.Client(conn, &tls.Config{
		ServerName:         server,
		NextProtos:         []string{acmeTLS},
		InsecureSkipVerify: true,
		MinVersion:         tls.VersionTLS12,
	})
	if err := c.HandshakeContext(ctx); err != nil {
		a.addStep("tls", server, outcome(err))
		return failure(TLS,
			"no TLS 1.2 connection to %s on port %d with the protocol %s: the ACME client must answer there while the order "+
				"is open (RFC 8737 §3)", a.Host, a.tlsPort, acmeTLS)
	}

	state := c.ConnectionState()
	a.addStep("tls", server, tls.VersionName(state.Version)+", protocol "+quote(state.NegotiatedProtocol))
	if state.NegotiatedProtocol != acmeTLS {
		return failure(Unauthorized,
			"%s did not choose the protocol %s: an ordinary web server answered instead of the ACME client (RFC 8737 §3)", a.Host, acmeTLS)
	}
	if why := a.certificateProblem(state.PeerCertificates); why != "" {
		a.addStep("answer", server, why)
		return failure(Unauthorized, "the certificate at %s does not answer the challenge: %s (RFC 8737 §3)", a.Host, why)
	}

	a.addStep("answer", server, "the certificate of the challenge")
	return nil
}

// certificateProblem says what is wrong with the certificate of a response, or "".
func (a *attempt) certificateProblem(chain []*x509.Certificate) string {
	if len(chain) == 0 {
		return "there is none"
	}

	cert := chain[0]
	if !bytes.Equal(cert.RawIssuer, cert.RawSubject) ||
		cert.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) != nil {
		return "it must be self-signed"
	}
	if !a.namesOnlyHost(cert) {
		return "subjectAltName must contain " + a.Host + " and nothing else"
	}

	found := 0
	for _, e := range cert.Extensions {
		if !e.Id.Equal(oidACMEIdentifier) {
			continue
		}

		found++
		var digest []byte
		want := a.digest()
		switch {
		case !e.Critical:
			return "the extension acmeIdentifier must be critical"
		case !unmarshalsExactly(e.Value, &digest) || !bytes.Equal(digest, want[:]):
			return "acmeIdentifier does not contain the SHA-256 digest of the key authorization of this account and token"
		}
	}

	if found != 1 {
		return "it must have the extension acmeIdentifier, 1.3.6.1.5.5.7.1.31, once"
	}

	return ""
}

// namesOnlyHost reports whether the host is the only name of the certificate.
func (a *attempt) namesOnlyHost(cert *x509.Certificate) bool {
	names := 0
	for _, e := range cert.Extensions {
		if !e.Id.Equal(oidSAN) {
			continue
		}

		// The names are counted in the extension itself, because crypto/x509 leaves out kinds that it does not know.
		var all []asn1.RawValue
		if !unmarshalsExactly(e.Value, &all) {
			return false
		}
		names += len(all)
	}

	if names != 1 {
		return false
	}

	if addr := net.ParseIP(a.Host); addr != nil {
		return len(cert.IPAddresses) == 1 && cert.IPAddresses[0].Equal(addr)
	}
	return len(cert.DNSNames) == 1 && strings.EqualFold(cert.DNSNames[0], a.Host)
}

// unmarshalsExactly decodes der into v, and reports whether it is one value with nothing after it.
func unmarshalsExactly(der []byte, v any) bool {
	rest, err := asn1.Unmarshal(der, v)
	return err == nil && len(rest) == 0
}
