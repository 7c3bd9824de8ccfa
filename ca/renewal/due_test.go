package renewal_test

import (
	"context"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/renewal"
	"chancery/test/kit/expect"
)

func TestDue(t *testing.T) {
	issued := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	cert := &ca.Certificate{Serial: "4f", NotBefore: issued.Add(-time.Hour), NotAfter: issued.Add(99 * time.Hour)}
	halfway := issued.Add(49 * time.Hour)
	soon := issued.Add(time.Hour)

	for name, c := range map[string]struct{ made, start, want time.Time }{
		"no window":       {want: halfway},
		"an early window": {issued.Add(time.Second), soon, soon},
		"a late window":   {issued.Add(time.Second), halfway.Add(time.Hour), halfway},
		"a window from just before it was issued": {issued.Add(-time.Second), soon, halfway},
	} {
		schedule := renewal.Schedule{
			Entry: func(context.Context, uint64) (audit.Leaf, error) { return audit.Leaf{Time: issued}, nil },
			Window: func(_ context.Context, _, _ string, since time.Time) (renewal.Window, error) {
				if c.made.Before(since) {
					return renewal.Window{}, audit.ErrNotFound
				}
				return renewal.Window{Start: c.start, End: c.start.Add(time.Hour)}, nil
			},
		}

		due, err := schedule.Due(t.Context(), cert)
		expect.ErrorIs(t, "Due with "+name, err, nil)
		expect.Equal(t, "Due with "+name, due, c.want)
	}
}
