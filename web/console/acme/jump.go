package acme

import (
	"context"
	"errors"

	"chancery/acme"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// findByID finds an order, an account or a rejected request for Ctrl-K.
func (h *Handlers) findByID(ctx context.Context, v *kit.View, q string) ([]kit.Hit, error) {
	if !acme.IsID(q) || !v.MayOn(rbac.ReadCertificates, rbac.Resource{}) {
		return nil, nil
	}

	for _, x := range []struct {
		kind string
		to   urls.Path
		find func() error
	}{
		{"order.title", urls.ACME.Order(q), func() error { _, err := h.Office.Inspect(ctx, q); return err }},
		{"account.title", urls.ACME.Account(q), func() error { _, err := h.Records.ACMEAccount(ctx, q); return err }},
		{"problem.title", urls.ACME.Problem(q), func() error { _, err := h.Records.ACMEIncident(ctx, q); return err }},
	} {
		if err := x.find(); err == nil {
			return []kit.Hit{v.Hit(x.kind, q, x.to)}, nil
		} else if !errors.Is(err, audit.ErrNotFound) {
			return nil, err
		}
	}

	return nil, nil
}
