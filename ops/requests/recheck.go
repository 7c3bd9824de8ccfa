package requests

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// This file finds pending requests that can no longer work; see [admin.Action].

// recheckOf returns the recheck of an action, by default the check that a request passed when it was made. It reports only what lasts.
func recheckOf(action admin.Action) func(context.Context, []byte) error {
	return func(ctx context.Context, parameters []byte) (err error) {
		if action.Recheck != nil {
			err = action.Recheck(ctx, parameters)
		} else {
			_, err = action.Acts(ctx, parameters)
		}
		if mayPass(err) {
			return nil
		}
		return err
	}
}

// mayPass reports whether an error is about this moment and not about the request: a member, an issuer or the database is away or busy.
func mayPass(err error) bool {
	if _, inactive := errors.AsType[*hsmstore.InactiveError](err); inactive || refusal.Is(err, refusal.IssuerUnavailable) {
		return true
	}
	passing := []error{
		hsmstore.ErrUnavailable, hsmstore.ErrNoWrapper, audit.ErrUnavailable, audit.ErrBusy, context.Canceled, context.DeadlineExceeded,
	}
	return slices.ContainsFunc(passing, func(target error) bool { return errors.Is(err, target) })
}

func (a Keys) recheckImport(_ context.Context, p admin.ImportParameters) error {
	return cmp.Or(nameFree(a.HSM, p.Name), a.HSM.Imports.CheckSession(p.Session))
}

func (a Keys) recheckExport(ctx context.Context, p admin.ExportParameters) error {
	return cmp.Or(a.notDestroyed(p.Name), a.mayLeave(ctx, p.Name), a.HSM.Lifecycle.MayExport(p))
}

// recheckDestroy leaves out the waiting time, which takes a search of the ledger.
func (a Keys) recheckDestroy(_ context.Context, p admin.DestroyParameters) error {
	return a.notDestroyed(p.Name)
}

func (a Keys) notDestroyed(name string) error {
	if slices.ContainsFunc(a.HSM.Keys(), func(k hsmstore.KeyInfo) bool { return k.Name == name && k.State == hsmstore.KeyDestroyed }) {
		return fmt.Errorf("%w: key %q is already destroyed", hsmstore.ErrNoKey, name)
	}
	return nil
}

func (a Keys) recheckAdopt(_ context.Context, p admin.AdoptParameters) error {
	return nameFree(a.HSM, p.Name)
}

func (a Members) recheckAdd(ctx context.Context, p admin.MemberParameters) error {
	for _, m := range a.HSM.Members() {
		if m.Name == p.Name && m.State != hsmstore.Out {
			return fmt.Errorf("HSM %s is already in the cluster and is %s", m.Name, m.State)
		}
	}
	return a.HSM.Backups.NotRecipient(ctx, p.Serial)
}

func (a Backups) recheckDesignate(ctx context.Context, p admin.RecipientParameters) error {
	return a.HSM.Backups.MayDesignate(ctx, p.Name, p.Serial)
}
