package requests

import (
	"cmp"
	"context"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// makeIssuer creates a root CA, or a CA below another CA.
var makeIssuer = kind[admin.IssuerParameters]{
	Name:       admin.MakeIssuer,
	Acts:       issuerActs,
	Describe:   describeIssuer,
	Effect:     issuerEffect,
	CheckTerms: checkParties(issuerParties),
	handle: func(s Services) request.Handler[admin.IssuerParameters] {
		return request.Handler[admin.IssuerParameters]{
			Check: s.Issuers.checkMakeIssuer, Execute: s.Issuers.makeIssuer, Obstacle: s.Issuers.readyToMake,
			Terms: certifying(issuerParties, s.Issuers.issuerContent),
		}
	},
}

func issuerActs(p admin.IssuerParameters) ([]string, error) {
	key, spec, err := issuerPlan(p)
	if err != nil {
		return nil, err
	}
	if p.KeyThere {
		return []string{IssuerAct(spec)}, nil
	}
	return []string{key.Act(), IssuerAct(spec)}, nil
}

func issuerEffect(p admin.IssuerParameters) (request.Effect, error) {
	issuer := request.Issuer{Name: p.Name, Key: p.Name, Root: p.Parent == p.Name, HSMs: p.HSMs}
	return request.Effect{Issuers: []request.Issuer{issuer}}, nil
}

func describeIssuer(p admin.IssuerParameters) request.Description {
	if p.Parent == p.Name {
		return request.Reversible(phrase.Of("create the root CA %s", p.Name),
			phrase.Of("Clients will not trust it until you distribute its certificate."), namesOfCA(p.Permit))
	}
	return request.Reversible(phrase.Of("create the CA %s under %s", p.Name, p.Parent), trustPasses(p.Parent, p.Name), namesOfCA(p.Permit))
}

func trustPasses(from, to string) phrase.Phrase {
	return phrase.Of("Anyone who trusts %s will trust certificates issued by %s.", from, to)
}

func namesOfCA(permitted []string) phrase.Phrase {
	if len(permitted) == 0 {
		return phrase.Of("It can issue certificates for any name that its profile and parent CAs allow.")
	}
	return phrase.Of("Its permitted names are %s.", phrase.List(permitted))
}

// checkMakeIssuer refuses a request that is bound to fail, before any officer is asked.
func (a Issuers) checkMakeIssuer(ctx context.Context, p admin.IssuerParameters) error {
	if _, _, err := issuerPlan(p); err != nil {
		return err
	}
	if err := checkLimitsMatch(p.Permit, p.Deny); err != nil {
		return err
	}

	for _, m := range a.HSM.HSMs() {
		if slices.Contains(p.HSMs, m.Name) && m.State == hsmstore.Inactive {
			return &hsmstore.InactiveError{HSM: m.Name}
		}
	}
	if err := a.requireActive(ctx, p.Parent); err != nil {
		return err
	}
	return a.mayMake(ctx, p)
}

// mayMake is checkMakeIssuer for a request that may wait for an offline parent.
func (a Issuers) mayMake(ctx context.Context, p admin.IssuerParameters) error {
	key, spec, err := issuerPlan(p)
	if err != nil {
		return err
	}
	if p.KeyThere {
		return cmp.Or(a.notImported(ctx, p.Name), lacksOnlyGrant(a.Authority.Hierarchy.PrepareIssuer(ctx, nil, spec)))
	}

	if err := a.Authority.Hierarchy.MayMakeIssuer(ctx, spec, p.Algorithm); err != nil {
		return err
	}
	return mayGenerate(a.HSM, key)
}

// notImported keeps an imported key from being taken for a key that an interrupted request generated: the officers, who vote for a new CA,
// would certify a key of which somebody has a copy.
func (a Issuers) notImported(ctx context.Context, key string) error {
	imported, err := a.HSM.Lifecycle.WasImported(ctx, key)
	if err != nil {
		return err
	}
	if imported {
		return phrase.Errorf("name: key %s was imported, so somebody may have a copy; give the new CA another name", key)
	}
	return nil
}

func (a Issuers) readyToMake(ctx context.Context, effort admin.Effort, p admin.IssuerParameters) error {
	key, _, err := issuerPlan(p)
	if err != nil {
		return nil
	}
	if err := a.readyToSign(ctx, p.Parent); err != nil {
		return err
	}
	if p.KeyThere {
		return nil
	}

	return a.HSM.Lifecycle.ReadyToGenerate(ctx, effort, key)
}

// makeIssuer generates the key of an issuer and has its certificate signed. If the program ends in between, the key exists; the next
// request says so (key_there), and no second key is generated.
func (a Issuers) makeIssuer(ctx context.Context, g *admin.Grant, p admin.IssuerParameters) (any, error) {
	key, spec, err := issuerPlan(p)
	if err != nil {
		return nil, err
	}

	if !p.KeyThere {
		if _, err := a.HSM.Lifecycle.GenerateKeys(ctx, g, key); err != nil {
			return nil, err
		}
		audit.Failpoint("issuer-key")
	}

	prepared, err := a.Authority.Hierarchy.PrepareIssuer(ctx, g, spec)
	if err != nil {
		return nil, err
	}

	return a.issueCA(ctx, prepared)
}
