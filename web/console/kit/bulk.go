package kit

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"chancery/web/console/urls"
)

// BulkAct is a dangerous operation on the ticked rows of a list. Their IDs are in the query, so that they outlast a step-up.
type BulkAct struct {
	Page   string // the current menu item
	Act    string // has the texts ACT.title and ACT.means
	To     urls.Path
	Back   urls.Path // the list
	Reason bool      // the form asks for one
	// Label names the resource with an ID, or fails if there is none.
	Label func(ctx context.Context, id string) (string, error)
	Do    func(ctx context.Context, r *Request, id string) error
}

type bulkRow struct {
	ID             string
	Label, Problem Untrusted
}

type bulkData struct {
	BulkAct
	Rows []bulkRow
	Done bool
}

// Serve answers GET with a confirmation, and carries out a POST. A row that is refused does not stop the others; the answer
// then says what became of each.
func (b BulkAct) Serve(w http.ResponseWriter, r *Request) error {
	ids := slices.Compact(slices.Sorted(slices.Values(r.URL.Query()["id"])))
	if len(ids) == 0 {
		return Redirect(w, b.Back)
	}
	if len(ids) > urls.MaxTicked {
		return Failure{Status: http.StatusUnprocessableEntity, Text: "error.ticked"}
	}

	d := bulkData{BulkAct: b, Done: r.Method == http.MethodPost}
	d.To = b.To.Ticked(ids)

	for _, id := range ids {
		if !urls.IsName(id) {
			return ErrNotFound
		}
		label, err := b.Label(r.Context(), id)
		if err != nil {
			return err
		}
		d.Rows = append(d.Rows, bulkRow{ID: id, Label: Untrusted(label)})
	}

	status := http.StatusOK
	if d.Done {
		if b.doAll(w, r, d.Rows) {
			return Redirect(w, b.Back)
		}
		status = http.StatusConflict
	}

	return shared.Show(w, status, "bulk", r.View(b.Page, b.Act+".title", d))
}

func (b BulkAct) doAll(w http.ResponseWriter, r *Request, rows []bulkRow) (ok bool) {
	ctx, cancel := r.DetachSlow(w)
	defer cancel()

	ok = true
	for i, row := range rows {
		if err := b.Do(ctx, r, row.ID); err != nil {
			r.Site.Log.Warn("part of a bulk act failed", "id", r.ID, "act", b.Act, "row", row.ID, "err", err)
			f := AsFailure(err)
			rows[i].Problem, ok = Untrusted(cmp.Or(r.Lang.Detail(f), r.Lang.Text(f.Text))), false
		}
	}

	return ok
}
