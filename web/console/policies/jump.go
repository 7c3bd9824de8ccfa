package policies

import (
	"context"

	"chancery/api/rbac"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

func (h *Handlers) findByName(ctx context.Context, v *kit.View, q string) (out []kit.Hit, err error) {
	if !v.MayOn(rbac.ReadPolicies, rbac.Resource{}) {
		return nil, nil
	}
	all, err := h.inForce(ctx)
	for _, d := range all {
		if len(out) < kit.MaxHits && kit.Matches(d.Name, q) {
			out = append(out, kit.Hit{Kind: policyKind(v, d.Kind), Name: kit.Untrusted(d.Name), To: urls.Policies.Show(d.Kind, d.Name)})
		}
	}
	return out, err
}
