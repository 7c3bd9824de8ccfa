package cas

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/api/rbac"
	"chancery/ca/firedrill"
	"chancery/ca/renewal"
	"chancery/feature"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// wavesForm tells ACME clients to renew.
func (h *Handlers) wavesForm() kit.Form {
	return kit.Form{
		Path: "/console/cas/{name}/waves", Permission: rbac.RevokeCertificates, StepUp: true, Page: "cas",
		Title: "waves.title", Button: "waves.do", ButtonID: "do-waves", Danger: true,
		Inputs: []kit.Input{
			{Name: "waves", ID: "number", Label: "waves.number", Type: kit.Number, Required: true, MaxLength: 4, Value: "1"},
			{Name: "hours", Label: "waves.hours", Type: kit.Number, Required: true, MaxLength: 3, Value: "1"},
			{Name: "page", Label: "waves.page", Type: kit.URL, MaxLength: 1000},
		},
		Prepare: h.prepareWaves, Submit: h.scheduleWaves,
	}
}

func (h *Handlers) prepareWaves(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	if _, err := h.manageIssuer(r); err != nil {
		return err
	}

	name := r.PathValue("name")
	now, err := h.RA.Replacement(r.Context(), r.Session.Principal, name)
	if err != nil {
		return err
	}

	page.Parent = urls.CAs.Act("drill", name)
	page.Breadcrumb = kit.Untrusted(v.Lang.Text("drill.title") + ": " + name)
	page.Notes = []kit.Verbatim{kit.Verbatim(v.Lang.Text("waves.means", kit.Thousands(uint64(now.Left))))}

	// The newest report says how many waves the HSMs can do.
	if len(now.Reports) > 0 {
		if kept, err := h.RA.Report(r.Context(), r.Session.Principal, now.Reports[0]); err == nil {
			if report, err := firedrill.ReadReport(kept); err == nil {
				page.Input("waves").Value = strconv.Itoa(max(1, report.Pace.Waves))
			}
		}
	}
	return nil
}

func (h *Handlers) scheduleWaves(w http.ResponseWriter, r *kit.Request) error {
	issuer, err := h.manageIssuer(r)
	if err != nil {
		return err
	}

	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	number, err := strconv.Atoi(field("waves"))
	if err != nil || number < 1 || number > 1000 {
		return r.Reject("waves", "waves.wrong")
	}
	hours, err := strconv.Atoi(field("hours"))
	if err != nil || hours < 1 || hours > 24*30 {
		return r.Reject("hours", "waves.wrong")
	}

	ctx, cancel := r.Detach()
	defer cancel()

	start := r.Site.Now().UTC().Truncate(time.Second)
	err = issuer.RenewEarly(ctx, renewal.Window{
		Start: start,
		End:   start.Add(time.Duration(number*hours) * time.Hour),
		Waves: number,
		Why:   field("page"),
	})

	var refused feature.Objection
	switch {
	case errors.As(err, &refused):
		detail, _ := refused.Objection()
		return kit.InvalidRequest(errors.New(detail))
	case err != nil:
		return err
	}

	name := r.PathValue("name")
	r.Site.Log.Info("clients are told to renew", "id", r.ID, "issuer", name, "waves", number, "remote", r.Addr())
	return kit.Redirect(w, urls.CAs.Act("drill", name))
}
