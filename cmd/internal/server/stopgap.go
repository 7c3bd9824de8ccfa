package server

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"path/filepath"
	"time"

	"chancery/internal/certfile"
	"chancery/internal/safefile"
	"chancery/ops/health"
)

// stopgapLifetime leaves officers time to meet.
const stopgapLifetime = 90 * 24 * time.Hour

// maxSkipped is how many looks at the clock pass at most between two attempts to replace the stopgap: one minute's.
const maxSkipped = int(time.Minute / clockCheckInterval)

// backoff spaces the attempts to replace the stopgap. Whatever officers do about it is recorded in the audit log, so a new entry ends the
// wait.
type backoff struct {
	entries     uint64 // in the audit log after the last attempt
	pause, left int    // in looks
}

// waits counts one look, and reports whether it is too early for an attempt.
func (b *backoff) waits(entries uint64) bool {
	if entries != b.entries {
		*b = backoff{}
	}
	b.left--
	return b.left >= 0
}

func (b *backoff) tried(entries uint64) {
	b.entries = entries
	b.left = b.pause
	b.pause = min(2*b.pause+1, maxSkipped)
}

// useStopgap serves a self-signed certificate while no issuer can sign a certificate, as when all have expired. Officers who are given its
// file can connect, in a browser too, and repair the CA. It is kept across restarts, so that they need it only once.
func (o *ownCert) useStopgap() error {
	path := filepath.Join(filepath.Dir(o.path), "stopgap.pem")
	c, err := o.read(path)
	if err != nil || !validNow(c.Leaf) {
		if c, err = o.newStopgap(path); err != nil {
			return fmt.Errorf("HTTPS certificate: %w", err)
		}
	}

	was := o.cur.Load()
	o.stopgap.Store(c)
	if err := o.use(c); err != nil {
		return err
	}
	if was != nil && was.Leaf.Equal(c.Leaf) {
		return nil
	}

	o.log.Error("ALARM: the server has no valid HTTPS certificate and uses a self-signed one, which clients reject; to fix the CA, "+
		"run commands with --roots FILE", "file", path, "sha256", Fingerprint(c.Leaf.Raw))
	return nil
}

func (o *ownCert) newStopgap(path string) (*tls.Certificate, error) {
	now := time.Now()
	tmpl := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "Chancery stopgap"},
		NotBefore:             now.Add(-time.Hour),
		NotAfter:              now.Add(stopgapLifetime),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true, // and no CA: trusting it trusts this server's names alone
	}
	tmpl.DNSNames, tmpl.IPAddresses = o.hosts()

	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, o.key.Public(), o.key)
	if err != nil {
		return nil, err
	}
	if err := safefile.Write(path, certfile.PEM(der), 0o644); err != nil {
		return nil, err
	}

	return o.read(path)
}

// state returns the certificate in use, and what health needs to know of it.
func (o *ownCert) state() health.OwnCertificate {
	cur := o.cur.Load()
	state := health.OwnCertificate{HTTPS: cur.Leaf, Stopgap: cur == o.stopgap.Load()}
	if why := o.failure.Load(); why != nil {
		state.NotRenewed = *why
	}
	return state
}
