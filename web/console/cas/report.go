package cas

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/api"
	"chancery/ca"
	"chancery/ca/firedrill"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/ops/cas"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// reportData is the page of a report, made to be printed.
type reportData struct {
	*firedrill.Report
	Entry        uint64
	Name         kit.Untrusted
	Next         kit.Untrusted
	Who, Because kit.Untrusted
	From, Until  kit.Timestamp
	Done         []rotationRow
	Rules        []impactRow
	People       []impactRow
	Cases        []caseRow
	Hidden       int // cases that only the file has
	Says         []entryRow
	Signing      string // how long, at the measured rate
	Rate         string
}

type impactRow struct {
	What, Example kit.Untrusted
	Certificates  string
}

type caseRow struct {
	Serial string
	Names  []kit.Untrusted
	Who    kit.Untrusted
	Why    kit.Untrusted
}

type entryRow struct {
	Index uint64
	At    kit.Timestamp
	What  kit.Untrusted
	Who   kit.Untrusted
}

// casesShown are those on the page; the file has more.
const casesShown = 200

// findReport finds the report of the path, if the user may read about its issuer.
func (h *Handlers) findReport(r *kit.Request) (*ca.ReportRecord, error) {
	entry, err := strconv.ParseUint(r.PathValue("entry"), 10, 62)
	if err != nil {
		return nil, kit.ErrNotFound
	}

	kept, err := h.RA.Report(r.Context(), r.Session.Principal, entry)
	if denial := (*refusal.Error)(nil); errors.As(err, &denial) {
		return nil, kit.ErrNotFound
	}
	return kept, err
}

// reportFile is GET /console/reports/{entry}/report.json: the bytes whose hash the audit log has.
func (h *Handlers) reportFile(w http.ResponseWriter, r *kit.Request) error {
	kept, err := h.findReport(r)
	if err != nil {
		return err
	}
	return kit.Download(w, "application/json", "report-"+strconv.FormatUint(kept.Entry, 10)+".json", kept.Body)
}

// operationText is what an entry of a report is about: its operation in words, and the rest as it is.
func operationText(v *kit.View, what string) kit.Untrusted {
	end := strings.IndexAny(what+" ", " ,")
	return kit.Untrusted(v.Label("op.", what[:end]) + what[end:])
}

// reportPage is GET /console/reports/{entry}.
func (h *Handlers) reportPage(w http.ResponseWriter, r *kit.Request) error {
	kept, err := h.findReport(r)
	if err != nil {
		return err
	}
	if kept.Issuer == "" { // a list of certificates, which is only a file
		return kit.Redirect(w, urls.CAs.ReportFile(kept.Entry))
	}

	report, err := firedrill.ReadReport(kept)
	if err != nil {
		return err
	}

	v := r.View("cas", "report.title", nil)
	d := reportData{
		Report:  report,
		Entry:   kept.Entry,
		Name:    kit.Untrusted(report.Issuer),
		Next:    kit.Untrusted(report.Successor),
		Who:     v.Requester(report.By),
		Because: kit.Untrusted(report.Reason),
		From:    v.Timestamp(report.Begun),
		Until:   v.Timestamp(report.Ended),
	}

	for _, s := range report.Steps {
		d.Done = append(d.Done, newRotationRow(v, cas.RotationStep{What: phrase.Plain(s.What), State: s.State}))
	}

	toll := func(list []firedrill.ImpactCount) (out []impactRow) {
		for _, x := range list {
			out = append(out, impactRow{kit.Untrusted(x.What), kit.Untrusted(x.Example), kit.Thousands(uint64(x.Certificates))})
		}
		return out
	}

	d.Rules, d.People = toll(report.Impact.Rules), toll(report.Impact.People)
	list := report.Impact.Cases[:min(len(report.Impact.Cases), casesShown)]
	d.Hidden = len(report.Impact.Cases) - len(list) + report.Impact.More

	for _, x := range list {
		row := caseRow{Serial: x.Serial, Who: v.Requester(x.Requester), Why: kit.Untrusted(v.Lang.Message(x.Why))}
		for _, name := range x.Names {
			row.Names = append(row.Names, kit.Untrusted(name))
		}
		d.Cases = append(d.Cases, row)
	}

	for _, e := range report.Entries {
		d.Says = append(d.Says, entryRow{e.Index, v.Timestamp(e.Time), operationText(v, e.What), v.Requester(e.By)})
	}
	if p := report.Pace; p.PerSecond > 0 {
		d.Rate, d.Signing = kit.ShortNumber(p.PerSecond), (time.Duration(p.Signing) * time.Second).String()
	}

	v.SetEquivalent("ca drill "+report.Issuer+" --out report.json", api.ShowReport.For(strconv.FormatUint(kept.Entry, 10)).Path)
	v.Data = d
	return bundle.Show(w, http.StatusOK, "report", v)
}
