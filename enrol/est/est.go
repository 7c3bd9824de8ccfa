// Package est serves Enrollment over Secure Transport (RFC 7030, RFC 8951). Package devices decides everything.
//
// The package has cacerts, csrattrs, simpleenroll and simplereenroll. It does not have serverkeygen, fullcmc, Digest authentication or
// TLS-SRP.
package est

import (
	"crypto/x509"
	"encoding/base64"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/ca"
	"chancery/ca/pkcs7"
	"chancery/enrol/devices"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Server is the handler of everything below [devices.ESTPrefix]. It takes the client's certificates from the TLS handshake, which
// need not have verified them.
type Server struct {
	Devices  *devices.Service
	Registry *ca.Registry
}

// errNoCredential is no failure: most clients send their password only when they are asked.
var errNoCredential = refusal.New(refusal.Denied, "",
	howToAuthenticate+"; a client certificate counts only at the address of the server's setting listen.est")

const howToAuthenticate = "send the password of an invitation, or an API token, by Basic authentication with any user name"

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r, cancel := devices.Detach(r)
	defer cancel()
	w.Header().Set("Cache-Control", "no-store")
	switch err := s.serve(w, r); {
	case errors.Is(err, errNoCredential):
		devices.Failure{Status: http.StatusUnauthorized, Text: errNoCredential.Detail}.Write(w)
	case err != nil:
		s.Devices.Report(w, r, devices.EST, err).Write(w)
	}
}

var methods = map[string]string{
	"cacerts": http.MethodGet, "csrattrs": http.MethodGet, "simpleenroll": http.MethodPost, "simplereenroll": http.MethodPost,
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) error {
	parts := strings.FieldsFunc(strings.TrimPrefix(r.URL.Path, devices.ESTPrefix), func(c rune) bool { return c == '/' })
	if len(parts) == 1 {
		parts = []string{devices.DefaultName, parts[0]}
	}
	if len(parts) != 2 || methods[parts[1]] == "" {
		return refusal.New(refusal.NotFound, "", "this server has %s[PROVISIONER/] with cacerts, csrattrs, simpleenroll and simplereenroll",
			devices.ESTPrefix)
	}

	operation := parts[1]
	p, err := s.Devices.Find(r.Context(), parts[0], devices.EST)
	if err != nil {
		return err
	}
	if method := methods[operation]; r.Method != method && (r.Method != http.MethodHead || method != http.MethodGet) {
		w.Header().Set("Allow", method)
		return refusal.New(refusal.WrongUsage, "", "%s takes %s", operation, method)
	}

	switch operation {
	case "cacerts":
		return s.caCertificates(w, r, p)
	case "csrattrs":
		return s.attributes(w, r, p)
	case "simpleenroll":
		return s.enrol(w, r, p, s.newcomer)
	}

	return s.enrol(w, r, p, s.holder)
}

func (s *Server) caCertificates(w http.ResponseWriter, r *http.Request, p *devices.Provisioner) error {
	path, err := s.Devices.Path(r.Context(), p)
	if err != nil {
		return err
	}
	der, err := pkcs7.InOrder(path...)
	if err != nil {
		return err
	}
	write(w, r, "application/pkcs7-mime", der) // Bouncy Castle before 1.69 takes no parameter here
	return nil
}

type entitler func(*http.Request, *devices.Provisioner) (*devices.Entitlement, error)

// enrol ignores the request's challengePassword, where clients put a channel binding that TLS 1.3 does not have (RFC 7030 §3.5).
func (s *Server) enrol(w http.ResponseWriter, r *http.Request, p *devices.Provisioner, entitle entitler) error {
	body, err := devices.ReadBody(r) // first, or a client that is still sending may miss the answer
	if err != nil {
		return err
	}

	// A caller without an entitlement is told that, and not what is wrong with its request.
	csr, unreadable := certfile.Request(body) // curl's users send PEM, and any Content-Type
	entitlement, err := entitle(r, p)
	if err == nil && unreadable != nil {
		return refusal.New(refusal.BadCSR, "csr", "%v; send a PKCS #10 request in base64", unreadable)
	}

	request := devices.Request{Provisioner: p, Protocol: devices.EST, CSR: csr, Address: devices.AddressOf(r)}
	var cert *ca.Certificate
	if err == nil {
		cert, err = s.Devices.Enrol(r.Context(), request, entitlement)
	}
	if err != nil {
		cert, err = s.Devices.Repeat(r.Context(), request, err)
	}
	if err != nil {
		return err
	}

	der, err := pkcs7.InOrder(cert.DER)
	if err != nil {
		return err
	}
	write(w, r, "application/pkcs7-mime; smime-type=certs-only", der)
	return nil
}

func certificatesOf(r *http.Request) []*x509.Certificate {
	if r.TLS == nil {
		return nil
	}
	return r.TLS.PeerCertificates
}

// newcomer goes by the password if there is one: many devices present their manufacturer's certificate to every server.
func (s *Server) newcomer(r *http.Request, p *devices.Provisioner) (*devices.Entitlement, error) {
	secret, given := devices.Credential(r)
	sent := certificatesOf(r)
	switch {
	case given && devices.IsPassword(secret):
		return s.Devices.ByPassword(r.Context(), p, secret)
	case given:
		return s.Devices.ByAccount(r.Context(), p, secret)
	case r.Header.Get("Authorization") != "":
		return nil, refusal.New(refusal.Denied, "", "Digest and other schemes are not served; %s", howToAuthenticate)
	case len(sent) == 0:
		return nil, errNoCredential
	}

	entitlement, err := s.Devices.ByCertificate(r.Context(), p, sent[0].Raw) // some devices renew by simpleenroll
	if !errors.Is(err, devices.ErrForeign) {
		return entitlement, err
	}
	if len(p.Manufacturers) == 0 {
		return nil, refusal.New(refusal.Denied, "", "provisioner %s has no manufacturers, "+
			"so the client certificate does not authorize enrolment; name another provisioner in the URL, or %s", p.Name, howToAuthenticate)
	}

	return s.Devices.ByManufacturer(r.Context(), p, sent)
}

func (s *Server) holder(r *http.Request, p *devices.Provisioner) (*devices.Entitlement, error) {
	sent := certificatesOf(r)
	if len(sent) == 0 {
		return nil, refusal.New(refusal.Denied, "", "simplereenroll needs the old certificate as TLS client certificate, "+
			"for which the server asks only at the address of its setting listen.est; a password is for simpleenroll")
	}
	entitlement, err := s.Devices.ByCertificate(r.Context(), p, sent[0].Raw)
	if token, given := devices.Credential(r); given && errors.Is(err, devices.ErrOfAccount) {
		return s.Devices.ByAccount(r.Context(), p, token)
	}
	return entitlement, err
}

// write answers in base64 with lines of 64, as libest reads no other. It and Cisco's devices also need the header that RFC 8951 §3
// has dropped. strongSwan cannot skip a line break; it is known by sending neither User-Agent nor Accept, which libest does.
func write(w http.ResponseWriter, r *http.Request, contentType string, der []byte) {
	var text []byte
	for line := range slices.Chunk(der, 48) {
		text = append(base64.StdEncoding.AppendEncode(text, line), '\n')
	}
	if r.UserAgent() == "" && r.Header.Get("Accept") == "" {
		text = base64.StdEncoding.AppendEncode(nil, der)
	}

	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Transfer-Encoding", "base64")
	w.Header().Set("Content-Length", strconv.Itoa(len(text))) // small clients cannot read chunks

	// The header goes first, so that a body of more than 4 KiB is still one TLS record, as strongSwan needs.
	_ = http.NewResponseController(w).Flush()
	_, _ = w.Write(text) // the client has gone
}
