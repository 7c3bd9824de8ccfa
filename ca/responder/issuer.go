package responder

import (
	"crypto"
	"crypto/x509"
	"slices"
	"sync/atomic"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/internal/ratelimit"
)

// issuer is an issuer as one request or batch sees it.
type issuer struct {
	ca.OCSPIssuer
	*issuerState
}

// issuerState outlives requests, and renewals of the issuer's certificate, which keep its name and key.
type issuerState struct {
	hashed    [4]hashedIssuer                  // how requests name it, by each hash; SHA-1 is the first
	live      ratelimit.Budget                 // for responses that are signed for one request
	presigned atomic.Uint64                    // done entry up to which this node knows that certificates have responses
	responder atomic.Pointer[x509.Certificate] // see checkResponder
	proven    atomic.Pointer[x509.Certificate] // see checkAssembled
}

// issuers returns the issuers that answer OCSP requests.
func (r *Responder) issuers() (out []*issuer) {
	for _, i := range r.cfg.CA.Registry.OCSPIssuers() {
		state, ok := r.byName.Load(i.Name)
		if !ok {
			hashed, err := issuerHashes(i.Certificate)
			if err != nil {
				r.warn("OCSP requests cannot be answered", "issuer", i.Name, "err", err)
				continue
			}
			state, _ = r.byName.LoadOrStore(i.Name, &issuerState{hashed: hashed})
		}

		out = append(out, &issuer{i, state.(*issuerState)})
	}

	return out
}

// issuerOf finds the issuer that all the CertIDs name. It returns nil if that is unknown, or if they name several.
func (r *Responder) issuerOf(certs []certID) *issuer {
	for _, i := range r.issuers() {
		if !slices.ContainsFunc(certs, func(c certID) bool { return !slices.Contains(i.hashed[:], c.issuer) }) {
			return i
		}
	}
	return nil
}

// issuerHashes returns the hashes of an issuer's name and key, by each algorithm that a CertID may use.
func issuerHashes(cert *x509.Certificate) (out [4]hashedIssuer, err error) {
	bits, err := certprofile.PublicKeyBits(cert.RawSubjectPublicKeyInfo)
	if err != nil {
		return out, err
	}

	for i, hash := range [...]crypto.Hash{crypto.SHA1, crypto.SHA256, crypto.SHA384, crypto.SHA512} {
		digest := func(b []byte) string {
			h := hash.New()
			h.Write(b)
			return string(h.Sum(nil))
		}
		out[i] = hashedIssuer{hash, digest(cert.RawSubject), digest(bits)}
	}

	return out, nil
}
