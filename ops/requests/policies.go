package requests

import (
	"context"
	jsonv1 "encoding/json"
	"slices"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/audit/cosign"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Policies puts policy documents into force.
//
// Two requests for the same policy can both run if they are approved at the same moment on two nodes. The later request wins.
type Policies struct {
	Book   *policy.Book
	CA     *ca.Authority
	HSM    *hsmstore.Store
	Ledger *audit.Ledger
	Kinds  feature.PolicyKinds

	Features []feature.Running // including features that are off
	On       feature.Set
	Withheld map[string]error // see [feature.List.WithheldProfiles]

	// These are for the limits of names, and for the witnesses of keys.
	OwnNames  []san.Name    // of the server's HTTPS certificate
	Witnesses []*cosign.Key // in the configuration file

	// WithTerms is [admin.Approvals.WithTerms].
	WithTerms func(ctx context.Context, action string, parameters []byte) ([]byte, error)
	// Requests lists the newest requests in a state.
	Requests func(ctx context.Context, state admin.State, limit int) ([]admin.Record, error)
}

// Plan refuses changes as a request for them would be refused, and otherwise says whom they affect. It stores nothing.
func (a Policies) Plan(ctx context.Context, by admin.Principal, changes []policy.Change) (warnings []phrase.Phrase, err error) {
	parameters, err := jsonv1.Marshal(policy.Parameters{Changes: changes}) // v2 would leave a document that is {} out
	if err != nil {
		return nil, err
	}
	p, err := policy.ReadParameters(parameters)
	if err == nil {
		err = a.Check(ctx, p)
	}
	if refusal.Is(err, refusal.FeatureOff) {
		return nil, refusal.As(err)
	}
	if err != nil {
		return nil, refusal.New(refusal.BadProposal, "", "%v", err)
	}

	// The signing limits are part of the request, and count towards its size.
	if _, err := a.WithTerms(ctx, admin.ChangePolicy, parameters); err != nil {
		return nil, err
	}

	r, err := a.review(ctx, changes)
	if err != nil {
		return nil, err
	}
	return a.warnings(ctx, r, by)
}

func (a Policies) review(ctx context.Context, changes []policy.Change) (*feature.Review, error) {
	now, err := a.Book.InForce(ctx)
	if err != nil {
		return nil, err
	}

	r := feature.NewReview(now, changes...)
	r.Route = a.CA.Registry.Route
	r.Certificates = a.CA.Inventory.Certificates
	r.Key = a.KeyNamed
	r.Withheld = a.Withheld
	r.On = a.On
	return r, nil
}

// KeyNamed finds a key whose ceremony was finished.
func (a Policies) KeyNamed(name string) (key hsmstore.KeyInfo, exists bool) {
	all := a.HSM.Keys()
	at := slices.IndexFunc(all, func(k hsmstore.KeyInfo) bool { return k.Name == name && k.State != hsmstore.KeyUnproved })
	if at < 0 {
		return key, false
	}
	return all[at], true
}

// warnings asks each feature whom a change affects. A feature that is off serves nobody, and is asked only about its own policies.
func (a Policies) warnings(ctx context.Context, r *feature.Review, by admin.Principal) ([]phrase.Phrase, error) {
	var all feature.Warnings
	for _, f := range a.Features {
		isOwn := func(c policy.Change) bool { return a.kindOf(c).Feature.Owner() == f.Name }
		concerned := a.On.Has(f.Name) || slices.ContainsFunc(r.Changes, isOwn)
		if f.Policies.Warn == nil || !concerned {
			continue
		}

		w, err := f.Policies.Warn(ctx, r, by)
		if err != nil {
			return nil, err
		}
		all.Data = append(all.Data, w.Data...)
		all.Access = append(all.Access, w.Access...)
		all.Routes = append(all.Routes, w.Routes...)
		all.Stopped = append(all.Stopped, w.Stopped...)
	}

	names, err := nameWarnings(ctx, r, by)
	if err != nil {
		return nil, err
	}
	return slices.Concat(all.Data, all.Access, all.Routes, defaultsToMLDSA(r), names, all.Stopped), nil
}

// kindOf returns the zero value for a kind that the book refuses.
func (a Policies) kindOf(c policy.Change) feature.PolicyKind {
	kind, _ := a.Kinds.Find(c.Kind)
	return kind
}

// defaultsToMLDSA warns of a default issuer whose certificates older clients cannot check.
func defaultsToMLDSA(r *feature.Review) []phrase.Phrase {
	if !r.Changed(ca.ServerPolicy, ca.ServerPolicy) {
		return nil
	}

	plain := &certprofile.Profile{}
	before, _ := r.RouteUnder(r.Before)(plain, "") // without an issuer, neither has ML-DSA
	after, _ := r.RouteUnder(r.After)(plain, "")
	if before.MLDSA || !after.MLDSA {
		return nil
	}
	return []phrase.Phrase{phrase.Of("clients without ML-DSA cannot check the certificates of %s, which every profile without issuers "+
		"would get, those for signing keys too", after.Issuer)}
}
