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

// expiryChart shows the coming weeks, for the certificates that the user may see. What is not renewed a week before its end is coloured.
func (pg *Pages) expiryChart(ctx context.Context, v *kit.View) (kit.Chart, error) {
	const week = 7 * 24 * time.Hour
	today := v.Now.UTC().Truncate(24 * time.Hour)
	counts, err := pg.Certificates.Expiry(ctx, today, today.Add(weeksAhead*week), ca.Readable(v.Session.Principal))
	if err != nil {
		return kit.Chart{}, err
	}
	bars := make([]kit.Bar, weeksAhead)
	for _, n := range counts {
		i := min(max(0, int(n.Day.Sub(today)/week)), weeksAhead-1)
		bars[i].Value += float64(n.Certificates)
		if i == 0 {
			bars[i].Alert += float64(n.Certificates - n.Renewed)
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
