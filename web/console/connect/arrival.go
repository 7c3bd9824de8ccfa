package connect

import (
	"context"
	"net/http"
	"strings"

	"chancery/feature/connect"
	"chancery/ops/setup"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// arrivalData says whether what was connected works.
type arrivalData struct {
	ID               string // of the request that connected it
	Progress         connect.Progress
	At               kit.Timestamp
	Requester, Names kit.Untrusted
	Reason, Remedy   kit.Untrusted
	Serial, Request  string
}

// Open reports whether the page keeps asking.
func (d arrivalData) Open() bool { return d.Progress != connect.Arrived }

// describeArrival returns nil if there is nothing to say.
func (h *Handlers) describeArrival(ctx context.Context, v *kit.View, id string, c setup.Connection) (*arrivalData, error) {
	found, err := h.Connections.Arrival(ctx, c)
	if err != nil || found == nil {
		return nil, err
	}

	return &arrivalData{
		ID: id, Progress: found.Progress, At: v.Timestamp(found.At), Serial: found.Serial, Request: found.Request,
		Requester: v.Requester(found.Requester), Names: kit.Untrusted(strings.Join(found.Names, ", ")),
		Reason: kit.Untrusted(found.Reason), Remedy: kit.Untrusted(found.Remedy),
	}, nil
}

// arrival is GET /console/connect/{id}/arrival: the part that waits for the first request.
func (h *Handlers) arrival(w http.ResponseWriter, r *kit.Request) error {
	a, err := h.Approvals.Show(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	c, err := setup.Read(h.Features.Templates(), a, r.Session.Principal.Requester())
	if err != nil || !r.Partial {
		return kit.RedirectPage(w, r, urls.Connect.Show(a.ID))
	}

	v := r.View("connect", "nav.connect", nil)
	d, err := h.describeArrival(r.Context(), v, a.ID, c)
	if err != nil {
		return err
	}
	return bundle.ShowBlock(w, http.StatusOK, "setup", "arrival", v.With(d))
}
