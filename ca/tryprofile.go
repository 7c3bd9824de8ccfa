package ca

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"

	"chancery/ca/certprofile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// TryProfile refuses a profile, which need not be in force, if the certificate of every typical request trips a lint. Other
// refusals say nothing about it: they may be due to the samples, or to an issuer that is yet to be made. Errors:
// [*refusal.Error], and those of the database.
func (a *Authority) TryProfile(ctx context.Context, prof *certprofile.Profile) error {
	is, err := a.Registry.issuerFor(prof, "")
	if err != nil {
		return nil
	}

	samples, err := prof.Samples()
	if err != nil {
		return err
	}

	subject, err := dn.Name{{Type: "C", Value: "DE"}, {Type: "O", Value: "Sample"}, {Type: dn.CN, Value: "Sample"}}.DER()
	if err != nil {
		return err
	}

	var tripped *certprofile.Findings
	for _, sample := range samples {
		if prof.For(certprofile.Requests) {
			_, err = a.decideOn(ctx, prof, is, sample, Request{})
		} else {
			err = a.tryOwnKey(prof, is, sample.PublicKey, subject)
		}
		if err == nil {
			return nil
		}

		refused := refusal.As(err)
		if refused == nil {
			return err
		}
		if found, ok := refused.Subject.(*certprofile.Findings); ok && tripped == nil {
			tripped = found
		}
	}

	if tripped == nil {
		return nil
	}

	return refusal.New(refusal.BadProfile, "lints", "its certificates would fail these lints: %s; %s", tripped.String(), tripped.Cure())
}

// tryOwnKey encodes a certificate for a key of the cluster or of a CA; a root gets the key of is. Nothing is signed.
func (a *Authority) tryOwnKey(prof *certprofile.Profile, is *Issuer, pub crypto.PublicKey, subject []byte) error {
	p := &Prepared{issuer: is, profile: prof, pub: pub}
	if prof.SelfSigned {
		p.issuer, p.pub = &Issuer{key: is.key}, is.key.Public()
	}

	spki, err := x509.MarshalPKIXPublicKey(p.pub)
	if err != nil {
		return err
	}
	if err := a.fill(p, spki); err != nil {
		return err
	}

	if prof.SelfSigned {
		p.tmpl.AuthorityKeyId = p.tmpl.SubjectKeyId
	}
	p.tmpl.RawSubject = subject
	return p.encode()
}

// lintRefusal makes findings the refusal of a request, or else of the profile. Any other error is returned as it is.
func (p *Prepared) lintRefusal(err error) error {
	found, ok := errors.AsType[*certprofile.Findings](err)
	if !ok {
		return err
	}

	refused := refusal.New(refusal.BadCSR, "csr", "under profile %s the certificate would fail these lints: %s; %s",
		p.profile.Name, found.String(), found.Cure())
	if p.req.CSR == nil {
		refused.Code, refused.Field = refusal.BadProfile, "profile"
	}
	refused.Subject = found
	return refused
}
