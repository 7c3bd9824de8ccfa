package requests

import (
	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/ops/keys"
)

// This file says what each request changes of the things that ceilings are derived from.

func policyEffect(p policy.Parameters) (request.Effect, error) {
	return request.Effect{Policies: p.Changes}, nil
}

func keyEffect(name, purpose, algorithm string) (request.Effect, error) {
	id, err := audit.ParsePurpose(purpose)
	return request.Effect{Keys: []request.Key{{Name: name, Purpose: id, Algorithm: algorithm}}}, err
}

func keysOf(specs []hsmstore.KeySpec) (list []request.Key) {
	for _, spec := range specs {
		list = append(list, request.Key{Name: spec.Name, Purpose: spec.Purpose, Algorithm: spec.Algorithm})
	}
	return list
}

func keyRotationEffect(p keys.Rotation) (request.Effect, error) {
	r, err := workOf(p)
	return request.Effect{Policies: r.changes, Keys: keysOf(r.specs)}, err
}

func issuerEffect(p admin.IssuerParameters) (request.Effect, error) {
	issuer := request.Issuer{Name: p.Name, Key: p.Name, Root: p.Parent == p.Name, HSMs: p.Members}
	return request.Effect{Issuers: []request.Issuer{issuer}}, nil
}

func adoptionEffect(p admin.AdoptIssuerParameters) (request.Effect, error) {
	if p.Renews {
		return request.Effect{}, nil
	}
	return request.Effect{Issuers: []request.Issuer{{Name: p.Name, Key: p.Key, Adopted: true}}}, nil
}

func rotationEffect(p RotationParameters) (e request.Effect, err error) {
	if !p.Exists {
		e, err = issuerEffect(*p.Issuer)
	}
	e.Policies = p.Changes
	return e, err
}
