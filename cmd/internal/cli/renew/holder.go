// Package renew is chancery cert renew, which renews a certificate with the certificate itself as the credential.
package renew

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"time"

	"chancery/api"
	schedule "chancery/ca/renewal"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/connection"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// Holder is a certificate with its private key, as read from their files.
type Holder struct {
	Certificate *x509.Certificate

	Also     []string // files that have the certificate or its chain, besides those that are found by their names
	Password string   // of its PKCS #12 files

	certFile, keyFile string
	pair              tls.Certificate
}

// Load reads a certificate and its key, which may be in the same file.
func Load(certFile, keyFile string) (*Holder, error) {
	pair, err := certfile.LoadKeyPair(certFile, keyFile)
	if _, isAboutFile := errors.AsType[*fs.PathError](err); isAboutFile {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%s is not the unencrypted private key of %s (%w)", keyFile, certFile, err)
	}
	cert, err := certfile.Parse(pair.Certificate[0])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", certFile, err)
	}
	return &Holder{Certificate: cert, certFile: certFile, keyFile: keyFile, pair: pair}, nil
}

func (h *Holder) halfway() time.Time {
	return schedule.Halfway(h.Certificate.NotBefore, h.Certificate.NotAfter)
}

// Due asks the server when to renew. It fails if the certificate could not be renewed now, because it is revoked for example, or if
// one of its files could not be updated. If a file lacks the current certificate, the renewal is due at once.
func (h *Holder) Due(ctx context.Context, server client.Remote) (time.Time, error) {
	var status api.RenewalStatus
	err := h.ask(server, func(listener client.Remote) (err error) {
		status, err = listener.Get(ctx, api.ShowRenewalStatus)
		return err
	})
	if err != nil {
		return time.Time{}, err
	}

	files, err := h.readFiles()
	if err != nil {
		return time.Time{}, err
	}
	if slices.ContainsFunc(files, func(f *file) bool { return f.isStale(h.Certificate) }) {
		return h.Certificate.NotBefore, nil
	}
	return status.Due, nil
}

// Renew gets the successor of the certificate, and updates all of its files, whose paths it returns. It keeps the key, to which a
// service account may be bound.
func (h *Holder) Renew(ctx context.Context, server client.Remote) (updated []string, _ error) {
	csr, err := h.request()
	if err != nil {
		return nil, err
	}
	files, err := h.readFiles()
	if err != nil {
		return nil, err
	}

	var issued api.CertificateDetail
	err = h.ask(server, func(listener client.Remote) (err error) {
		issued, err = listener.Post(ctx, api.RenewCertificate, api.RenewRequest{CSR: csr})
		return err
	})
	if err != nil {
		return nil, err
	}
	chain, err := h.checkIssued(issued)
	if err != nil {
		return nil, err
	}

	if err := save(files, chain); err != nil {
		return nil, fmt.Errorf("certificate %s %w: %w", plaintext.Visible(issued.Serial), errNotSaved, err)
	}
	h.Certificate = chain[0]

	for _, f := range slices.Backward(files) {
		updated = append(updated, f.output.Path)
	}
	return updated, nil
}

// subjectAltName is the extension of RFC 5280 §4.2.1.6.
var subjectAltName = asn1.ObjectIdentifier{2, 5, 29, 17}

// namesOf returns the whole extension, because Go does not parse all kinds of names. Its ID is nil if there is none.
func namesOf(c *x509.Certificate) pkix.Extension {
	for _, extension := range c.Extensions {
		if extension.Id.Equal(subjectAltName) {
			return extension
		}
	}
	return pkix.Extension{}
}

// request returns a CSR for the same subject and names.
func (h *Holder) request() (string, error) {
	template := &x509.CertificateRequest{RawSubject: h.Certificate.RawSubject}
	if names := namesOf(h.Certificate); names.Id != nil {
		template.ExtraExtensions = []pkix.Extension{names}
	}

	der, err := x509.CreateCertificateRequest(rand.Reader, template, h.pair.PrivateKey)
	if err != nil {
		return "", err
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})), nil
}

// ask sends a request to the server, and then to its listener for client certificates if the server names one.
func (h *Holder) ask(server client.Remote, send func(client.Remote) error) error {
	server.Anonymous = true
	server.Credential = connection.Credential{ClientCert: h.certFile, ClientKey: h.keyFile}

	err := send(server)
	refusal, isRefused := errors.AsType[client.StatusError](err)
	if !isRefused || !refusal.IsUnknownName() {
		return h.explain(err)
	}
	if refusal.Listener == "" {
		return fmt.Errorf("%s has no listener for client certificates; an administrator must set listen.admin in its "+
			"configuration file, or you specify that listener's URL with --server", server.Server)
	}

	if server.Server, err = connection.ParseServer(refusal.Listener); err != nil {
		return fmt.Errorf("the server's listener for client certificates: %w", err)
	}
	return h.explain(send(server))
}

// explain replaces the advice for a refused login with advice for a refused certificate.
func (h *Holder) explain(err error) error {
	const remedy = "to get a new certificate, log in and use chancery cert issue, with a new key if this one may have leaked"
	if refusal, ok := errors.AsType[client.StatusError](err); ok && refusal.Status == http.StatusUnauthorized {
		return exit.Errorf(exit.Auth, "%s cannot be renewed: %w; %s", h.certFile, refusal, remedy)
	}
	if errors.Is(err, client.ErrClientCertificate) {
		return exit.Errorf(exit.Auth, "the server does not accept %s, whose CA may be revoked or another one; %s", h.certFile, remedy)
	}
	return err
}

// checkIssued returns the new certificate and its chain. It keeps a response that would break the service out of the files.
func (h *Holder) checkIssued(issued api.CertificateDetail) ([]*x509.Certificate, error) {
	ders, err := certfile.Certificates([]byte(issued.Certificate + issued.Chain))
	if err != nil {
		return nil, fmt.Errorf("the server's certificate: %w", err)
	}
	chain, err := certfile.ParseAll(bytes.Join(ders, nil))
	if err != nil {
		return nil, fmt.Errorf("the server's certificate: %w", err)
	}

	if !bytes.Equal(chain[0].RawSubjectPublicKeyInfo, h.Certificate.RawSubjectPublicKeyInfo) {
		return nil, errors.New("the server sent a certificate for a different key")
	}
	return chain, nil
}
