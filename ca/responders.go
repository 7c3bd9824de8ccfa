package ca

import (
	"context"
	"crypto/x509"
)

// OCSPProfile is the profile of responders' certificates.
const OCSPProfile = "ocsp"

// Responder returns the certificate with which the OCSP responses of an issuer are verified, renewed if due.
func (a *Authority) Responder(ctx context.Context, issuer string) (*Certificate, error) {
	is, err := a.Registry.Issuer(issuer)
	if err != nil {
		return nil, err
	}
	return a.certificateFor(ctx, is.name, is.ocspSettings().Key, OCSPProfile)
}

// ResponderCertificate is [Authority.Responder] for a given key.
func (a *Authority) ResponderCertificate(ctx context.Context, issuer, key string) (*Certificate, error) {
	return a.certificateFor(ctx, issuer, key, OCSPProfile)
}

// OCSPIssuer is what a responder needs to know of an issuer.
type OCSPIssuer struct {
	Name        string
	SPKI        [32]byte
	Certificate *x509.Certificate
	Settings    OCSPSettings // with the defaults filled in
	Inherited   bool         // the issuer signed before this audit log began, so an unknown serial may be one of its certificates
}

// OCSPIssuers lists the issuers that have OCSP enabled, as of the last [Registry.Refresh]. An issuer that has expired can certify no
// responder, and is left out.
func (reg *Registry) OCSPIssuers() (out []OCSPIssuer) {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, i := range reg.issuers {
		if settings := i.ocspSettings(); settings.Enabled && !reg.cfg.Now().After(i.cert.NotAfter) {
			inherited := reg.cfg.Predecessor != "" || i.adoption != nil
			out = append(out, OCSPIssuer{Name: i.name, SPKI: i.spki, Certificate: i.cert, Settings: settings, Inherited: inherited})
		}
	}
	return out
}

// Refresh reads the settings in force. After an error, known reports whether earlier settings are available.
func (reg *Registry) Refresh(ctx context.Context) (known bool, err error) {
	_, err = reg.rules(ctx)
	return reg.inForce.Load() != nil, err
}
