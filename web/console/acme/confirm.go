package acme

import (
	"context"
	"errors"
	"net/http"

	"chancery/acme"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// endAccess deactivates or revokes what the path names.
func (h *Handlers) endAccess(
	w http.ResponseWriter, r *kit.Request, act func(ctx context.Context, id, by, reason string) error, to urls.Path,
) error {
	ctx, cancel := r.Detach()
	defer cancel()
	if err := ending(act)(ctx, r, r.PathValue("id")); err != nil {
		return err
	}
	return kit.Redirect(w, to)
}

// ending performs an operation in the user's name. It is not an error if it has already happened.
func ending(act func(ctx context.Context, id, by, reason string) error) func(context.Context, *kit.Request, string) error {
	return func(ctx context.Context, r *kit.Request, id string) error {
		var over *acme.Problem
		if err := act(ctx, id, r.Session.Principal.Requester(), ""); !errors.As(err, &over) {
			return err
		}
		return nil
	}
}

// deactivateMany is GET and POST /console/acme/accounts/deactivate.
func (h *Handlers) deactivateMany(w http.ResponseWriter, r *kit.Request) error {
	return kit.BulkAct{
		Page: "acme", Act: "deactivate-many", To: urls.ACME.DeactivateMany(), Back: urls.ACME.Accounts(), Do: ending(h.Office.Deactivate),
		Label: func(ctx context.Context, id string) (string, error) {
			a, err := h.Records.ACMEAccount(ctx, id)
			return contacts(a), err
		},
	}.Serve(w, r)
}

// revokeBindings is GET and POST /console/acme/bindings/revoke.
func (h *Handlers) revokeBindings(w http.ResponseWriter, r *kit.Request) error {
	return kit.BulkAct{
		Page: "acme", Act: "revoke-bindings", To: urls.ACME.RevokeBindings(), Back: urls.ACME.Bindings(),
		Do: ending(h.Office.RevokeBinding),
		Label: func(ctx context.Context, id string) (string, error) {
			b, err := h.Records.ACMEBinding(ctx, id)
			return b.Label, err
		},
	}.Serve(w, r)
}
