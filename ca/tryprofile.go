package ca

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"

	"chancery/ca/certprofile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// TryProfile prepares sample requests under a profile, which need not be in force. It refuses the profile if no sample gets
// through and at least one fails a lint. Other refusals say nothing about the profile: they may be due to the samples, or to an
// issuer that is yet to be created. It returns a [*refusal.Error], or an error of the database.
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

	return refusal.New(refusal.BadProfile, "lints", "its certificates would fail these lints: %s; %s", tripped.String(), tripped.Remedy())
}

// tryOwnKey encodes and lints a certificate for a key of the cluster or of a CA. For a root, the key of is stands in as both
// subject and signer. Nothing is signed.
func (a *Authority) tryOwnKey(prof *certprofile.Profile, is *Issuer, pub crypto.PublicKey, subject []byte) error {
	p := &Prepared{issuer: is, profile: prof, pub: pub}
	if prof.SelfSigned {
		p.issuer = &Issuer{key: is.key}
		p.pub = is.key.Public()
	}

	spki, err := x509.MarshalPKIXPublicKey(p.pub)
	if err != nil {
		return fmt.Errorf("encoding the public key: %w", err)
	}
	if err := a.fillTemplate(p, spki); err != nil {
		return err
	}

	if prof.SelfSigned {
		p.tmpl.AuthorityKeyId = p.tmpl.SubjectKeyId
	}
	p.tmpl.RawSubject = subject
	return p.encode()
}

// lintRefusal turns the linter's findings into a refusal, which blames the CSR if there is one and otherwise the profile. Any
// other error, or nil, is returned as it is.
func (p *Prepared) lintRefusal(err error) error {
	found, ok := errors.AsType[*certprofile.Findings](err)
	if !ok {
		return err
	}

	refused := refusal.New(refusal.BadCSR, "csr", "under profile %s the certificate would fail these lints: %s; %s",
		p.profile.Name, found.String(), found.Remedy())
	if p.req.CSR == nil {
		refused.Code = refusal.BadProfile
		refused.Field = "profile"
	}
	refused.Subject = found
	return refused
}
