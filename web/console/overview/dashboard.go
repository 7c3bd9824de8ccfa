package overview

import (
	"context"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/internal/ops/health"
	"chancery/web/console/approvals"
	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/ledger"
	"chancery/web/console/members"
)

// newestShown is how many certificates the dashboard shows.
const newestShown = 8

// dashboardData is what the dashboard shows.
type dashboardData struct {
	Notices []notice
	Members []members.Row
	Up      int
	Now     members.Throughput
	Keys    int // that the user may see
	Waiting int // requests awaiting the user's vote
	Ledger  ledger.Summary
	Newest  []certificates.Row
	Weeks   kit.Chart
}

// dashboard is GET /console/.
func (pg *Pages) dashboard(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("dashboard", "dashboard.title", nil)
	d, err := pg.dashboardData(r.Context(), v, pg.Health.Report(r.Context()))
	if err != nil {
		return err
	}
	if r.Session.Principal.MaySome(admin.ReadCertificates) {
		found, err := pg.Certificates.Certificates(r.Context(), ca.Query{Limit: newestShown, Within: ca.Readable(r.Session.Principal)})
		if err != nil {
			return err
		}
		d.Newest = certificates.Rows(v, found.Certificates)
		if d.Weeks, err = pg.expiryChart(r.Context(), v); err != nil {
			return err
		}
	}
	v.Data = d
	return bundle.Show(w, http.StatusOK, "dashboard", v)
}

// dashboardLive is GET /console/live: the part that refreshes automatically.
func (pg *Pages) dashboardLive(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("dashboard", "dashboard.title", nil)
	d, err := pg.dashboardData(r.Context(), v, pg.Health.Recent(r.Context()))
	if err != nil {
		return err
	}
	v.Data = d
	return bundle.ShowBlock(w, http.StatusOK, "dashboard", "live", v)
}

func (pg *Pages) dashboardData(ctx context.Context, v *kit.View, report *health.Report) (dashboardData, error) {
	all, keys := pg.Cluster.Members(), pg.Cluster.Keys()
	d := dashboardData{Members: members.Rows(v, all, keys), Now: pg.Activity.Throughput()}
	for _, k := range keys {
		if v.MayOn(admin.ReadKeys, admin.Resource{Key: k.Name}) {
			d.Keys++
		}
	}
	for _, m := range all {
		if m.State == hsmstore.Up {
			d.Up++
		}
	}
	var err error
	if d.Waiting, err = pg.countWaiting(ctx, v.Session, v.Now); err != nil {
		return d, err
	}
	if d.Notices, err = pg.notices(ctx, v, report, d.Waiting); err != nil {
		return d, err
	}
	d.Ledger, err = pg.Ledger.Summary(ctx, v)
	return d, err
}

// countWaiting counts the requests that await the user's vote.
func (pg *Pages) countWaiting(ctx context.Context, s *kit.Session, now time.Time) (n int, err error) {
	if !s.Principal.MaySome(admin.Vote) {
		return 0, nil
	}
	all, err := pg.Board.List(ctx, admin.Pending)
	for _, a := range all {
		if approvals.AwaitsVote(s, a, now) {
			n++
		}
	}
	return n, err
}
