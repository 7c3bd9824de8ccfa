package policies

import (
	"context"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/signing"
	"chancery/web/console/kit"
)

// refusedSigners names the service accounts that can sign with a key now, and could not after a change of its policy.
func (pg *Pages) refusedSigners(ctx context.Context, v *kit.View, c policy.Change) (out []kit.Untrusted, err error) {
	if c.Kind != signing.PolicyKind || c.Document == nil || !v.MayOn(admin.ReadMachines, admin.Resource{}) {
		return nil, nil
	}
	next, err := signing.ReadPolicy(c.Document)
	if err != nil {
		return nil, err
	}
	active, err := pg.activeText(ctx, c.Kind, c.Name)
	if err != nil {
		return nil, err
	}
	now, err := signing.ReadPolicy(active)
	if err != nil { // there is none, or one that this change mends
		now = &signing.Policy{}
	}
	machines, err := pg.Machines(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range machines {
		who := admin.Principal{Kind: admin.ByMachine, Name: m.Name, Owner: m.Owner, Assignments: m.Roles}
		signs := m.IsCurrent(v.Now) && who.May(admin.SignDocuments, admin.Resource{Key: c.Name})
		if signs && now.Admits(who.Requester()) && !next.Admits(who.Requester()) {
			out = append(out, kit.Untrusted(v.Lang.Text("policy.refusesSigner", v.Requester(who.Requester()), kit.Sanitize(c.Name, 64))))
		}
	}
	return out, nil
}
