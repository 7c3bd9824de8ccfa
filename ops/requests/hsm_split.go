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

// splitSOPIN splits an HSM's SO PIN among the officers.
var splitSOPIN = kind[admin.SplitParameters]{
	Name:     admin.SplitSOPIN,
	Acts:     oneAct(func(p admin.SplitParameters) string { return quorum.RotateSOPINAct(p.HSM, p.Threshold) }),
	Describe: describeSplit,
	handle: func(s Services) request.Handler[admin.SplitParameters] {
		return request.Handler[admin.SplitParameters]{
			Check: s.HSMs.checkSplit, Execute: s.HSMs.splitSOPIN, Obstacle: s.HSMs.readyToSplit,
		}
	},
}

func describeSplit(p admin.SplitParameters) request.Description {
	return request.Reversible(phrase.Of("split the SO PIN of the HSM %s among the officers", p.HSM),
		phrase.Of("The current SO PIN stops working. Creating or copying a key on this HSM will require shares from %s officers.",
			p.Threshold))
}

func (a HSMs) checkSplit(ctx context.Context, p admin.SplitParameters) error {
	userLists, err := a.Users.UserLists(ctx)
	if err != nil {
		return err
	}

	holders := userLists.Current().ShareHolders()
	if p.Threshold < quorum.MinQuorum || p.Threshold > quorum.MaxQuorum || p.Threshold > len(holders) {
		return fmt.Errorf("threshold: %d of %d officers with a CLI key is not possible; M must be %d to %d",
			p.Threshold, len(holders), quorum.MinQuorum, quorum.MaxQuorum)
	}

	if !slices.ContainsFunc(a.HSM.HSMs(), func(m hsmstore.HSMStatus) bool { return m.Name == p.HSM }) {
		return phrase.Errorf("there is no HSM %q", audit.Text(p.HSM, 64))
	}
	if a.DeviceSO(p.HSM) {
		return fmt.Errorf(
			"the SO of %s is opened by the vendor's quorum at the device (so_pin: device), so there is no SO PIN to split; "+
				"change who belongs to the quorum with the vendor's tools", p.HSM)
	}

	return nil
}

func (a HSMs) readyToSplit(ctx context.Context, effort admin.Effort, p admin.SplitParameters) error {
	return a.HSM.Custody.ReadyToSplit(ctx, effort, p.HSM)
}

func (a HSMs) splitSOPIN(ctx context.Context, g *admin.Grant, p admin.SplitParameters) (any, error) {
	if err := a.HSM.Custody.SplitSOPIN(ctx, g, p.HSM, p.Threshold); err != nil {
		return nil, err
	}
	return map[string]string{
		"member": p.HSM,
		"next":   "write so_pin: \"shares:\" for it in the configuration and remove its SO PIN file",
	}, nil
}
