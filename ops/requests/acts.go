package requests

import (
	"context"
	"time"

	"chancery/admin"
	"chancery/feature"
)

// Group is a set of actions, by the names that proposals use.
type Group interface {
	Actions() map[string]admin.Action
}

// Table merges groups into the table of actions that an [admin.Approvals] takes. An action whose Acts touches a token, searches the audit
// log or works on one node only needs a Recheck of its own.
func Table(groups ...Group) map[string]admin.Action {
	all := map[string]admin.Action{}
	for _, g := range groups {
		for name, action := range g.Actions() {
			action.Recheck = recheckOf(action)
			all[name] = action
		}
	}
	return all
}

// Services is the group of the requests that every CA has, with all that their handlers need.
type Services struct {
	Features      feature.List
	Accounts      *admin.ServiceAccounts
	Backups       Backups
	SigningLimits SigningLimits
	Certificates  Certificates
	Issuers       Issuers
	KeyRotations  KeyRotations
	Keys          Keys
	HSMs          HSMs
	Policies      Policies
	Rotations     Rotations
}

// Actions implements [Group].
func (s Services) Actions() map[string]admin.Action {
	all := map[string]admin.Action{}
	for _, k := range kinds(s.Features) {
		k.addAction(all, s)
	}
	return all
}

// Features is the group of the actions that features declare.
type Features struct {
	All []feature.Running
	On  feature.Set
}

// Actions implements [Group]. The actions of a feature that is off refuse, also a request that officers approve after it was turned off.
func (a Features) Actions() map[string]admin.Action {
	all := map[string]admin.Action{}
	for _, f := range a.All {
		for name, action := range f.Actions {
			if off := a.On.Require(f.Name); off != nil {
				action = refusing(off)
			}
			all[name] = action
		}
	}
	return all
}

func refusing(err error) admin.Action {
	return admin.Action{
		Acts:    func(context.Context, []byte) ([]string, error) { return nil, err },
		Execute: func(context.Context, *admin.Grant, []byte) (any, error) { return nil, err },
	}
}

// bounded gives a check [inspectTime].
func bounded[P any](check func(context.Context, P) error) func(context.Context, P) error {
	return func(ctx context.Context, p P) error {
		ctx, cancel := context.WithTimeout(ctx, inspectTime)
		defer cancel()
		return check(ctx, p)
	}
}

// inspectTime bounds the inspection of a token while a request waits.
const inspectTime = 20 * time.Second
