package policies

import (
	"context"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/web/console/kit"
)

// refusedSigners names the service accounts that can sign with a key now, and could not after a change of its policy.
func (pg *Pages) refusedSigners(ctx context.Context, v *kit.View, c policy.Change) (out []kit.Untrusted, err error) {
	signersOf := pg.kind(c.Kind).Signers
	if signersOf == nil || c.Document == nil || !v.MayOn(rbac.ReadMachines, rbac.Resource{}) {
		return nil, nil
	}

	admitsNext, err := signersOf(c.Document)
	if err != nil {
		return nil, err
	}

	active, err := pg.activeText(ctx, c.Kind, c.Name)
	if err != nil {
		return nil, err
	}
	admitsNow, err := signersOf(active)
	if err != nil { // there is none, or one that this change mends
		admitsNow = func(string) bool { return true }
	}

	machines, err := pg.Machines(ctx)
	if err != nil {
		return nil, err
	}

	for _, m := range machines {
		who := admin.Principal{Kind: admin.ByMachine, Name: m.Name, Owner: m.Owner, Assignments: m.Roles}
		signs := m.IsCurrent(v.Now) && who.May(rbac.SignDocuments, rbac.Resource{Key: c.Name})
		if signs && admitsNow(who.Requester()) && !admitsNext(who.Requester()) {
			out = append(out, kit.Untrusted(v.Lang.Text("policy.refusesSigner", v.Requester(who.Requester()), kit.Sanitize(c.Name, 64))))
		}
	}

	return out, nil
}
