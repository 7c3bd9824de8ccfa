package acme

import (
	"context"
	"fmt"
	"time"

	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/ca/san"
)

// Prepared is the permission to issue one certificate, spent once.
type Prepared interface {
	Serial() string // lower-case hex
	// Warning names the extensions and usages that the CSR asks for and the certificate will lack, or is "".
	Warning() string
}

// FromCA adapts the CA's authority and revoker to [Authority].
func FromCA(a *ca.Authority, revoker *revocation.Revoker) Authority {
	return authority{ca: a, revoker: revoker, Inventory: a.Inventory}
}

type authority struct {
	ca      *ca.Authority
	revoker *revocation.Revoker
	*ca.Inventory
}

func (a authority) Prepare(ctx context.Context, r ca.Request) (Prepared, error) {
	p, err := a.ca.Prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	return p, nil
}

func (a authority) Issue(ctx context.Context, p Prepared, with ca.RowChanges) (*ca.Certificate, error) {
	prepared, ok := p.(*ca.Prepared)
	if !ok {
		return nil, fmt.Errorf("acme: %T was not prepared by this authority", p)
	}
	return a.ca.Issue(ctx, prepared, with)
}

func (a authority) Revoke(ctx context.Context, r revocation.Request) error {
	return a.revoker.Revoke(ctx, r)
}

func (a authority) Chains(issuer string) ([][][]byte, error) {
	chains, err := a.ca.Registry.Chains(issuer)
	if err != nil {
		return nil, err
	}
	withRoot, err := a.ca.Registry.ChainWithRoot(issuer)
	if err != nil {
		return nil, err
	}
	return append(chains, withRoot), nil
}

func (a authority) CheckNames(ctx context.Context, profile, issuer string, names []san.Name) error {
	return a.ca.CheckNames(ctx, profile, issuer, names)
}

func (a authority) CheckValidity(ctx context.Context, profile string, notBefore, notAfter time.Time) error {
	return a.ca.CheckValidity(ctx, profile, notBefore, notAfter)
}
