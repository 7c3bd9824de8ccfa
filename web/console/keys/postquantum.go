package keys

import (
	"context"
	"encoding/json/v2"

	"chancery/api/rbac"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/dn"
	"chancery/ops/keys"
	"chancery/web/console/kit"
)

// withPassedOver adds to the explanation of an action, which may be nil, the HSMs that get no copy of its ML-DSA key.
func (pg *Pages) withPassedOver(action string, explain kit.Explainer) kit.Explainer {
	return func(ctx context.Context, v *kit.View, parameters []byte) (all []kit.Explanation, err error) {
		if explain != nil {
			if all, err = explain(ctx, v, parameters); err != nil {
				return nil, err
			}
		}

		if !keys.MakesMLDSA(action, parameters) || !v.Session.Principal.MaySome(rbac.ReadHSM) {
			return all, nil
		}

		var cluster hsmapi.MemberList
		for _, m := range pg.Cluster.Members() {
			cluster.Members = append(cluster.Members, hsmapi.Member{Name: m.Name, Role: m.Role, Profile: m.Profile})
		}

		e := kit.Explanation{Title: v.Lang.Text("keys.passedOver")}
		for _, line := range keys.PassedOver(action, parameters, cluster) {
			e.Affects = append(e.Affects, kit.Verbatim(v.Lang.Message(line)))
		}
		if e.Affects == nil {
			return all, nil
		}

		var ofCA struct {
			Subject dn.Name `json:"subject"`
		}
		if explain == nil && json.Unmarshal(parameters, &ofCA) == nil { // any explanation replaces the nested parameters
			v.AddRows(&e, "parameter.subject", ofCA.Subject.String())
		}

		return append(all, e), nil
	}
}
