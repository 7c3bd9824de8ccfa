package requests

import (
	"context"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// repairKey replaces one HSM's copy of a key.
var repairKey = kind[admin.RepairParameters]{
	Name:     admin.RepairKey,
	Acts:     oneAct(func(p admin.RepairParameters) string { return quorum.RepairKeyAct(p.Name, p.HSM) }),
	Describe: describeRepair,
	handle: func(s Services) request.Handler[admin.RepairParameters] {
		return request.Handler[admin.RepairParameters]{
			Check: s.Keys.checkRepairKey, Execute: s.Keys.repairKey, Obstacle: s.Keys.readyToRepair,
		}
	},
}

func describeRepair(p admin.RepairParameters) request.Description {
	return request.Reversible(phrase.Of("repair the key %s on the HSM %s", p.Name, p.HSM),
		phrase.Of("The key is copied to this HSM again from another HSM. The key itself does not change."))
}

func (a Keys) checkRepairKey(_ context.Context, p admin.RepairParameters) error {
	if err := a.requireKey(p.Name, ""); err != nil {
		return err
	}
	for _, k := range a.HSM.Keys() {
		if k.Name == p.Name && !slices.Contains(k.Members, p.HSM) {
			return phrase.Errorf("key %s is not on HSM %q; its HSMs are %s",
				p.Name, audit.Text(p.HSM, 64), strings.Join(k.Members, ", "))
		}
	}
	return a.HSM.Lifecycle.MayRepair(p.Name, p.HSM)
}

func (a Keys) readyToRepair(ctx context.Context, effort admin.Effort, p admin.RepairParameters) error {
	return a.HSM.Lifecycle.ReadyToRepair(ctx, effort, p.Name, p.HSM)
}

func (a Keys) repairKey(ctx context.Context, g *admin.Grant, p admin.RepairParameters) (any, error) {
	return map[string]string{"key": p.Name, "member": p.HSM}, a.HSM.Lifecycle.Repair(ctx, g, p.Name, p.HSM)
}
