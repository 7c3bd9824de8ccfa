package requests

import (
	"context"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// removeHSM removes an HSM from the cluster.
var removeHSM = kind[admin.RemoveParameters]{
	Name:     admin.RemoveHSM,
	Acts:     oneAct(func(p admin.RemoveParameters) string { return quorum.RemoveHSMAct(p.Name, p.Serial) }),
	Describe: describeHSMRemoval,
	figures:  (*Describer).hsmsLeft,
	handle: func(s Services) request.Handler[admin.RemoveParameters] {
		return request.Handler[admin.RemoveParameters]{Check: s.HSMs.checkRemoveHSM, Execute: s.HSMs.removeHSM}
	},
}

func describeHSMRemoval(p admin.RemoveParameters) request.Description {
	return request.Irreversible(phrase.Of("remove the HSM %s", p.Name),
		phrase.Of("Chancery stops using this HSM. Keys remain on it until you erase it with the vendor’s tools."))
}

func (d *Describer) hsmsLeft(_ context.Context, p admin.RemoveParameters) ([]phrase.Phrase, error) {
	all := d.HSMs()
	leaving := slices.IndexFunc(all, func(m hsmstore.HSMStatus) bool { return m.Name == p.Name })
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
	remaining := phrase.Count(left, "%s HSM with the same role remains (%s online).", "%s HSMs with the same role remain (%s online).", up)
	return []phrase.Phrase{remaining}, nil
}

func (a HSMs) checkRemoveHSM(_ context.Context, p admin.RemoveParameters) error {
	for _, m := range a.HSM.HSMs() {
		switch {
		case m.Name != p.Name:
		case m.Serial != p.Serial:
			return phrase.Errorf("serial: HSM %s has token %s", m.Name, m.Serial)
		case m.State != hsmstore.Out && m.State != hsmstore.Fenced && m.State != hsmstore.Absent:
			return phrase.Errorf("name: HSM %s is %s; drain or fence it first", m.Name, m.State)
		default:
			if err := a.HSM.Membership.MayRemove(p.Name); err != nil {
				return err
			}
			return nil
		}
	}

	return phrase.Errorf("name: there is no HSM %q", audit.Text(p.Name, 64))
}

func (a HSMs) removeHSM(ctx context.Context, g *admin.Grant, p admin.RemoveParameters) (any, error) {
	return map[string]string{"removed": p.Name}, a.HSM.Membership.RemoveHSM(ctx, g, p.Name)
}
