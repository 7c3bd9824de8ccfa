package feature

import (
	"slices"

	"chancery/feature/connect"
)

// Templates returns the uses of all features, whether they are on or not.
func (l List) Templates() (all connect.Templates) {
	for _, d := range l {
		all = append(all, d.Templates...)
	}
	slices.SortStableFunc(all, func(a, b connect.Template) int { return a.Place - b.Place })
	return all
}

// Offering returns the feature that offers a use, or "".
func (l List) Offering(use connect.Use) Name {
	for _, d := range l {
		if slices.ContainsFunc(d.Templates, func(o connect.Template) bool { return o.Use == use }) {
			return d.Name
		}
	}
	return ""
}
