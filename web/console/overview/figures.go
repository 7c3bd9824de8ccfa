package overview

import (
	"context"
	"slices"
	"strconv"
	"time"

	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ops/health"
	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// figure is a number that leads to what it counts. Its label is the text "tile.NAME".
type figure struct {
	Name  string
	Value string
	To    urls.Path
}

// figures are the figures that the user may see.
func (h *Handlers) figures(ctx context.Context, v *kit.View, report *health.Report, pending int) (out []figure, err error) {
	who := v.Session.Principal
	if who.MaySome(rbac.ReadCertificates) {
		valid, err := h.certificateFigure(ctx, v, "valid", "state:valid", v.Now.AddDate(100, 0, 0))
		if err != nil {
			return nil, err
		}
		expiring, err := h.certificateFigure(ctx, v, "expiring", "state:valid expires:<30d", v.Now.AddDate(0, 0, 30))
		if err != nil {
			return nil, err
		}
		out = append(out, valid, expiring)
	}

	if who.MaySome(rbac.ReadBackups) {
		out = append(out, figure{"backup", lastBackup(v, report.Facts), urls.Backups.List()})
	}
	if who.MaySome(rbac.ReadApprovals) {
		out = append(out, figure{"approvals", strconv.Itoa(pending), urls.Approvals.Tab("pending")})
	}

	return out, nil
}

// certificateFigure counts a search for the valid certificates that end before until. Beyond what a search counts, it adds up the
// daily totals, which include all of today.
func (h *Handlers) certificateFigure(ctx context.Context, v *kit.View, name, search string, until time.Time) (figure, error) {
	terms, err := certsearch.Parse(search, v.Now)
	if err != nil {
		return figure{}, err
	}

	within := ca.Readable(v.Session.Principal)
	days, err := h.Inventory.Expiry(ctx, v.Now, until, within)
	if err != nil {
		return figure{}, err
	}

	total := 0
	for _, day := range days {
		total += day.Certificates
	}

	f := figure{name, kit.Thousands(uint64(total)), urls.Certificates.Search(search, 0)}
	if total > exactUpTo {
		return f, nil
	}

	n, err := h.Catalog.Storage.Count(ctx, ca.Query{Terms: terms, At: v.Now, Within: within})
	if err != nil {
		return figure{}, err
	}
	if !n.More {
		f.Value = certificates.CountText(n)
	}

	return f, nil
}

const exactUpTo = 1000

// lastBackup says how old the newest manifest or backup is, if it would bring the CA back. Development mode backs up only the keys.
func lastBackup(v *kit.View, facts *health.Facts) string {
	times := []time.Time{{}}
	for _, r := range facts.Recipients {
		times = append(times, r.Manifest.At)
	}
	for _, set := range facts.Sets {
		times = append(times, set.Made)
	}

	newest := slices.MaxFunc(times, time.Time.Compare)
	ready := facts.Readiness()
	switch {
	case newest.IsZero() && ready.Ready():
		return v.Lang.Text("tile.external")
	case newest.IsZero():
		return v.Lang.Text("tile.never")
	case ready.Ready(), ready.Keys && facts.Dev:
		return v.Timestamp(newest).Ago
	}
	return v.Lang.Text("tile.incomplete")
}
