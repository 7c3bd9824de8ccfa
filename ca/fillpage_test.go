package ca_test

import (
	"context"
	"slices"
	"testing"

	"chancery/audit"
	"chancery/ca"
	"chancery/test/kit/expect"
)

// inStepsOfFour returns a search that examines four positions a page, and finds those that are given.
func inStepsOfFour(matches []uint64) func(context.Context, ca.Query) (ca.Page, error) {
	return func(_ context.Context, q ca.Query) (ca.Page, error) {
		page := ca.Page{Next: q.Before}
		for page.Next > max(0, q.Before-4) && len(page.Certificates) < q.Limit {
			page.Next--
			if slices.Contains(matches, uint64(page.Next)) {
				page.Certificates = append(page.Certificates, &ca.Certificate{Done: uint64(page.Next)})
			}
		}
		return page, nil
	}
}

func TestFillPage(t *testing.T) {
	for name, c := range map[string]struct {
		before   int64
		matches  []uint64
		want     []uint64
		wantNext int64
	}{
		"it passes over empty pages": {before: 20, matches: []uint64{9, 2}, want: []uint64{9, 2}},
		"it stops at the limit":      {before: 20, matches: []uint64{19, 7, 6, 5}, want: []uint64{19, 7, 6}, wantNext: 6},
		"its work is bounded":        {before: 100, matches: []uint64{70, 2}, want: []uint64{70}, wantNext: 60},
	} {
		t.Run(name, func(t *testing.T) {
			page, err := ca.FillPage(t.Context(), inStepsOfFour(c.matches), ca.Query{Before: c.before, Limit: 3})
			if err != nil {
				t.Fatalf("FillPage: %v", err)
			}

			var got []uint64
			for _, found := range page.Certificates {
				got = append(got, found.Done)
			}
			if !slices.Equal(got, c.want) || page.Next != c.wantNext {
				t.Errorf("FillPage = %v, next %d; want %v, next %d", got, page.Next, c.want, c.wantNext)
			}
		})
	}
}

func TestFillPageFailsWithALaterPage(t *testing.T) {
	find := func(_ context.Context, q ca.Query) (ca.Page, error) {
		if q.Before == 0 {
			return ca.Page{Next: 5}, nil
		}
		return ca.Page{}, audit.ErrUnavailable
	}

	_, err := ca.FillPage(t.Context(), find, ca.Query{Limit: 1})
	expect.ErrorIs(t, "FillPage", err, audit.ErrUnavailable)
}

func TestFullPageNeedsNoFurtherSearch(t *testing.T) {
	var limits []int
	find := func(ctx context.Context, q ca.Query) (ca.Page, error) {
		limits = append(limits, q.Limit)
		return inStepsOfFour([]uint64{19, 15, 14})(ctx, q)
	}

	must(ca.FillPage(t.Context(), find, ca.Query{Before: 20, Limit: 2}))
	expect.Equal(t, "the limits of the searches", limits, []int{2, 1})
}
