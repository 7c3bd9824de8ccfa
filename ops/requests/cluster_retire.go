package requests

import (
	"context"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// retireCluster ends all signing by this cluster.
var retireCluster = kind[admin.RetireParameters]{
	Name:     admin.RetireCluster,
	Acts:     oneAct(func(admin.RetireParameters) string { return quorum.RetireAct() }),
	Describe: describeRetirement,
	figures:  (*Describer).certificatesLeftAlone,
	handle: func(s Services) request.Handler[admin.RetireParameters] {
		return request.Handler[admin.RetireParameters]{Execute: s.Backups.retire}
	},
}

func describeRetirement(admin.RetireParameters) request.Description {
	return request.Irreversible(phrase.Of("retire this cluster"),
		phrase.Of("This cluster stops signing certificates, CRLs and files."))
}

func (d *Describer) certificatesLeftAlone(ctx context.Context, _ admin.RetireParameters) ([]phrase.Phrase, error) {
	all, err := d.Issuers(ctx)
	if err != nil {
		return nil, err
	}

	var names []string
	for _, issuer := range all {
		names = append(names, issuer.Name)
	}
	inUse, err := d.countInUse(ctx, names)
	if err != nil {
		return nil, err
	}

	return []phrase.Phrase{phrase.Count(inUse,
		"This cluster will be unable to renew or revoke at least %s active certificate.",
		"This cluster will be unable to renew or revoke at least %s active certificates.")}, nil
}

func (a Backups) retire(ctx context.Context, g *admin.Grant, p admin.RetireParameters) (any, error) {
	if err := a.HSM.Retire(ctx, g, p.Reason, a.Checkpoints.Sign); err != nil {
		return nil, err
	}
	return map[string]string{"retired": a.Ledger.Origin()}, nil
}
