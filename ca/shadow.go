package ca

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"

	"chancery/ca/certprofile"
	"chancery/ca/internal/tosign"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Shadow is what a profile would have made of a request that another CA answered with a
// certificate.
type Shadow struct {
	Refused *refusal.Error           // nil if there would be a certificate
	Differs []certprofile.Difference // fields that would differ
}

// Shadow asks what a profile would make of a request for the key, names and subject of a certificate that another CA issued. Nothing is
// signed or stored. json is a draft of the profile, or nil for the profile in force under that name. If the certificate or the profile
// cannot be read, the error is a [*refusal.Error].
func (a *Authority) Shadow(ctx context.Context, name string, json []byte, issuer string, der []byte) (Shadow, error) {
	prof, err := a.Registry.draftOrActive(ctx, name, json)
	if err != nil {
		return Shadow{}, err
	}
	is, err := a.Registry.issuerFor(prof, issuer)
	if err != nil {
		return Shadow{}, err
	}

	cert, err := certfile.Parse(der)
	if err != nil {
		return Shadow{}, refusal.New(refusal.BadCSR, "certificate", "it cannot be read as a certificate (RFC 5280 §4.1)")
	}

	// A refusal of the request is the answer to the question, and not an error.
	req, err := certprofile.RequestFor(cert, prof)
	if err == nil {
		var p *Prepared
		if p, err = a.decideOn(ctx, prof, is, req, Request{Profile: name, Issuer: issuer, Requester: "shadow"}); err == nil {
			return p.differences(cert)
		}
	}
	if denial, ok := errors.AsType[*refusal.Error](err); ok {
		return Shadow{Refused: denial}, nil
	}

	return Shadow{}, err
}

// draftOrActive finds the profile of a preview: json, or the profile in force under that name.
func (reg *Registry) draftOrActive(ctx context.Context, name string, json []byte) (*certprofile.Profile, error) {
	if json == nil {
		return reg.profileFor(ctx, name, certprofile.Requests)
	}

	prof, err := certprofile.Read(name, json)
	if err != nil {
		return nil, refusal.New(refusal.BadProfile, "document", "%v", err)
	}
	if !prof.For(certprofile.Requests) {
		return nil, refusal.New(refusal.BadProfile, "document", "profile %s is not for requests, so it cannot be previewed with one", name)
	}

	return prof, nil
}

// differences lists how a prepared certificate differs from an existing one.
func (p *Prepared) differences(was *x509.Certificate) (s Shadow, err error) {
	der, err := tosign.AssembleUnsigned(p.tbs, p.issuer.key.Public())
	if err != nil {
		return s, err
	}
	would, err := certfile.Parse(der)
	if err != nil {
		return s, fmt.Errorf("reading back the certificate: %w", err)
	}
	return Shadow{Differs: certprofile.Differences(was, would)}, nil
}
