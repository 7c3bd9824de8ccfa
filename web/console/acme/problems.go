package acme

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"chancery/acme"
	"chancery/audit"
	"chancery/web/console/kit"
)

// detailRunes is how much of a problem's text is shown.
const detailRunes = 1000

// problemRow is a problem document.
type problemRow struct {
	Type        kit.Untrusted
	Detail      string
	Subproblems []struct{ Name, Detail kit.Untrusted } // each name that it is about, with a Detail if that adds anything
}

func newProblemRow(v *kit.View, p *acme.Problem) *problemRow {
	if p == nil {
		return nil
	}

	out := &problemRow{Type: kit.Untrusted(shortType(p))}
	out.Detail = kit.Sanitize(v.Lang.Message(p.Detail), detailRunes)

	for _, s := range p.Subproblems {
		var one struct{ Name, Detail kit.Untrusted }
		if s.Detail != p.Detail {
			one.Detail = kit.Untrusted(v.Lang.Message(s.Detail))
		}
		if s.Identifier != nil {
			one.Name = kit.Untrusted(s.Identifier.Value)
		}
		out.Subproblems = append(out.Subproblems, one)
	}

	return out
}

// repeats reports whether a problem says what another says, as a whole or for one of its names.
func repeats(p, other *acme.Problem) bool {
	if p == nil || other == nil {
		return false
	}
	saysSame := func(o *acme.Problem) bool { return o.Detail == p.Detail }
	return saysSame(other) || slices.ContainsFunc(other.Subproblems, saysSame)
}

// remedyText is what to do. A remedy without a code only repeats the detail of one of the problems, whose type has advice here.
func remedyText(v *kit.View, r acme.Remedy, problems ...*acme.Problem) string {
	for _, p := range problems {
		if r.Code == "" && p != nil && p.Detail == r.Text {
			r.Code = shortType(p)
		}
	}
	if !v.Lang.Has("remedy." + r.Code) {
		return kit.Sanitize(v.Lang.Message(r.Text), detailRunes)
	}
	return v.Lang.Text("remedy." + r.Code)
}

func shortType(p *acme.Problem) string {
	return string(p.Type[strings.LastIndex(string(p.Type), ":")+1:])
}

type refusedRow struct {
	ID      string
	At      kit.Timestamp
	Order   string
	Account string
	Path    kit.Untrusted
	Client  kit.Untrusted
	Agent   kit.Untrusted
	Problem *problemRow
	Remedy  string
}

func newRefusedRow(v *kit.View, i acme.Incident) refusedRow {
	return refusedRow{
		ID:      i.ID,
		At:      v.Timestamp(i.At),
		Order:   i.Order,
		Account: i.Account,
		Path:    kit.Untrusted(i.Path),
		Client:  kit.Untrusted(i.Client),
		Agent:   kit.Untrusted(i.Agent),
		Problem: newProblemRow(v, i.Problem),
		Remedy:  remedyText(v, i.Remedy(), i.Problem),
	}
}

func refusedRows(v *kit.View, list []acme.Incident) (out []refusedRow) {
	for _, i := range list {
		if !i.IsFollowUp() {
			out = append(out, newRefusedRow(v, i))
		}
	}
	return out
}

// problem is GET /console/acme/problems/{id}, the instance URL of a problem document, which most clients print. Many problems
// are not recorded.
func (h *Handlers) problem(w http.ResponseWriter, r *kit.Request) error {
	i, err := h.Records.ACMEIncident(r.Context(), r.PathValue("id"))
	v, status := r.View("acme", "problem.title", nil), http.StatusOK
	switch {
	case errors.Is(err, audit.ErrNotFound):
		status, v.Data = http.StatusNotFound, refusedRow{}
	case err != nil:
		return err
	default:
		v.Data = newRefusedRow(v, i)
	}

	return Bundle.Show(w, status, "problem", v)
}
