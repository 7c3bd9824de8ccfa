package server

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/cmd/internal/config"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/internal/safefile"
)

// ownCert is the server's own HTTPS certificate: issued by the issuing CA for a software key (mode 0600, outside P1), renewed
// when two thirds of its lifetime have passed.
type ownCert struct {
	authority *ca.Authority
	ledger    *audit.Ledger
	names     []san.Name
	node      string
	log       *slog.Logger

	rootsFile string

	key     *ecdsa.PrivateKey
	path    string // of the chain, PEM
	cur     atomic.Pointer[tls.Certificate]
	stopgap atomic.Pointer[tls.Certificate] // nil: none was needed
	failure atomic.Pointer[error]           // why the last renewal failed; nil: it did not
}

func (o *ownCert) get(*tls.ClientHelloInfo) (*tls.Certificate, error) { return o.cur.Load(), nil }

// ownCertificate loads the certificate stored beside the intent journal, which is this node's own like the key, or has a certificate
// issued. The server starts even if none can be: it is where officers fix that.
func (s *openCA) ownCertificate(ctx context.Context) (*ownCert, error) {
	dir := filepath.Join(filepath.Dir(s.cfg.Ledger.Journal), "tls")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("HTTPS key: %w", err)
	}

	o := &ownCert{authority: s.authority, names: s.ownNames(), node: s.cfg.NodeID, log: s.log, path: filepath.Join(dir, "cert.pem")}
	o.ledger = s.ledger
	o.rootsFile = s.rootsFile
	var err error
	if o.key, err = softwareKey(filepath.Join(dir, "key.pem"), o.curve(ctx)); err != nil {
		return nil, fmt.Errorf("HTTPS key: %w", err)
	}

	if c, err := o.read(o.path); err == nil {
		if err := o.use(c); err != nil {
			return nil, err
		}
		if !o.due(ctx, c.Leaf) {
			return o, nil
		}
	}

	return o, o.replace(ctx)
}

// use serves a certificate from now on.
func (o *ownCert) use(c *tls.Certificate) error {
	if o.rootsFile != "" {
		roots := o.authority.Registry.Roots()
		if stopgap := o.stopgap.Load(); stopgap != nil {
			roots = append(roots, stopgap.Leaf.Raw)
		}
		if err := safefile.Write(o.rootsFile, certfile.PEM(roots...), 0o644); err != nil {
			return err
		}
	}

	o.cur.Store(c)
	return nil
}

// replace renews the certificate. If that fails, the present one stays while it is valid, and otherwise a stopgap follows.
func (o *ownCert) replace(ctx context.Context) error {
	err := o.renew(ctx)
	if err == nil {
		o.failure.Store(nil)
		return nil
	}

	if was := o.failure.Swap(&err); was == nil || (*was).Error() != err.Error() {
		o.log.Error("HTTPS certificate not renewed", "err", err)
	}
	if c := o.cur.Load(); c != nil && validNow(c.Leaf) {
		return nil
	}

	return o.useStopgap()
}

// curve returns the curve for a new HTTPS key: the best that the profile allows.
func (o *ownCert) curve(ctx context.Context) elliptic.Curve {
	curves := map[string]elliptic.Curve{"P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521()}
	profiles, _ := o.authority.Registry.Profiles(ctx) // without them no certificate is issued, and the renewal says why

	return curves[keyalg.Preferred(func(kind string) bool {
		forbids := func(p *certprofile.Profile) bool { return p.Name == ownProfile && !p.AllowsKey(kind) }
		return curves[kind] != nil && !slices.ContainsFunc(profiles, forbids)
	})]
}

// softwareKey reads a key, or generates it on a curve.
func softwareKey(path string, curve elliptic.Curve) (*ecdsa.PrivateKey, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		k, err := ecdsa.GenerateKey(curve, rand.Reader)
		if err != nil {
			return nil, err
		}
		der, err := x509.MarshalPKCS8PrivateKey(k)
		if err != nil {
			return nil, err
		}
		return k, safefile.Write(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)
	}
	if err != nil {
		return nil, err
	}

	block, _ := pem.Decode(b)
	if block == nil {
		return nil, fmt.Errorf("%s holds no PEM key; remove it to have a new one generated", path)
	}

	k, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	ec, ok := k.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%s holds no ECDSA key", path)
	}

	return ec, nil
}

// read returns a stored chain if it is for our key and our names.
func (o *ownCert) read(path string) (*tls.Certificate, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	c := &tls.Certificate{PrivateKey: o.key}
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		c.Certificate = append(c.Certificate, block.Bytes)
	}

	if len(c.Certificate) == 0 {
		return nil, errors.New("no certificate")
	}
	if c.Leaf, err = x509.ParseCertificate(c.Certificate[0]); err != nil {
		return nil, err
	}

	for _, n := range o.names {
		if err := c.Leaf.VerifyHostname(n.Value); err != nil {
			return nil, err
		}
	}

	if !o.key.PublicKey.Equal(c.Leaf.PublicKey) {
		return nil, errors.New("it is for another key")
	}

	return c, nil
}

const ownProfile = "tls-server"

// due reports whether the server's own certificate should be renewed, on schedule or because clients should see a different
// issuer. It switches immediately to a successor of the current issuer, which may be about to be revoked. It switches to an
// issuer under another root only on schedule, so that clients have time to trust that root.
func (o *ownCert) due(ctx context.Context, leaf *x509.Certificate) bool {
	if !validNow(leaf) {
		return true
	}

	present, err := o.authority.Inventory.CertificateByDER(ctx, leaf.Raw)
	var unknown *refusal.Error
	if err != nil {
		return errors.As(err, &unknown)
	}

	_, next, _ := o.prepare(ctx) // a refusal shows when it is renewed
	switch {
	case present.Revoked != nil || present.Predecessor: // it should be recorded in this audit log
		return true
	case present.EndsWithIssuer: // another certificate from the same issuer would expire no later
		return next != present.Issuer
	case !time.Now().Before(renewAt(leaf)):
		return true
	case next == present.Issuer:
		return false
	case present.Cut:
		return true
	}

	above := o.parentKey(next)
	return len(above) > 0 && bytes.Equal(above, o.parentKey(present.Issuer))
}

// parentKey returns the id of the key that signed an issuer's certificate.
func (o *ownCert) parentKey(issuer string) []byte {
	der, err := o.authority.Registry.IssuerCertificate(issuer)
	if err != nil {
		return nil
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return nil
	}
	return c.AuthorityKeyId
}

// validNow is false for an expired certificate, and for one from a clock that had run ahead.
func validNow(c *x509.Certificate) bool {
	now := time.Now()
	return !now.Before(c.NotBefore) && !now.After(c.NotAfter)
}

func renewAt(c *x509.Certificate) time.Time {
	return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) * 2 / 3)
}

// ownNames returns the names under which clients reach the server.
func (s *storage) ownNames() []san.Name {
	hosts := []string{s.cfg.Host()}
	for _, u := range s.cfg.EarlierURLs {
		hosts = append(hosts, config.HostOfURL(u))
	}

	hosts = append(hosts, s.cfg.ServerNames...)
	if u := s.cfg.Enrol.ESTURL; u != "" {
		hosts = append(hosts, config.HostOfURL(u))
	}
	if s.dev {
		hosts = append(hosts, "localhost", "127.0.0.1")
	}
	if h, _, err := net.SplitHostPort(s.cfg.Listen.HTTPS); err == nil && s.dev {
		hosts = append(hosts, h)
	}

	var out []san.Name
	for _, h := range hosts {
		n, err := config.HostName(h)
		if err == nil && !slices.Contains(out, n) {
			out = append(out, n)
		}
	}

	return out
}

func (o *ownCert) renew(ctx context.Context) error {
	err := o.request(ctx)
	if !refusal.Is(err, refusal.BadPublicKey) {
		return err
	}

	// The key is blocked, e.g. since its certificate was revoked for keyCompromise, or the profile no longer allows its curve.
	file := filepath.Join(filepath.Dir(o.path), "key.pem")
	if err := os.Remove(file); err != nil {
		return fmt.Errorf("HTTPS key: %w", err)
	}
	if o.key, err = softwareKey(file, o.curve(ctx)); err != nil {
		return fmt.Errorf("HTTPS key: %w", err)
	}

	return o.request(ctx)
}

// hosts returns the server's names as a certificate has them.
func (o *ownCert) hosts() (dns []string, addresses []net.IP) {
	for _, n := range o.names {
		if n.Kind == san.IP {
			addresses = append(addresses, n.Addr().AsSlice())
		} else {
			dns = append(dns, n.Value)
		}
	}
	return dns, addresses
}

// prepare prepares a certificate for the current key, and names its issuer. That is the default one, unless its name constraints
// exclude the server, or its chain has ML-DSA, which would lock out older clients: then the present issuer stays, or its successor.
func (o *ownCert) prepare(ctx context.Context) (p *ca.Prepared, issuer string, err error) {
	var tmpl x509.CertificateRequest
	tmpl.DNSNames, tmpl.IPAddresses = o.hosts()
	r := ca.Request{Profile: ownProfile, Names: o.names, Requester: "server:" + o.node, Patient: true,
		Evidence: audit.Evidence{{Name: "request", Value: "the server's own TLS certificate"}}}
	if r.CSR, err = x509.CreateCertificateRequest(rand.Reader, &tmpl, o.key); err != nil {
		return nil, "", err
	}

	p, err = o.authority.Prepare(ctx, r)
	issuer = o.authority.Registry.IssuerFor(ctx, ownProfile, "")
	chain, _ := o.authority.Registry.PathToRoot(issuer) // without one, Prepare has said why
	if refusal.Is(err, refusal.BadName) || slices.ContainsFunc(chain, certfile.HasMLDSA) {
		other := r
		other.Issuer = o.presentIssuer(ctx)
		if second, err := o.authority.Prepare(ctx, other); err == nil {
			return second, o.authority.Registry.IssuerFor(ctx, ownProfile, other.Issuer), nil
		}
	}

	return p, issuer, err
}

// presentIssuer names the issuer of the stored certificate; if that is unknown, the first issuer.
func (o *ownCert) presentIssuer(ctx context.Context) string {
	if stored, err := o.read(o.path); err == nil {
		if c, err := o.authority.Inventory.CertificateByDER(ctx, stored.Leaf.Raw); err == nil {
			return c.Issuer
		}
	}
	return config.IssuingName
}

// request has a certificate issued for the current key.
func (o *ownCert) request(ctx context.Context) error {
	p, _, err := o.prepare(ctx)
	if err != nil {
		return fmt.Errorf("HTTPS certificate: %w", err)
	}
	c, err := o.authority.Issue(ctx, p, ca.RowChanges{})
	if err != nil {
		return fmt.Errorf("HTTPS certificate: %w", err)
	}

	chain := append([][]byte{c.DER}, c.Chain...)
	if err := safefile.Write(o.path, certfile.PEM(chain...), 0o644); err != nil {
		return fmt.Errorf("HTTPS certificate: %w", err)
	}

	leaf, err := x509.ParseCertificate(c.DER)
	if err != nil {
		return err
	}

	o.log.Info("HTTPS certificate issued", "serial", c.Serial, "until", c.NotAfter)
	return o.use(&tls.Certificate{Certificate: chain, PrivateKey: o.key, Leaf: leaf})
}

// renewalCheckInterval is how often to check whether the certificate is due.
const renewalCheckInterval = 10 * time.Minute

// clockCheckInterval is how soon a certificate is replaced that clients do not accept: a stopgap, or a certificate that is not valid yet as
// the clock had run ahead.
const clockCheckInterval = 2 * time.Second

// run renews the certificate in time. A third of the validity is left for further attempts.
func (o *ownCert) run(ctx context.Context) error {
	var retry backoff
	for looked := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(clockCheckInterval):
		}

		c, now := o.cur.Load(), time.Now()
		useless := c == o.stopgap.Load() || !validNow(c.Leaf)
		scheduled := !now.Before(renewAt(c.Leaf)) && o.failure.Load() == nil
		if !useless && !scheduled && now.Sub(looked) < renewalCheckInterval {
			continue
		}
		if c == o.stopgap.Load() && retry.waits(o.ledger.Head().Size) {
			continue
		}

		looked = now
		if !o.due(ctx, c.Leaf) {
			continue
		}
		if err := o.replace(ctx); err != nil {
			o.log.Error("HTTPS certificate not renewed", "err", err)
		}
		retry.tried(o.ledger.Head().Size)
	}
}
