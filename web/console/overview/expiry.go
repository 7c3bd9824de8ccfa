package overview

import (
	"context"
	"fmt"
	"time"

	"chancery/ca"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// weeksAhead is how many weeks the overview looks ahead.
const weeksAhead = 13

// expiryChart shows the coming weeks, for the certificates that the user may see. Those overdue for renewal are coloured.
func (h *Handlers) expiryChart(ctx context.Context, v *kit.View) (kit.Chart, error) {
	const week = 7 * 24 * time.Hour
	today := v.Now.UTC().Truncate(24 * time.Hour)
	counts, err := h.Inventory.Expiry(ctx, today, today.Add(weeksAhead*week), ca.Readable(v.Session.Principal))
	if err != nil {
		return kit.Chart{}, err
	}

	bars := make([]kit.Bar, weeksAhead)
	for _, n := range counts {
		bars[min(max(0, int(n.Day.Sub(today)/week)), weeksAhead-1)].Value += float64(n.Certificates)
	}

	overdue, err := h.overdue(ctx, v)
	if err != nil {
		return kit.Chart{}, err
	}

	for _, c := range overdue.Certificates {
		if i := int(c.NotAfter.Sub(today) / week); i >= 0 && i < weeksAhead {
			bars[i].Alert = min(bars[i].Alert+1, bars[i].Value)
		}
	}

	for i := range bars {
		from := today.Add(time.Duration(i) * week)
		search := fmt.Sprintf("expires:%s..%s state:good", from.Format(time.DateOnly), from.Add(week-time.Second).Format(time.DateOnly))
		bars[i].Label = v.ShortDate(from)
		bars[i].To = urls.Certificates.Search(search, 0)
	}

	return kit.NewChart(v.Lang.Text("weeks.title"), bars), nil
}
