package acme

import (
	"net/http"
	"slices"
	"time"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/web/console/kit"
)

// step is one thing that a validation did.
type step struct {
	After  string // since it began
	What   string
	Target kit.Untrusted
	Result kit.Untrusted
}

func stepRows(v *kit.View, list []validation.Step) (out []step) {
	for _, s := range list {
		out = append(out, step{(time.Duration(s.After) * time.Microsecond).Round(100 * time.Microsecond).String(), v.Label("step.", s.What),
			kit.Untrusted(s.Target), kit.Untrusted(s.Result)})
	}
	return out
}

type challengeRow struct {
	ID      string
	Type    kit.Untrusted
	State   kit.Badge
	Problem *problemRow
	Steps   []step
	HasRun  bool
	CanTest bool
}

func hasRun(ch acme.Challenge) bool { return ch.Status != acme.Pending || len(ch.Steps) > 0 }

// relevantChallenges returns the challenges that the client has chosen, or all while it has chosen none.
func relevantChallenges(a acme.Authz) []acme.Challenge {
	if !slices.ContainsFunc(a.Challenges, hasRun) {
		return a.Challenges
	}
	return slices.DeleteFunc(slices.Clone(a.Challenges), func(ch acme.Challenge) bool { return !hasRun(ch) })
}

// testData is the result of retrying a challenge.
type testData struct {
	Order  string // the order that it was tried for, or ""
	Fault  string // "": validation would succeed
	Remedy string
	Steps  []step
}

// testChallenge is POST /console/acme/challenges/{id}/test.
func (h *Handlers) testChallenge(w http.ResponseWriter, r *kit.Request) error {
	report, err := h.Office.Try(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}

	v := r.View("acme", "test.title", nil)
	d := testData{Steps: stepRows(v, report.Steps)}
	if order := r.Fields.Get("order"); acme.IsID(order) {
		d.Order = order
	}
	if report.Failure != nil {
		d.Fault = kit.Sanitize(v.Lang.Phrase(report.Failure.Phrase()), detailRunes)
		d.Remedy = remedyText(v, acme.RemedyFor(report.Failure))
	}

	v.Data = d
	return Bundle.Show(w, http.StatusOK, "test", v)
}
