package requests

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/hsmstore"
)

// Members adds and removes members of the HSM cluster and splits their SO PINs.
type Members struct {
	HSM      *hsmstore.Store
	Tokens   MemberTokens
	Rosters  func(context.Context) (admin.History, error)
	DeviceSO func(member string) bool // whether the vendor's quorum takes the place of its SO PIN
	Log      *slog.Logger
}

// Actions implements [Group].
func (a Members) Actions() map[string]admin.Action {
	return map[string]admin.Action{
		admin.AddMember: addMember.Bind(request.Handler[admin.MemberParameters]{
			Check: a.checkAddMember, Execute: a.addMember, Obstacle: a.readyToAdd, Recheck: a.recheckAdd,
		}),
		admin.RemoveMember: removeMember.Bind(request.Handler[admin.RemoveParameters]{
			Check: a.checkRemoveMember, Execute: a.removeMember,
		}),
		admin.SplitSOPIN: splitSOPIN.Bind(request.Handler[admin.SplitParameters]{
			Check: a.checkSplit, Execute: a.splitSOPIN, Obstacle: a.readyToSplit,
		}),
	}
}

func (a Members) checkAddMember(ctx context.Context, p admin.MemberParameters) error {
	ctx, cancel := context.WithTimeout(ctx, inspectTime)
	defer cancel()

	now, err := a.Tokens.Candidate(ctx, p.Name)
	if err != nil {
		return err
	}
	now.Why = p.Why // it is not a fact of the token
	if now != p {
		return fmt.Errorf("name: the token of HSM %s is now %s by %s, but the request says %s by %s; ask for it again",
			p.Name, now.Serial, now.Manufacturer, audit.Text(p.Serial, 64), audit.Text(p.Manufacturer, 64))
	}

	return nil
}

func (a Members) addMember(ctx context.Context, g *admin.Grant, p admin.MemberParameters) (any, error) {
	now, err := a.Tokens.Candidate(ctx, p.Name) // the configuration may have changed since the vote
	if err != nil {
		return nil, err
	}
	now.Why = p.Why // it is not a fact of the token

	if now != p {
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
	err = a.HSM.Membership.AddMember(ctx, g, cfg, func(step string) {
		a.Log.Info("adding HSM", "member", p.Name, "step", step)
		steps = append(steps, step)
	})
	return map[string]any{"member": p.Name, "serial": p.Serial, "steps": steps}, err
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

func (a Members) checkSplit(ctx context.Context, p admin.SplitParameters) error {
	rosters, err := a.Rosters(ctx)
	if err != nil {
		return err
	}

	holders := rosters.Current().ShareHolders()
	if p.Threshold < quorum.MinQuorum || p.Threshold > quorum.MaxQuorum || p.Threshold > len(holders) {
		return fmt.Errorf("threshold: %d of %d officers with a CLI key is not possible; M must be %d to %d",
			p.Threshold, len(holders), quorum.MinQuorum, quorum.MaxQuorum)
	}

	if !slices.ContainsFunc(a.HSM.Members(), func(m hsmstore.MemberStatus) bool { return m.Name == p.Member }) {
		return fmt.Errorf("member: there is no HSM %q", audit.Text(p.Member, 64))
	}
	if a.DeviceSO(p.Member) {
		return fmt.Errorf(
			"member: the SO of %s is opened by the vendor's quorum at the device (so_pin: device), so there is no SO PIN to split; "+
				"change who belongs to the quorum with the vendor's tools", p.Member)
	}

	return nil
}

func (a Members) splitSOPIN(ctx context.Context, g *admin.Grant, p admin.SplitParameters) (any, error) {
	if err := a.HSM.Custody.SplitSOPIN(ctx, g, p.Member, p.Threshold); err != nil {
		return nil, err
	}
	return map[string]string{
		"member": p.Member,
		"next":   "write so_pin: \"shares:\" for it in the configuration and remove its SO PIN file",
	}, nil
}

// MemberTokens inspects the tokens that hsm.members names. Each call reads the configuration again.
type MemberTokens interface {
	// Candidate describes a token that could join the cluster.
	Candidate(ctx context.Context, name string) (admin.MemberParameters, error)
	Inspect(ctx context.Context, name string) (hsmstore.MemberConfig, hsmstore.Candidate, error)
	// Member returns the settings of a token, without touching it.
	Member(name string) (hsmstore.MemberConfig, error)
}
