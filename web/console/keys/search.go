package keys

import (
	"context"

	"chancery/api/rbac"
	"chancery/ops/keys"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// findByName finds keys for Ctrl-K.
func (h *Handlers) findByName(ctx context.Context, v *kit.View, q string) (out []kit.Hit, err error) {
	all, err := h.Keys.List(ctx)
	for _, k := range all {
		if len(out) < kit.MaxHits && kit.Matches(k.Name, q) && may(v, rbac.ReadKeys, k) {
			out = append(out, v.Hit("col.key", k.Name, urls.Keys.Show(k.Name)))
		}

		for _, act := range h.actsOn(v, k) {
			hit, found := v.FindAction(q, "jump."+act+"Key", k.Name, urls.Keys.Act(act, k.Name))
			if found && len(out) < kit.MaxHits {
				out = append(out, hit)
			}
		}
	}
	return out, err
}

// actsOn returns the operations that Ctrl-K offers for a key. Their pages say what stands in the way of each.
func (h *Handlers) actsOn(v *kit.View, k keys.Key) (acts []string) {
	mayAsk := v.Session.Principal.MaySome(rbac.Propose)
	if mayAsk && k.MayRotate(h.Keys.Purposes) == nil {
		acts = append(acts, "rotate")
	}
	if k.State == keys.Destroyed || !may(v, rbac.ReadKeys, k) {
		return acts
	}

	switch {
	case !may(v, rbac.ManageKeys, k):
	case k.State == keys.Disabled:
		acts = append(acts, "enable")
	default:
		acts = append(acts, "disable")
	}
	if mayAsk {
		acts = append(acts, "destroy", "export")
	}
	return acts
}
