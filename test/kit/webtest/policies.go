package webtest

import (
	"context"
	"time"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/internal/refusal"
)

// fakePolicies has one profile in force; it fails on command.
type fakePolicies struct{ fail *error }

func (f fakePolicies) one() policy.Document {
	return policy.Document{
		Kind: "profile", Name: "web", Version: 2, State: policy.Active, JSON: []byte(`{"validity":"30d"}`), Author: "admin",
		Made: time.Unix(1790000000, 0).UTC(), Leaf: 7,
	}
}

func (f fakePolicies) InForce(context.Context) (*policy.Set, error) {
	return policy.NewSet(f.one()), *f.fail
}

func (f fakePolicies) Versions(_ context.Context, kind, name string) ([]policy.Document, error) {
	switch {
	case kind != "profile":
		return nil, &refusal.Error{Field: "kind", Detail: "it is no kind of policy; allowed: profile"}
	case name != "web":
		return nil, *f.fail
	}
	return []policy.Document{f.one()}, *f.fail
}

func (f fakePolicies) Write(_ context.Context, kind, name string, text []byte, author string) (policy.Document, error) {
	if err := ca.CheckProfile(name, text); err != nil {
		return policy.Document{}, &refusal.Error{Field: "document", Detail: err.Error()}
	}
	return policy.Document{Kind: kind, Name: name, Version: 1, State: policy.Draft, JSON: text, Author: author}, *f.fail
}

func (f *FakeCA) Preview(_ context.Context, profile string, _ []byte, r ca.Request) (*ca.Preview, error) {
	if f.Fail != nil {
		return nil, f.Fail
	}
	if profile == "" || len(r.CSR) == 0 {
		return nil, &refusal.Error{Code: refusal.BadProfile, Field: "profile", Detail: "there is no such profile"}
	}
	return &ca.Preview{DER: f.issuer, Issuer: "issuing"}, nil
}

func (f *FakeCA) Issuers(context.Context) ([]ca.IssuerInfo, error) {
	if f.Fail != nil {
		return nil, f.Fail
	}
	return []ca.IssuerInfo{
		{
			Name: "issuing", Parent: "root", Key: "issuing", DER: f.issuer, Entry: 9, Default: true,
			Cross: []ca.CrossCertificate{{By: "old", DER: f.issuer}},
		},
	}, nil
}
