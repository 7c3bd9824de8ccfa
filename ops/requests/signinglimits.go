package requests

import (
	"context"
	"errors"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/approvalterms"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/ca"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// setSigningLimits sets the signing limits. It has no parameters but its reason and its terms.
var setSigningLimits = kind[admin.Why]{
	Name:     admin.SetSigningLimits,
	Acts:     oneAct(func(admin.Why) string { return quorum.SetSigningLimitsAct() }),
	Describe: describeSigningLimits,
	handle: func(s Services) request.Handler[admin.Why] {
		return request.Handler[admin.Why]{Check: s.SigningLimits.check, Execute: s.SigningLimits.set}
	},
}

func describeSigningLimits(admin.Why) request.Description {
	return request.Reversible(phrase.Of("update the signing limits to match the policies"),
		phrase.Of("Anything that the signing limits do not allow will be refused."))
}

// SigningLimits derives the signing limits from the policies. It is the approvals service's [admin.SignerTerms], and handles the request
// that sets them.
type SigningLimits struct {
	HSM      *hsmstore.Store
	Book     *policy.Book
	Issuers  func() []ca.IssuerFacts
	Features feature.List
	Dev      bool
}

func (a SigningLimits) check(ctx context.Context, _ admin.Why) error {
	report, err := a.Report(ctx)
	if err != nil {
		return err
	}
	if len(report.Needed) == 0 {
		return errors.New("the signing limits already allow exactly what the policies need")
	}
	return nil
}

// set has nothing left to do, because terms come into force with their grant.
func (a SigningLimits) set(ctx context.Context, g *admin.Grant, _ admin.Why) (any, error) {
	if err := g.Spend(quorum.SetSigningLimitsAct()); err != nil {
		return nil, err
	}

	approved, _, err := a.HSM.SigningLimits(ctx)
	if err != nil {
		return nil, err
	}
	return map[string]string{"digest": approved.Digest()}, nil
}

// Report returns the signing limits, and how they differ from what the policies need.
func (a SigningLimits) Report(ctx context.Context) (adminapi.SigningLimits, error) {
	approved, enforced, err := a.HSM.SigningLimits(ctx)
	if err != nil {
		return adminapi.SigningLimits{}, err
	}
	stock, err := a.stock(ctx)
	if err != nil {
		return adminapi.SigningLimits{}, err
	}

	return adminapi.SigningLimits{
		Digest:   approved.Digest(),
		Enforced: enforced.Digest(),
		Approved: approved,
		Needed:   approved.ChangeTo(a.Features.Needs(stock)),
	}, nil
}

// InUse implements [admin.SignerTerms].
func (a SigningLimits) InUse(ctx context.Context) bool { return a.HSM.HasSigningLimits(ctx) }

// Granted implements [admin.SignerTerms].
func (a SigningLimits) Granted(ctx context.Context) signlimit.Entries {
	a.HSM.NoteGrant(ctx)
	approved, _, _ := a.HSM.SigningLimits(ctx) // if they cannot be read, nothing is signed either
	return approved
}

// For implements [admin.SignerTerms].
func (a SigningLimits) For(ctx context.Context, action string, parameters []byte) (approvalterms.Terms, error) {
	change, err := a.changeFor(ctx, action, parameters)
	return approvalterms.Terms{SigningLimits: change}, err
}

func (a SigningLimits) changeFor(ctx context.Context, action string, parameters []byte) (signlimit.Entries, error) {
	if action == admin.SetSigningLimits {
		report, err := a.Report(ctx)
		return report.Needed, err
	}

	effect, has := Declared(a.Features).Effect(action, parameters)
	if !has {
		return nil, nil
	}
	approved, _, err := a.HSM.SigningLimits(ctx)
	if err != nil {
		return nil, err
	}

	// Only the request to set them brings the first signing limits, because these must be complete.
	if len(approved) == 0 {
		return nil, nil
	}

	before, err := a.stock(ctx)
	if err != nil {
		return nil, err
	}
	return approved.ChangeBetween(a.Features.Needs(before), a.Features.Needs(before.After(effect))), nil
}

// stock lists keys in every state. A signing limit need not follow these states, since a key that is disabled or destroyed signs nothing
// anyway.
func (a SigningLimits) stock(ctx context.Context) (feature.Stock, error) {
	policies, err := a.Book.InForce(ctx)
	if err != nil {
		return feature.Stock{}, err
	}

	s := feature.NewStock(policies)
	s.Dev = a.Dev
	for _, k := range a.HSM.Keys() {
		s.Keys[k.Name] = request.Key{Name: k.Name, Purpose: k.Purpose, Algorithm: k.Algorithm}
	}
	for _, i := range a.Issuers() {
		s.Issuers[i.Name] = i
	}
	for _, m := range a.HSM.HSMs() {
		if m.Role == hsmstore.RoleOffline {
			s.OfflineHSMs = append(s.OfflineHSMs, m.Name)
		}
	}
	return s, nil
}
