package site

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"chancery/test/kit/await"
)

// OneOrder gets a certificate through ACME.
func (s *Site) OneOrder() {
	r := NewResponder(s.T, s.Challenge)
	c := &acme.Client{
		Key: must1(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), DirectoryURL: s.URL("/acme/directory"), HTTPClient: s.Client(),
	}
	must1(c.Register(context.Background(), &acme.Account{}, acme.AcceptTOS))
	if err := r.Order(c, "old.localhost"); err != nil {
		s.T.Fatal(err)
	}
}

// Responder answers http-01 for every account that is registered with it.
type Responder struct {
	mu   sync.RWMutex
	keys map[string]string // path → key authorization
}

func NewResponder(t testing.TB, port int) *Responder {
	t.Helper()

	r := &Responder{keys: map[string]string{}}
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		t.Fatal(err)
	}

	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.mu.RLock()
		defer r.mu.RUnlock()
		fmt.Fprint(w, r.keys[req.URL.Path])
	})}

	go func() { _ = srv.Serve(l) }()
	t.Cleanup(func() { srv.Close() })

	return r
}

// Order gets one certificate.
func (r *Responder) Order(c *acme.Client, name string) error {
	_, err := r.Certificate(c, name, &x509.CertificateRequest{DNSNames: []string{name}})
	return err
}

// Certificate gets one for a request; it returns it with its issuer's.
func (r *Responder) Certificate(c *acme.Client, name string, request *x509.CertificateRequest) ([][]byte, error) {
	chain, err := r.Chain(c, name, request)
	if err == nil && len(chain) != 2 {
		err = errors.New("the chain has not two certificates")
	}
	return chain, err
}

// Chain is Certificate for a chain of any length.
func (r *Responder) Chain(c *acme.Client, name string, request *x509.CertificateRequest) ([][]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), await.Patience)
	defer cancel()

	o, err := c.AuthorizeOrder(ctx, acme.DomainIDs(name))
	if err != nil {
		return nil, err
	}

	for _, u := range o.AuthzURLs {
		a, err := c.GetAuthorization(ctx, u)
		if err != nil {
			return nil, err
		}

		for _, ch := range a.Challenges {
			if ch.Type != "http-01" {
				continue
			}

			text, err := c.HTTP01ChallengeResponse(ch.Token)
			if err != nil {
				return nil, err
			}

			r.mu.Lock()
			r.keys[c.HTTP01ChallengePath(ch.Token)] = text
			r.mu.Unlock()
			if _, err := c.Accept(ctx, ch); err != nil {
				return nil, err
			}
		}

		if _, err := c.WaitAuthorization(ctx, u); err != nil {
			return nil, err
		}
	}

	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, request, k)
	if err != nil {
		return nil, err
	}

	chain, _, err := c.CreateOrderCert(ctx, o.FinalizeURL, csr, true)
	return chain, err
}

// AcmeClient returns a client with an account.
func (s *Site) AcmeClient(contact ...string) *acme.Client {
	s.T.Helper()
	c := &acme.Client{
		Key: newECDSA(s.T), DirectoryURL: s.URL("/acme/directory"), HTTPClient: s.Client(),
		RetryBackoff: func(int, *http.Request, *http.Response) time.Duration { return 5 * time.Millisecond },
	}
	if _, err := c.Register(context.Background(), &acme.Account{Contact: contact}, acme.AcceptTOS); err != nil {
		s.T.Fatal(err)
	}
	return c
}
