package keys

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/ops/keys"
	"chancery/ops/opsapi"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// useRow is what a requester did.
type useRow struct {
	Requester     kit.Untrusted
	Action, Count string
	First, Last   kit.Timestamp
}

func requesterText(v *kit.View, requester string) kit.Untrusted {
	if key := "user." + requester; v.Lang.Has(key) {
		return kit.Untrusted(v.Lang.Text(key))
	}
	return v.Requester(requester)
}

func useRows(v *kit.View, uses []activity.Use) (rows []useRow) {
	for _, u := range uses {
		row := useRow{
			Requester: requesterText(v, u.Requester), Action: v.Label("use.", u.Action), Count: kit.Thousands(u.Count),
			First: v.Timestamp(u.First), Last: v.Timestamp(u.Last),
		}
		row.First.Ago = ""
		rows = append(rows, row)
	}
	return rows
}

func totalText(v *kit.View, r activity.Report) string {
	if r.Uncounted > 0 {
		return v.Lang.Text("activity.atLeast", kit.Thousands(r.Total))
	}
	return kit.Thousands(r.Total)
}

func periodLinks(v *kit.View, k keys.Key, presets ...string) (links []kit.ActionLink) {
	for _, preset := range presets {
		links = append(links, kit.ActionLink{
			ID: "period-" + preset, Text: v.Lang.Text("period." + preset), To: urls.Keys.Tab("activity", k.Name).With("period", preset),
		})
	}
	return links
}

// activityData is the tab that says who used the key.
type activityData struct {
	head
	Periods     []kit.ActionLink // Main: it is shown
	From, To    string
	First, Last string // the same days, for reading
	Total       string
	Uncounted   string
	Chart       kit.Chart
	Rows        []useRow
	Cut         bool // the export has more
	Export      urls.Path
}

// shownRows bounds the table of a page.
const shownRows = 200

func readPeriod(r *kit.Request, k keys.Key) (activity.Period, error) {
	q := r.URL.Query()
	return activity.ParsePeriod(q.Get("period"), q.Get("from"), q.Get("to"), k.At)
}

func exportURL(k keys.Key, p activity.Period) urls.Path {
	return urls.Keys.Act("activity-report", k.Name).With("from", p.From.String(), "to", p.To.String())
}

func (h *Handlers) activity(r *kit.Request, v *kit.View, k keys.Key, top head) (any, error) {
	presets := []string{"today", "7d", "30d", "this-month", "last-month", "12m", "all"}
	d := activityData{head: top, Periods: periodLinks(v, k, presets...)}
	period, err := readPeriod(r, k)
	if err != nil {
		v.Reject("from", v.Lang.Text("activity.badPeriod"))
		return d, nil
	}

	if q := r.URL.Query(); q.Get("from") == "" && q.Get("to") == "" {
		for i, preset := range presets {
			d.Periods[i].Main = preset == q.Get("period") || preset == activity.Presets[0] && q.Get("period") == ""
		}
	}

	report, err := h.Keys.Activity.Report(r.Context(), k.Hashes(), period)
	if err != nil {
		return nil, err
	}

	if period.From > 0 {
		d.From = period.From.String()
		d.First = v.Date(period.From.Time())
	}
	d.To = period.To.String()
	d.Last = v.Date(period.To.Time())
	d.Total = totalText(v, report)

	if report.Uncounted > 0 {
		d.Uncounted = kit.Thousands(report.Uncounted)
	}
	if report.Total > 0 {
		d.Chart = kit.NewChart(v.Lang.Text("activity.chart"), bars(v, report))
	}
	d.Rows = useRows(v, report.Uses[:min(len(report.Uses), shownRows)])
	d.Cut = len(report.Uses) > shownRows
	d.Export = exportURL(k, period)

	from := period.From.String()
	v.SetEquivalent("audit list --summary --since "+from+" --until "+d.To+" --key", opsapi.ShowKeyActivity.For(k.Name).
		Where(url.Values{"from": {from}, "to": {d.To}}).Path, k.Name)
	return d, nil
}

// bars cuts a period of more than a year to the days with uses.
func bars(v *kit.View, r activity.Report) []kit.Bar {
	const year = 366
	if r.To-r.From > year {
		r.From = r.Days[0].Day
		r.To = r.Days[len(r.Days)-1].Day
	}

	counts := map[activity.Day]uint64{}
	for _, d := range r.Days {
		counts[d.Day] = d.Count
	}
	return v.DailyBars(r.Period, counts)
}

// activityReport is GET /console/keys/{name}/activity-report: the table as CSV, or to print.
func (h *Handlers) activityReport(w http.ResponseWriter, r *kit.Request) error {
	k, _, err := h.findKey(r, rbac.ReadKeys)
	if err != nil {
		return err
	}
	period, err := readPeriod(r, k)
	if err != nil {
		return kit.Failure{Status: http.StatusBadRequest, Text: "activity.badPeriod"}
	}

	report, err := h.Keys.Activity.Report(r.Context(), k.Hashes(), period)
	if err != nil {
		return err
	}
	if report.Uncounted > 0 { // a partial file must not look complete
		return kit.Failure{Status: http.StatusConflict, Text: "activity.counting"}
	}

	v := r.View("keys", "activity.report", nil)
	return kit.Export(w, r, v, kit.Sheet{
		URL:     exportURL(k, period),
		File:    k.Name + "-activity-" + period.From.String() + "-to-" + period.To.String(),
		Filter:  []string{"col.key", k.Name, "period.from", period.From.String(), "period.to", period.To.String(), "period.zone", "UTC"},
		Columns: []string{"activity.who", "activity.id", "activity.action", "activity.count", "activity.firstUTC", "activity.lastUTC"},
		Rows: func(_ context.Context, add func(...string) bool) error {
			for _, u := range report.Uses {
				if !add(string(requesterText(v, u.Requester)), u.Requester, v.Label("use.", u.Action), strconv.FormatUint(u.Count, 10),
					kit.SheetTime(u.First), kit.SheetTime(u.Last)) {
					break
				}
			}
			return nil
		},
	})
}
