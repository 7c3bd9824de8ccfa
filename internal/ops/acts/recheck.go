package acts

import (
	"context"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/hsmstore"
)

// This file finds pending requests that can no longer work; see [admin.Action].

// recheckWith repeats the check that a request passed when it was made. A member that is away is an obstacle, which passes.
func recheckWith(check func([]byte) ([]string, error)) func(context.Context, []byte) error {
	return func(_ context.Context, parameters []byte) error {
		_, err := check(parameters)
		if _, inactive := errors.AsType[*hsmstore.InactiveError](err); inactive || errors.Is(err, hsmstore.ErrUnavailable) {
			return nil
		}
		return err
	}
}

func (a Keys) recheckAdopt(_ context.Context, parameters []byte) error {
	p, err := DecodeParameters[admin.AdoptParameters](parameters)
	if err != nil {
		return err
	}
	return nameFree(a.HSM, p.Name)
}

func (a Members) recheckAdd(ctx context.Context, parameters []byte) error {
	p, err := DecodeParameters[admin.MemberParameters](parameters)
	if err != nil {
		return err
	}
	for _, m := range a.HSM.Members() {
		if m.Name == p.Name && m.State != hsmstore.Out {
			return fmt.Errorf("member %s is already in the cluster and is %s", m.Name, m.State)
		}
	}
	return a.HSM.Backups.NotRecipient(ctx, p.Serial)
}

func (a Backups) recheckDesignate(ctx context.Context, parameters []byte) error {
	p, err := DecodeParameters[admin.RecipientParameters](parameters)
	if err != nil {
		return err
	}
	return a.HSM.Backups.MayDesignate(ctx, p.Name, p.Serial)
}
