package requests

import (
	"context"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// crossSign has one CA certify the key of another.
var crossSign = kind[admin.CrossParameters]{
	Name:       admin.CrossSign,
	Acts:       oneAct(func(p admin.CrossParameters) string { return quorum.CrossSignAct(p.By, p.Of) }),
	Describe:   describeCrossSigning,
	CheckTerms: checkParties(crossParties),
	handle: func(s Services) request.Handler[admin.CrossParameters] {
		return request.Handler[admin.CrossParameters]{
			Check: s.Issuers.checkCrossSign, Execute: s.Issuers.crossSign, Obstacle: s.Issuers.readyToCrossSign,
			Terms: certifying(crossParties, s.Issuers.crossContent),
		}
	},
}

func describeCrossSigning(p admin.CrossParameters) request.Description {
	return request.Reversible(phrase.Of("cross-sign the CA %s with %s", p.Of, p.By), trustPasses(p.By, p.Of))
}

func (a Issuers) checkCrossSign(ctx context.Context, p admin.CrossParameters) error {
	if err := a.requireActive(ctx, p.By); err != nil {
		return err
	}
	return lacksOnlyGrant(a.Authority.Hierarchy.PrepareCross(ctx, nil, p.By, p.Of, p.Profile))
}

func (a Issuers) readyToCrossSign(ctx context.Context, _ admin.Effort, p admin.CrossParameters) error {
	return a.readyToSign(ctx, p.By)
}

func (a Issuers) crossSign(ctx context.Context, g *admin.Grant, p admin.CrossParameters) (any, error) {
	prepared, err := a.Authority.Hierarchy.PrepareCross(ctx, g, p.By, p.Of, p.Profile)
	if err != nil {
		return nil, err
	}
	return a.issueCA(ctx, prepared)
}
