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

// joinChain returns a chain in the form of [Result.Chain], or nil if it is too long to keep.
func joinChain(chain []*x509.Certificate) (out []byte) {
	for _, c := range chain {
		out = append(out, c.Raw...)
	}
	if len(out) > maxChain {
		return nil
	}
	return out
}

// missingCA returns the first CA of the certificate's chain for which the endpoint sends no valid certificate. It returns nil if
// clients can do without, because those that it sends lead to a root in another way.
func (f Finding) missingCA(now time.Time, roots *x509.CertPool) *x509.Certificate {
	sent, err := certfile.ParseAll(f.Chain)
	if err != nil {
		return nil
	}
	if len(sent) == 0 {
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

		// Any certificate of that CA will do, such as a renewed one or a cross-certificate, as long as it has not expired.
		serves := func(c *x509.Certificate) bool {
			sameCA := bytes.Equal(c.RawSubject, needed.RawSubject) && bytes.Equal(c.RawSubjectPublicKeyInfo, needed.RawSubjectPublicKeyInfo)
			return sameCA && !now.After(c.NotAfter)
		}
		if !slices.ContainsFunc(sent, serves) {
			return needed
		}
	}

	return nil
}
