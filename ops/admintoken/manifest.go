package admintoken

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
)

// ManifestAccounts lists the service accounts for a backup manifest. A CA that is restored from a manifest gets a new admin token, which
// must not revive the accounts of a token that has stopped, so those are left out.
type ManifestAccounts struct {
	All      admin.LiveServiceAccounts
	Settings Settings
	Users    admin.UserListSource
}

// LiveServiceAccounts implements [admin.LiveServiceAccounts].
func (m ManifestAccounts) LiveServiceAccounts(ctx context.Context, at time.Time) ([]admin.ServiceAccount, error) {
	all, err := m.All.LiveServiceAccounts(ctx, at)
	if err != nil {
		return nil, err
	}

	revives, err := m.restoreWouldRevive(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the state of the admin token: %w", err)
	}
	if !revives {
		return all, nil
	}
	return slices.DeleteFunc(slices.Clone(all), func(one admin.ServiceAccount) bool {
		return one.Owner == quorum.AdminToken && !one.OfOrganisation()
	}), nil
}

// restoreWouldRevive reports whether this token has stopped, and the token of a restored CA would work.
func (m ManifestAccounts) restoreWouldRevive(ctx context.Context) (bool, error) {
	users, err := m.Users.UserLists(ctx)
	if err != nil {
		return false, err
	}
	if IsReplacedBy(users.Current()) {
		return false, nil
	}

	if _, err := m.Settings.Setting(ctx, endSetting); !errors.Is(err, audit.ErrNotFound) {
		return err == nil, err
	}

	stored, err := m.Settings.Setting(ctx, termsSetting)
	if errors.Is(err, audit.ErrNotFound) { // this version has not served yet
		return false, nil
	}
	if err != nil {
		return false, err
	}

	var t terms
	if err := json.Unmarshal(stored, &t); err != nil {
		return false, err
	}
	return t.wasReplacedIn(users), nil
}
