package ca

import (
	"context"
	"crypto/x509"
	"maps"

	"chancery/ca/certprofile"
)

// This file gives the package's external tests access to its internals. It is not an export_test.go, because Go would then compile
// every package between this one and dbstore again for the test binary. Only tests may use it (TestHooksAreForTestsOnly).

// AuthorityHooks are the internals of an [Authority].
type AuthorityHooks struct{ *Authority }

// ForTest returns the internals of an authority.
func ForTest(a *Authority) AuthorityHooks { return AuthorityHooks{a} }

// Follow brings the inventory up to the newest certificate.
func (a AuthorityHooks) Follow(ctx context.Context) error {
	for {
		if n, err := a.Inventory.addBatch(ctx); err != nil || n == 0 {
			return err
		}
	}
}

// TBSForTest returns the bytes that Issue will have signed.
func TBSForTest(p *Prepared) []byte { return p.tbs }

// ReencodeForTest encodes once more after a change that no check of Prepare would have let through.
func ReencodeForTest(p *Prepared, change func(*x509.Certificate)) error {
	change(p.tmpl)
	return p.encode()
}

// SwapProfile replaces a profile by a changed copy, as officers could.
func (a AuthorityHooks) SwapProfile(name string, change func(*certprofile.Spec)) (restore func()) {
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
func (a AuthorityHooks) Set(issuer string, s IssuerSettings) {
	is, err := a.Registry.Issuer(issuer)
	if err != nil {
		panic(err)
	}
	is.settingsInForce.Store(&s)
}
