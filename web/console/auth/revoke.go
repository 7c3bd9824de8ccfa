package auth

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"chancery/internal/refusal"
	"chancery/web/console/kit"
)

type revokeData struct {
	Scope  string
	Scopes []kit.Choice // the scopes that the field suggests
	Done   bool
}

// revokePage is GET /console/auth/revoke.
func (h *Handlers) revokePage(w http.ResponseWriter, r *kit.Request) error {
	return h.showRevoke(w, r, http.StatusOK, r.View("auth", "revoketokens.title", nil), r.URL.Query().Get("scope"))
}

func (h *Handlers) showRevoke(w http.ResponseWriter, r *kit.Request, status int, v *kit.View, scope string) error {
	logins, err := h.Workloads.Logins(r.Context())
	if err != nil {
		return err
	}

	d := revokeData{Scope: kit.Sanitize(scope, 500)}
	for _, l := range logins {
		for _, role := range slices.Sorted(maps.Keys(l.Roles)) {
			d.Scopes = append(d.Scopes, kit.Choice{Value: scopeOf(l, role), Text: v.Requester(scopeOf(l, role)).String()})
		}
	}

	return bundle.Show(w, status, "revoketokens", v.With(d))
}

// revoke is POST /console/auth/revoke.
func (h *Handlers) revoke(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	v := r.View("auth", "revoketokens.title", nil)
	scope := strings.TrimSpace(r.Fields.Get("scope"))
	err := h.Workloads.RevokeScope(ctx, r.Session.Principal, scope, strings.TrimSpace(r.Fields.Get("reason")))
	if refused := refusal.As(err); refused != nil {
		v.Reject(refused.Field, v.Lang.Text("revoketokens.bad."+refused.Field))
		return h.showRevoke(w, r, http.StatusUnprocessableEntity, v, scope)
	}
	if err != nil {
		return err
	}

	return bundle.Show(w, http.StatusOK, "revoketokens", v.With(revokeData{Scope: kit.Sanitize(scope, 500), Done: true}))
}
