package acme_test

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// softCA issues with a software key. It keeps the promises of acme.Authority.
type softCA struct {
	t      testing.TB
	ledger acme.Ledger
	key    *ecdsa.PrivateKey
	cert   *x509.Certificate
	serial atomic.Int64

	prepared atomic.Int64
	// afterIntent is called between the intent and the signature.
	afterIntent atomic.Pointer[func() error]
	// beforeIntent is called between Prepare and the intent.
	beforeIntent atomic.Pointer[func()]
	intents      atomic.Int64

	mu     sync.Mutex
	issued map[string]*ca.Certificate
	order  []ca.Request
	old    map[string]*ca.Certificate // of the predecessor ledger
}

type softPrepared struct {
	serial string
	req    ca.Request
	csr    *x509.CertificateRequest
}

func (p *softPrepared) Serial() string  { return p.serial }
func (p *softPrepared) Warning() string { return "" }

func newSoftCA(t testing.TB, l acme.Ledger) *softCA {
	key := newKey(t)
	tmpl := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "soft"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), KeyUsage: x509.KeyUsageCertSign}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	cert, _ := x509.ParseCertificate(der)
	c := &softCA{t: t, ledger: l, key: key, cert: cert, issued: map[string]*ca.Certificate{}}
	c.serial.Store(0x1000)
	return c
}

func (c *softCA) Prepare(_ context.Context, r ca.Request) (acme.Prepared, error) {
	c.prepared.Add(1)
	csr, err := x509.ParseCertificateRequest(r.CSR)
	if err != nil || csr.CheckSignature() != nil {
		return nil, &refusal.Error{Code: refusal.BadCSR, Field: "csr", Detail: "its signature is wrong"}
	}
	if r.Profile == "root" {
		return nil, refusal.New(refusal.BadProfile, "profile", "it is not for requests")
	}
	return &softPrepared{serial: fmt.Sprintf("%04x", c.serial.Add(1)), req: r, csr: csr}, nil
}

func (c *softCA) Issue(ctx context.Context, pp acme.Prepared, with ca.RowChanges) (*ca.Certificate, error) {
	p := pp.(*softPrepared)
	if f := c.beforeIntent.Load(); f != nil {
		(*f)()
	}
	if err := c.ledger.Write(ctx, with.Intent...); err != nil {
		return nil, err
	}

	c.intents.Add(1)
	if f := c.afterIntent.Load(); f != nil {
		if err := (*f)(); err != nil {
			return nil, err
		}
	}

	n, _ := new(big.Int).SetString(p.serial, 16)
	tmpl := &x509.Certificate{SerialNumber: n, NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(time.Hour)}
	for _, name := range p.req.Names {
		if name.Kind == san.IP {
			tmpl.IPAddresses = append(tmpl.IPAddresses, net.IP(name.Addr().AsSlice()))
		} else {
			tmpl.DNSNames = append(tmpl.DNSNames, name.Value)
		}
	}

	der, err := x509.CreateCertificate(rand.Reader, tmpl, c.cert, p.csr.PublicKey, c.key)
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if err := c.ledger.Write(ctx, with.Done...); err != nil {
		return nil, err
	}

	cert := &ca.Certificate{
		Serial: p.serial, Issuer: "soft", DER: der, Chain: [][]byte{c.cert.Raw}, Names: p.req.Names, Requester: p.req.Requester,
	}
	c.issued[p.serial] = cert
	c.order = append(c.order, p.req)
	return cert, nil
}

func (c *softCA) count() int { c.mu.Lock(); defer c.mu.Unlock(); return len(c.issued) }

func (c *softCA) Revoke(_ context.Context, r revocation.Request) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	cert := c.issued[r.Serial]
	if o := c.old[r.Serial]; o != nil && bytes.Equal(r.Certificate, o.DER) {
		cert = o
	}

	switch {
	case cert == nil:
		return &refusal.Error{Code: refusal.NotFound, Detail: "no such certificate"}
	case cert.Revoked != nil:
		return &refusal.Error{Code: refusal.AlreadyRevoked, Detail: "it is revoked already"}
	case r.Reason < 0 || r.Reason > 10 || r.Reason == 7:
		return &refusal.Error{Code: refusal.BadReason, Field: "reason", Detail: "not allowed"}
	}

	cert.Revoked = &ca.Revocation{Reason: r.Reason, At: time.Now()}
	return nil
}

func (c *softCA) Certificate(_ context.Context, serial string) (*ca.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cert := c.issued[serial]; cert != nil {
		return cert, nil
	}
	return nil, audit.ErrNotFound
}

// lostSerial is revoked, and has no certificate.
const lostSerial = "\x4f\x2a"

func (c *softCA) SerialRevoked(_ context.Context, _, serial []byte) (bool, error) {
	return string(serial) == lostSerial, nil
}

func (c *softCA) Certified(_ context.Context, key crypto.PublicKey) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, one := range c.issued {
		if cert, err := x509.ParseCertificate(one.DER); err == nil && one.Revoked == nil && cert.PublicKey.(*ecdsa.PublicKey).Equal(key) {
			return true, nil
		}
	}
	return false, nil
}

func (c *softCA) CertificateByDER(ctx context.Context, der []byte) (*ca.Certificate, error) {
	x, err := certfile.Parse(der)
	if err != nil {
		return nil, &refusal.Error{Code: refusal.NotFound, Detail: "no certificate"}
	}

	c.mu.Lock()
	old := c.old[fmt.Sprintf("%04x", x.SerialNumber)]
	c.mu.Unlock()
	if old != nil {
		return old, nil
	}

	return c.Certificate(ctx, fmt.Sprintf("%04x", x.SerialNumber))
}

// Chains are the usual one and one that is the same but longer.
func (c *softCA) Chains(string) ([][][]byte, error) {
	return [][][]byte{{c.cert.Raw}, {c.cert.Raw, c.cert.Raw}}, nil
}

// CheckNames refuses one name.
func (c *softCA) CheckNames(_ context.Context, _, _ string, names []san.Name) error {
	if excluded := (san.Name{Kind: san.DNS, Value: "excluded.lab"}); slices.Contains(names, excluded) {
		return &refusal.Error{Code: refusal.BadName, Detail: "the CA excludes it", Subject: excluded}
	}
	return nil
}

func (c *softCA) CheckValidity(_ context.Context, _ string, _, notAfter time.Time) error {
	if notAfter.IsZero() || notAfter.After(time.Now()) && notAfter.Before(time.Now().Add(24*time.Hour)) {
		return nil
	}
	return &refusal.Error{Code: refusal.BadValidity, Field: "not_after", Detail: "at most a day"}
}
