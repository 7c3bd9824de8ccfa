package ca

import (
	"context"
	"fmt"

	"chancery/ca/internal/tosign"
	"chancery/ca/san"
)

// Preview is what a request would become under a profile that need not be in force.
type Preview struct {
	DER     []byte // the certificate, under a signature that never verifies
	Issuer  string // who would sign it
	Names   []san.Name
	Notices []string // lints that would be in the evidence as notices
}

// Preview runs steps 2 to 7 of [Authority.Prepare], and neither signs nor stores anything. json is a draft of the profile, or nil for the
// profile in force under that name. A fault of the request or of the profile is a [*refusal.Error].
func (a *Authority) Preview(ctx context.Context, name string, json []byte, r Request) (*Preview, error) {
	prof, err := a.Registry.draftOrActive(ctx, name, json)
	if err != nil {
		return nil, err
	}

	is, err := a.chooseIssuer(prof, r)
	if err != nil {
		return nil, err
	}
	p, err := a.decide(ctx, prof, is, r)
	if err != nil {
		return nil, err
	}
	der, err := tosign.AssembleUnsigned(p.tbs, p.issuer.key.Public())
	if err != nil {
		return nil, fmt.Errorf("previewing: %w", err)
	}

	return &Preview{DER: der, Issuer: p.issuer.name, Names: p.names, Notices: p.lint.Notices}, nil
}
