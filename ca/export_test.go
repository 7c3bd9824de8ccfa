package ca

import (
	"context"
	"crypto/x509"
	"maps"

	"chancery/ca/certprofile"
)

var NewSerial = newSerial

// Follow brings the inventory up to the newest certificate.
func (a *Authority) Follow(ctx context.Context) error {
	for {
		if n, err := a.Inventory.addBatch(ctx); err != nil || n == 0 {
			return err
		}
	}
}

// TBS are the bytes that Issue will have signed.
func (p *Prepared) TBS() []byte { return p.tbs }

// Reencode encodes once more after a change that no check of Prepare would have let through.
func (p *Prepared) Reencode(change func(*x509.Certificate)) error {
	change(p.tmpl)
	return p.encode()
}

// SwapProfile replaces a profile by a changed copy, as officers could.
func (a *Authority) SwapProfile(name string, change func(*certprofile.Spec)) (restore func()) {
	old, err := a.Registry.rules(context.Background())
	if err != nil {
		panic(err)
	}

	spec := old.profiles[name].Spec
	change(&spec)
	p, err := certprofile.New(name, spec)
	if err != nil {
		panic(err)
	}

	now := &rules{set: old.set, profiles: maps.Clone(old.profiles)}
	now.profiles[name] = p
	a.Registry.inForce.Store(now)
	return func() { a.Registry.inForce.Store(old) }
}

// Set puts settings of an issuer into force.
func (a *Authority) Set(issuer string, s IssuerSettings) {
	is, err := a.Registry.Issuer(issuer)
	if err != nil {
		panic(err)
	}
	is.settingsInForce.Store(&s)
}

// PrepareSamples returns those samples of a profile that the default issuer would sign.
func (a *Authority) PrepareSamples(ctx context.Context, profile string) (out []*Prepared) {
	prof, err := a.Registry.profileFor(ctx, profile, certprofile.Requests)
	if err != nil {
		return nil
	}
	is, err := a.Registry.issuerFor(prof, "")
	if err != nil {
		return nil
	}

	samples, _ := prof.Samples()
	for _, sample := range samples {
		if p, err := a.decideOn(ctx, prof, is, sample, Request{}); err == nil {
			out = append(out, p)
		}
	}

	return out
}

// TBSByCryptoX509 encodes the template again.
func (p *Prepared) TBSByCryptoX509() ([]byte, error) { return p.captureTBS(p.issuer.cert) }
