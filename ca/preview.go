package ca

import (
	"context"
	"fmt"

	"chancery/ca/internal/tosign"
)

// Preview is what a request would become under a profile that need not be in force.
type Preview struct {
	DER     []byte   // the certificate, under a signature that never verifies
	Issuer  string   // who would sign it
	Notices []string // lints that would be in the evidence as notices
}

// Preview decides as [Authority.Prepare] does and stores nothing. json is the profile; nil: the one in force under that name.
// Errors: *refusal.Error, for the request or for the profile.
func (a *Authority) Preview(ctx context.Context, name string, json []byte, r Request) (*Preview, error) {
	prof, err := a.Registry.draftOrActive(ctx, name, json)
	if err != nil {
		return nil, err
	}

	p, err := a.decide(ctx, prof, r)
	if err != nil {
		return nil, err
	}
	der, err := tosign.AssembleUnsigned(p.tbs, p.issuer.key.Public())
	if err != nil {
		return nil, fmt.Errorf("previewing: %w", err)
	}

	return &Preview{DER: der, Issuer: p.issuer.name, Notices: p.lint.Notices}, nil
}
