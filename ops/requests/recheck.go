package requests

import (
	"context"
	"errors"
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

// mayPass reports whether an error is about this moment and not about the request: an HSM, an issuer or the database is unavailable or
// busy.
func mayPass(err error) bool {
	if _, inactive := errors.AsType[*hsmstore.InactiveError](err); inactive || refusal.Is(err, refusal.IssuerUnavailable) {
		return true
	}
	passing := []error{
		hsmstore.ErrUnavailable, hsmstore.ErrNoWrapper, audit.ErrUnavailable, audit.ErrBusy, context.Canceled, context.DeadlineExceeded,
	}
	return slices.ContainsFunc(passing, func(target error) bool { return errors.Is(err, target) })
}
