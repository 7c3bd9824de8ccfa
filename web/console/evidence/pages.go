// Package evidence is the console's page on which an auditor has the evidence of a period made, reads its verdict, and downloads it.
package evidence

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"net/http"
	"time"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/ops/audittask"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			h.form().Route(),
			{Path: "/console/evidence/{id}", Permission: rbac.ReadAuditLog, PartsPolled: true, Get: h.show},
			{Path: "/console/evidence/{id}/file", Permission: rbac.ReadAuditLog, NoReturn: true, Get: h.download},
		},
		Unlisted: []kit.MenuItem{
			{Text: "pack.title", IsAction: true, AnyOf: []rbac.Permission{rbac.ReadAuditLog}, To: urls.Evidence.New("", "")},
		},
	}
}

func (h *Handlers) form() kit.Form {
	return kit.Form{
		Path: "/console/evidence", Permission: rbac.ReadAuditLog, Page: "ledger", Parent: urls.Ledger.List(),
		Title: "pack.title", Lead: "pack.lead", Button: "pack.make", ButtonID: "make", WholePage: true,
		Inputs: []kit.Input{
			{Name: "from", Label: "period.from", Type: kit.Date, Required: true},
			{Name: "to", Label: "period.to", Hint: "pack.daysHow", Type: kit.Date, Required: true},
			{Name: "seed", Label: "pack.seed", Hint: "pack.seedHow", MaxLength: 60},
			{Name: "personal", Label: "pack.personal", Type: kit.Checkbox},
		},
		Prepare: proposePeriod, Submit: h.start,
	}
}

// proposePeriod fills in the last month, unless a link names the days.
func proposePeriod(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	query := r.URL.Query()
	period, err := activity.ParsePeriod("", query.Get("from"), query.Get("to"), v.Now)
	if err != nil || query.Get("to") == "" {
		if period, err = activity.ParsePeriod("last-month", "", "", v.Now); err != nil {
			return err
		}
	}

	page.Input("from").Value = period.From.String()
	page.Input("to").Value = period.To.String()
	return nil
}

// start is POST /console/evidence.
func (h *Handlers) start(w http.ResponseWriter, r *kit.Request) error {
	order := api.AuditOrder{
		Kind:         api.AuditEvidence,
		From:         r.Fields.Get("from"),
		To:           r.Fields.Get("to"),
		Seed:         r.Fields.Get("seed"),
		PersonalData: r.Fields.Get("personal") != "",
	}

	task, err := h.AuditTasks.Start(r.Session.Principal.Requester(), order)
	if err == nil {
		return kit.Redirect(w, urls.Evidence.Task(task.ID))
	}

	bad, isBad := errors.AsType[*audittask.BadOrder](err)
	switch {
	case isBad && bad.Member == "seed":
		return r.Reject("seed", "pack.badSeed")
	case isBad:
		return r.Reject("from", "pack.badPeriod")
	case errors.Is(err, audittask.ErrFull):
		return r.Reject("from", "pack.full")
	}
	return err
}

// taskData has no task if this node does not know it.
type taskData struct {
	Task *api.AuditTask
	Step string // the key of a text
	Size string

	Verdict kit.Badge
	Keys    []keyRow
}

type keyRow struct {
	Name      kit.Untrusted
	Uses      string
	Besides   []string // what else the evidence counts as a use
	Accounted kit.Badge
	Gaps      []string
}

// Number formats a count.
func (taskData) Number(n uint64) string { return kit.Thousands(n) }

// show is GET /console/evidence/{id}. While the task runs, the page asks for its progress every second.
func (h *Handlers) show(w http.ResponseWriter, r *kit.Request) error {
	id := r.PathValue("id")
	task, err := h.AuditTasks.Task(r.Session.Principal.Requester(), id)
	known := err == nil && task.Order.Kind == api.AuditEvidence
	v := r.View("ledger", "pack.title", nil)

	switch {
	case r.Partial && (!known || task.State.Ended()):
		return kit.RedirectPage(w, r, urls.Evidence.Task(id))
	case !known:
		return bundle.Show(w, http.StatusNotFound, "task", v.With(taskData{}))
	}

	d := taskData{Task: &task, Step: "pack.step." + cmp.Or(task.Step, "waiting")}
	if task.Evidence != nil {
		d.describe(v, task)
	}
	if r.Partial {
		return bundle.ShowBlock(w, http.StatusOK, "task", "progress", v.With(d))
	}

	v.SetEquivalent("audit evidence --from "+task.Order.From+" --to "+task.Order.To+" --out FILE", "")
	return bundle.Show(w, http.StatusOK, "task", v.With(d))
}

// describe fills in what the evidence says.
func (d *taskData) describe(v *kit.View, task api.AuditTask) {
	d.Size = fmt.Sprintf("%.1f MB", float64(task.Bytes)/1e6)
	d.Verdict = v.Badge("ok", "pack.allAccounted")

	for _, k := range task.Evidence.Keys {
		row := keyRow{Name: kit.Untrusted(k.Name), Accounted: v.Badge("ok", "yes")}
		row.Uses = kit.Thousands(k.Uses - min(k.Uses, k.SelfTests+k.Failed)) // as on the page of the key
		if k.SelfTests > 0 {
			row.Besides = append(row.Besides, v.Lang.Text("pack.selfTests", kit.Thousands(k.SelfTests)))
		}
		if k.Failed > 0 {
			row.Besides = append(row.Besides, v.Lang.Text("pack.failedUses", kit.Thousands(k.Failed)))
		}
		if k.OnlyCounted {
			row.Accounted = v.Badge("idle", "pack.onlyCounted")
		}

		for _, gap := range k.Gaps {
			row.Gaps = append(row.Gaps, gapText(v, gap))
			row.Accounted = v.Badge("warn", "no")
			d.Verdict = v.Badge("warn", "pack.notAllAccounted")
		}
		d.Keys = append(d.Keys, row)
	}
}

func gapText(v *kit.View, gap api.EvidenceGap) string {
	if gap.Uses > 0 {
		return v.Lang.Text("pack.gap."+gap.Cause, kit.Thousands(gap.Uses))
	}
	return v.Lang.Text("pack.gap."+gap.Cause, gap.Entry)
}

// download is GET /console/evidence/{id}/file.
func (h *Handlers) download(w http.ResponseWriter, r *kit.Request) error {
	id := r.PathValue("id")
	task, file, err := h.AuditTasks.File(r.Session.Principal.Requester(), id)
	if err != nil { // The task's page says why.
		return kit.Redirect(w, urls.Evidence.Task(id))
	}

	_, cancel := r.UntilDisconnect(w)
	defer cancel()

	w.Header().Set("Content-Type", "application/zip")
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", task.Order.FileName()))
	http.ServeContent(w, r.Request, "", time.Time{}, file)
	return nil
}
