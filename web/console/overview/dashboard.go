package overview

import (
	"context"
	"net/http"
	"slices"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ops/health"
	"chancery/web/console/approvals"
	"chancery/web/console/certificates"
	"chancery/web/console/hsms"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// newestShown is how many certificates the dashboard shows.
const newestShown = 5

// dashboardData is what the dashboard shows.
type dashboardData struct {
	Status   kit.Badge // answers "is all well?"
	Jobs     []jobRow
	Findings []notice // about the CA itself
	Figures  []figure
	ToDo     []notice
	Newest   []certificates.Row
	Weeks    kit.Chart
	Steps    []firstStep
	Trends   *trends
	HSMs     []hsms.Summary
}

// dashboard is GET /console/.
func (h *Handlers) dashboard(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("dashboard", "dashboard.title", nil)
	if onlySigns(v) {
		return kit.Redirect(w, urls.Use.Sign(""))
	}

	d, err := h.dashboardData(r.Context(), v, h.Health.Report(r.Context()))
	if err != nil {
		return err
	}

	if d.Status.Tone != "bad" { // else the answer to "is all well?" comes first
		if d.Steps, err = h.checklist(r); err != nil {
			return err
		}
	}

	if d.Trends, err = h.trends(r.Context(), v, r.URL.Query().Get("range")); err != nil {
		return err
	}

	if r.Session.Principal.MaySome(rbac.ReadCertificates) {
		newest := ca.Query{Limit: newestShown, Within: ca.Readable(r.Session.Principal)}
		found, err := ca.FillPage(r.Context(), h.Inventory.Certificates, newest)
		if err != nil {
			return err
		}
		d.Newest = certificates.Rows(v, found.Certificates)
		if d.Weeks, err = h.expiryChart(r.Context(), v); err != nil {
			return err
		}
	}

	v.Data = d
	return bundle.Show(w, http.StatusOK, "dashboard", v)
}

// onlySigns reports whether the overview has nothing for the user, who then starts on the page that signs a file.
func onlySigns(v *kit.View) bool {
	who := v.Session.Principal
	hasOtherWork := who.MaySome(rbac.ReadCertificates) || who.MaySome(rbac.Vote)
	return who.MaySome(rbac.SignDocuments) && !hasOtherWork && v.Site.Serves(urls.Use.Sign(""))
}

// dashboardLive is GET /console/live: the part that refreshes automatically.
func (h *Handlers) dashboardLive(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("dashboard", "dashboard.title", nil)
	d, err := h.dashboardData(r.Context(), v, h.Health.Recent(r.Context()))
	if err != nil {
		return err
	}
	v.Data = d
	return bundle.ShowBlock(w, http.StatusOK, "dashboard", "live", v)
}

func (h *Handlers) dashboardData(ctx context.Context, v *kit.View, report *health.Report) (d dashboardData, err error) {
	var pending []*admin.Approval
	readsAll := v.Session.Principal.MaySome(rbac.ReadApprovals)
	if readsAll || v.Session.Principal.MaySome(rbac.Vote) {
		if pending, err = h.Approvals.List(ctx, admin.Pending); err != nil {
			return d, err
		}
	}
	if !readsAll {
		pending = slices.DeleteFunc(pending, func(a *admin.Approval) bool { return !approvals.AwaitsVote(v.Session, a, v.Now) })
	}

	d.Status = headline(v, report)
	d.Jobs = jobRows(v, report)
	d.Findings = healthNotices(v, report)
	if v.MayOn(rbac.ReadHSM, rbac.Resource{}) {
		d.HSMs = hsms.Summaries(v, h.Cluster.HSMs())
	}
	if d.ToDo, err = h.toDo(ctx, v, report, pending); err != nil {
		return d, err
	}

	d.Figures, err = h.figures(ctx, v, report, len(pending))
	return d, err
}
