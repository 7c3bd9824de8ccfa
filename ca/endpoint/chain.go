package endpoint

import (
	"bytes"
	"crypto/x509"
	"slices"
	"time"

	"chancery/internal/certfile"
)

// maxChain bounds what is kept of one endpoint's certificates, in bytes.
const maxChain = 32 << 10

// joined returns a chain in the form of [Result.Chain].
func joined(chain []*x509.Certificate) (out []byte) {
	for _, c := range chain {
		out = append(out, c.Raw...)
	}
	if len(out) > maxChain {
		return nil
	}
	return out
}

// lacks returns the first CA of our chain that the endpoint does not send in a valid certificate; nil if clients can do
// without, as the certificates that it sends lead to a root in another way.
func (f Finding) lacks(now time.Time, roots *x509.CertPool) *x509.Certificate {
	sent, err := certfile.ParseAll(f.Chain)
	if err != nil || len(sent) == 0 {
		return nil
	}

	others := x509.NewCertPool()
	for _, c := range sent[1:] {
		others.AddCert(c)
	}

	anyUse := []x509.ExtKeyUsage{x509.ExtKeyUsageAny}
	if _, err := sent[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: others, CurrentTime: now, KeyUsages: anyUse}); err == nil {
		return nil
	}

	for _, der := range f.Issuers {
		needed, err := certfile.Parse(der)
		if err != nil {
			return nil
		}
		if !slices.ContainsFunc(sent, func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubject, needed.RawSubject) && bytes.Equal(c.RawSubjectPublicKeyInfo, needed.RawSubjectPublicKeyInfo) &&
				!now.After(c.NotAfter)
		}) {
			return needed
		}
	}

	return nil
}
