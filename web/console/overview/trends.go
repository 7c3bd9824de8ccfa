package overview

import (
	"cmp"
	"context"
	"slices"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/audit/activity"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// trends is what happened in a range of days that the user chooses.
type trends struct {
	Ranges    []kit.ActionLink // Main: it is shown
	Charts    []trend
	Uncounted bool
}

// trend is one chart. Its label is the text "trend.NAME".
type trend struct {
	Name, Total string
	Chart       kit.Chart
}

// ranges are presets of [activity.ParsePeriod].
var ranges = []string{"7d", "30d", "90d", "12m"}

// trends counts the operations of all keys, so it returns nil unless the user may see all keys or the audit log.
func (h *Handlers) trends(ctx context.Context, v *kit.View, chosen string) (*trends, error) {
	if !v.MayOn(rbac.ReadKeys, rbac.Resource{}) && !v.MayOn(rbac.ReadAuditLog, rbac.Resource{}) {
		return nil, nil
	}

	chosen = cmp.Or(chosen, "30d")
	period, err := activity.ParsePeriod(chosen, "", "", v.Now)
	if err != nil || !slices.Contains(ranges, chosen) {
		return nil, kit.ErrNotFound
	}
	totals, uncounted, err := h.Keys.Activity.Totals(ctx, period)
	if err != nil {
		return nil, err
	}

	t := &trends{Uncounted: uncounted > 0}
	for _, name := range ranges {
		t.Ranges = append(t.Ranges, kit.ActionLink{
			ID: "range-" + name, Text: v.Lang.Text("period." + name), To: urls.Overview.Page().With("range", name), Main: name == chosen,
		})
	}

	add := func(name, action string) {
		var total uint64
		for _, count := range totals[action] {
			total += count
		}
		chart := kit.NewChart(v.Lang.Text("trend."+name), v.DailyBars(period, totals[action]))
		t.Charts = append(t.Charts, trend{Name: name, Total: kit.Thousands(total), Chart: chart})
	}
	add("certificates", audit.OpCertificate.String())
	add("signatures", activity.Word(audit.OpCode.String()))
	add("failures", activity.Failure)
	return t, nil
}
