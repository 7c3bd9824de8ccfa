package requests

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// removeMember removes an HSM from the cluster.
var removeMember = kind[admin.RemoveParameters]{
	Name:     admin.RemoveMember,
	Acts:     oneAct(func(p admin.RemoveParameters) string { return quorum.RemoveMemberAct(p.Name, p.Serial) }),
	Describe: describeHSMRemoval,
	figures:  (*Describer).membersLeft,
	handle: func(s Services) request.Handler[admin.RemoveParameters] {
		return request.Handler[admin.RemoveParameters]{Check: s.Members.checkRemoveMember, Execute: s.Members.removeMember}
	},
}

func describeHSMRemoval(p admin.RemoveParameters) request.Description {
	return request.Irreversible(phrase.Of("remove the HSM %s", p.Name),
		phrase.Of("The CA no longer uses it. The keys stay on it, until somebody wipes it with the vendor’s tools."))
}

func (d *Describer) membersLeft(_ context.Context, p admin.RemoveParameters) ([]phrase.Phrase, error) {
	all := d.Members()
	leaving := slices.IndexFunc(all, func(m hsmstore.MemberStatus) bool { return m.Name == p.Name })
	if leaving < 0 {
		return nil, nil
	}

	// An offline HSM, or an HSM for checkpoints alone, cannot take over from an HSM that has all keys.
	var left, up int
	for i, m := range all {
		if i == leaving || m.Role != all[leaving].Role {
			continue
		}
		left++
		if m.State == hsmstore.Up {
			up++
		}
	}
	return []phrase.Phrase{phrase.Of("HSMs with the same role that are left: %s. Of these, working now: %s.", left, up)}, nil
}

func (a Members) checkRemoveMember(_ context.Context, p admin.RemoveParameters) error {
	for _, m := range a.HSM.Members() {
		switch {
		case m.Name != p.Name:
		case m.Serial != p.Serial:
			return fmt.Errorf("serial: HSM %s has token %s", m.Name, m.Serial)
		case m.State != hsmstore.Out && m.State != hsmstore.Fenced && m.State != hsmstore.Absent:
			return fmt.Errorf("name: HSM %s is %s; drain or fence it first", m.Name, m.State)
		default:
			if err := a.HSM.Membership.MayRemove(p.Name); err != nil {
				return err
			}
			return nil
		}
	}

	return fmt.Errorf("name: there is no HSM %q", audit.Text(p.Name, 64))
}

func (a Members) removeMember(ctx context.Context, g *admin.Grant, p admin.RemoveParameters) (any, error) {
	return map[string]string{"removed": p.Name}, a.HSM.Membership.RemoveMember(ctx, g, p.Name)
}
