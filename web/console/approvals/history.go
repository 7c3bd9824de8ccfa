package approvals

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// period selects requests by days in the user's zone; "" leaves an end open.
type period struct {
	From, To     string
	since, until time.Time
}

func readPeriod(r *kit.Request, v *kit.View) (period, error) {
	p := period{From: r.URL.Query().Get("from"), To: r.URL.Query().Get("to")}
	var ok bool
	if p.since, p.until, ok = v.Period(p.From, p.To); !ok {
		return p, kit.Failure{Status: http.StatusBadRequest, Text: "error.period"}
	}
	if p.until.IsZero() {
		p.until = v.Now.AddDate(100, 0, 0)
	}
	return p, nil
}

// quarter is a shortcut to a period.
type quarter struct {
	Text, From, To string
	Current        bool
}

// recentQuarters are this calendar quarter and the three before it.
func recentQuarters(v *kit.View, chosen period) (out []quarter) {
	year, month, _ := v.Now.In(v.Zone).Date()
	for back := range time.Month(4) {
		first := time.Date(year, month-(month-1)%3-3*back, 1, 0, 0, 0, 0, time.UTC)
		from, to := first.Format(time.DateOnly), first.AddDate(0, 3, -1).Format(time.DateOnly)
		text := v.Lang.Text("approvals.quarter", first.Year(), int(first.Month()+2)/3)
		out = append(out, quarter{text, from, to, from == chosen.From && to == chosen.To})
	}
	return out
}

// decisionEntry is the audit log entry that approved or closed a request; 0 while it is pending.
func decisionEntry(a *admin.Approval) uint64 { return cmp.Or(a.GrantLeaf, a.EndLeaf) }

func (h *Handlers) decisionTime(ctx context.Context, a *admin.Approval) (time.Time, error) {
	if decisionEntry(a) == 0 {
		return time.Time{}, nil
	}
	return h.Ledger.Time(ctx, decisionEntry(a))
}

// voters lists the officers who voted one way.
func voters(a *admin.Approval, d quorum.Decision) kit.Untrusted {
	var names []string
	for _, vote := range a.Votes {
		if vote.Decision == d {
			names = append(names, vote.Officer)
		}
	}
	return kit.Untrusted(strings.Join(names, ", "))
}

// eachRequest visits the requests below an audit log entry that were open at any time in a period, newest first, until visit returns false.
func (h *Handlers) eachRequest(ctx context.Context, p period, below uint64, visit func(a *admin.Approval, decided time.Time) bool) error {
	const batch = 100
	for {
		ids, err := h.RequestIndex.ProposalsExpiring(ctx, p.since, p.until.Add(quorum.MaxLifetime), below, batch)
		if err != nil {
			return err
		}

		for _, id := range ids {
			a, err := h.Approvals.Show(ctx, id)
			if err != nil {
				return err
			}
			decided, err := h.decisionTime(ctx, a)
			if err != nil {
				return err
			}

			below = a.Leaf
			if within := !a.Asked.NotBefore.After(p.until) && (decided.IsZero() || !decided.Before(p.since)); within && !visit(a, decided) {
				return nil
			}
		}

		if len(ids) < batch {
			return nil
		}
	}
}

// fillHistory reads one page of the history tab.
func (h *Handlers) fillHistory(r *kit.Request, v *kit.View, d *approvalsData) (err error) {
	if d.Period, err = readPeriod(r, v); err != nil {
		return err
	}

	last, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("before"), "0"), 10, 63)
	if err != nil {
		return kit.ErrBadCursor
	}

	d.Quarters = recentQuarters(v, d.Period)
	return h.eachRequest(r.Context(), d.Period, last, func(a *admin.Approval, decided time.Time) bool {
		if !r.Session.Principal.MayReview(a) {
			return true
		}
		if len(d.Rows) == kit.PerPage {
			d.Next = last
			return false
		}
		row := NewRow(v, a)
		row.Decided = v.Timestamp(decided)
		d.Rows, last = append(d.Rows, row), a.Leaf
		return true
	})
}

// export is GET /console/approvals/export: one row for each vote, and one for each request without any.
func (h *Handlers) export(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("approvals", "approvals.report", nil)
	p, err := readPeriod(r, v)
	if err != nil {
		return err
	}

	return kit.Export(w, r, v, kit.Sheet{
		URL:    urls.Approvals.Export(p.From, p.To),
		File:   "approvals",
		Filter: []string{"period.from", p.From, "period.to", p.To, "period.zone", v.Zone.String()},
		Columns: []string{
			"proposal.id", "proposal.title", "ask.reason", "col.requester", "col.state", "col.officer", "col.vote", "col.utc", "col.entry",
		},
		Rows: func(ctx context.Context, add func(...string) bool) error {
			var failed error
			err := h.eachRequest(ctx, p, 0, func(a *admin.Approval, _ time.Time) (more bool) {
				more, failed = h.exportVotes(ctx, v, a, add)
				return more
			})
			return errors.Join(err, failed)
		},
	})
}

func (h *Handlers) exportVotes(ctx context.Context, v *kit.View, a *admin.Approval, add func(...string) bool) (more bool, err error) {
	var why admin.Why
	if err := json.Unmarshal(a.Parameters, &why); err != nil {
		return false, fmt.Errorf("reading the parameters of request %s: %w", a.ID, err)
	}

	row := func(officer, vote string, at time.Time, entry uint64) bool {
		return add(a.ID, v.ListedTitle(a), why.Reason, kit.Person(a.Asked.Requester), proposalState(v, a).Text,
			officer, vote, kit.SheetTime(at), fmt.Sprint(entry))
	}
	if len(a.Votes) == 0 {
		return row("", "", a.Asked.NotBefore, a.Leaf), nil
	}

	for _, vote := range a.Votes {
		at, err := h.Ledger.Time(ctx, vote.Leaf)
		if err != nil || !row(vote.Officer, v.Label("vote.", vote.Decision.String()), at, vote.Leaf) {
			return false, err
		}
	}

	return true, nil
}
