package requests

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// addHSM adds an HSM to the cluster.
var addHSM = kind[admin.HSMParameters]{
	Name:     admin.AddHSM,
	Acts:     hsmActs,
	Describe: describeHSMAddition,
	handle: func(s Services) request.Handler[admin.HSMParameters] {
		return request.Handler[admin.HSMParameters]{
			Check: s.HSMs.checkAddHSM, Execute: s.HSMs.addHSM, Obstacle: s.HSMs.readyToAdd, Recheck: s.HSMs.recheckAdd,
		}
	},
}

func hsmActs(p admin.HSMParameters) ([]string, error) {
	acts := []string{
		quorum.AddHSMAct(p.Name, p.Serial, p.Role),
		quorum.GenerateKeyAct(p.ProbeKey, audit.PurposeProbe.String(), keyalg.Probe, nil, p.Name),
	}
	if p.CheckpointKey != "" {
		acts = append(acts, quorum.GenerateKeyAct(p.CheckpointKey, audit.PurposeCheckpoint.String(), p.CheckpointAlgorithm, nil, p.Name))
	}
	for _, k := range p.Restores {
		acts = append(acts, k.Act())
	}
	return acts, nil
}

func describeHSMAddition(p admin.HSMParameters) request.Description {
	switch hsmstore.Role(p.Role) {
	case hsmstore.RoleAll:
		return request.Reversible(phrase.Of("add the HSM %s", p.Name),
			phrase.Of("All keys are copied to it, except keys restricted to other HSMs. Anyone with its PIN can use the copied keys."))
	case hsmstore.RoleOffline:
		d := request.Reversible(phrase.Of("add the offline HSM %s", p.Name),
			phrase.Of("It signs only while activated. It stores keys created on it, and the backed-up keys of lost offline HSMs."))
		for _, k := range p.Restores {
			d.Consequences = append(d.Consequences, phrase.Of("The key %s is restored to it from its backup.", k.Name))
		}
		return d
	}
	return request.Reversible(phrase.Of("add the HSM %s", p.Name),
		phrase.Of("It stores only keys for its role (%s). Anyone with its PIN can use them.", p.Role))
}

var errOtherBackups = phrase.Errorf("the request does not name the backups that this HSM would restore now; ask for it again")

func (a HSMs) checkAddHSM(ctx context.Context, p admin.HSMParameters) error {
	ctx, cancel := context.WithTimeout(ctx, inspectTime)
	defer cancel()

	now, err := a.Tokens.Candidate(ctx, p.Name)
	if err != nil {
		return err
	}
	if !slices.Equal(now.Restores, p.Restores) {
		return errOtherBackups
	}
	now.Why = p.Why // the reason is not a fact of the token
	if !reflect.DeepEqual(now, p) {
		return phrase.Errorf("name: the token of HSM %s is now %s by %s, but the request says %s by %s; ask for it again",
			p.Name, now.Serial, now.Manufacturer, audit.Text(p.Serial, 64), audit.Text(p.Manufacturer, 64))
	}

	return nil
}

func (a HSMs) recheckAdd(ctx context.Context, p admin.HSMParameters) error {
	for _, m := range a.HSM.HSMs() {
		if m.Name == p.Name && m.State != hsmstore.Out {
			return fmt.Errorf("HSM %s is already in the cluster and is %s", m.Name, m.State)
		}
	}
	return a.HSM.Backups.NotRecipient(ctx, p.Serial)
}

func (a HSMs) readyToAdd(ctx context.Context, effort admin.Effort, p admin.HSMParameters) error {
	cfg, err := a.Tokens.HSM(p.Name)
	if err != nil {
		return err
	}
	return a.HSM.Membership.ReadyToAdd(ctx, effort, cfg, p.Serial)
}

func (a HSMs) addHSM(ctx context.Context, g *admin.Grant, p admin.HSMParameters) (any, error) {
	now, err := a.Tokens.Candidate(ctx, p.Name) // the configuration may have changed since the vote
	if err != nil {
		return nil, err
	}
	if !slices.Equal(now.Restores, p.Restores) {
		return nil, errOtherBackups
	}
	now.Why = p.Why // the reason is not a fact of the token

	if !reflect.DeepEqual(now, p) {
		return nil, fmt.Errorf(
			"%w: the officers approved token %s (%s, replication %q, weak_unwrap %t), now it is %s (%s, replication %q, weak_unwrap %t); "+
				"ask them again", hsmstore.ErrToken, p.Serial, p.Module, p.Replication, p.WeakUnwrap, now.Serial, now.Module,
			now.Replication, now.WeakUnwrap)
	}

	cfg, _, err := a.Tokens.Inspect(ctx, p.Name)
	if err != nil {
		return nil, err
	}

	steps := []string{}
	err = a.HSM.Membership.AddHSM(ctx, g, cfg, func(step string) {
		a.Log.Info("adding HSM", "hsm", p.Name, "step", step)
		steps = append(steps, step)
	})
	return map[string]any{"member": p.Name, "serial": p.Serial, "steps": steps}, err
}
