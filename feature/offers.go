package feature

import (
	"slices"

	"chancery/feature/connect"
)

// Offers returns the uses of all features, whether they are on or not.
func (l List) Offers() (all connect.Offers) {
	for _, d := range l {
		all = append(all, d.Offers...)
	}
	slices.SortStableFunc(all, func(a, b connect.Offer) int { return a.Place - b.Place })
	return all
}

// Offering returns the feature that offers a use, or "".
func (l List) Offering(use connect.Use) Name {
	for _, d := range l {
		if slices.ContainsFunc(d.Offers, func(o connect.Offer) bool { return o.Use == use }) {
			return d.Name
		}
	}
	return ""
}
