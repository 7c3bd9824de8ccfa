package admin

import (
	"context"
	"errors"
	"slices"
)

// KeyError says why the key of a service account gives no access, although the account is not revoked. It is an [ErrUnknownServiceAccount].
type KeyError struct{ Cause error }

func (e KeyError) Error() string { return e.Cause.Error() }

func (e KeyError) Unwrap() []error { return []error{ErrUnknownServiceAccount, e.Cause} }

// checksKeyOf reports whether a credential has a key that [ServiceAccounts.CheckKey] must accept.
func (m *ServiceAccounts) checksKeyOf(one ServiceAccount) bool {
	return one.Kind == ServiceAccountCertificate && m.CheckKey != nil
}

// WithKeyProblems returns a copy of a list in which [ServiceAccount.KeyProblem] is set.
func (m *ServiceAccounts) WithKeyProblems(ctx context.Context, all []ServiceAccount) ([]ServiceAccount, error) {
	all = slices.Clone(all)
	for i, one := range all {
		if !m.checksKeyOf(one) || !one.HasAccess(m.now()) {
			continue
		}

		err := m.CheckKey(ctx, one.Secret, one.Created)
		if refused, ok := errors.AsType[KeyError](err); ok {
			all[i].KeyProblem = refused.Error()
		} else if err != nil {
			return nil, err
		}
	}

	return all, nil
}
