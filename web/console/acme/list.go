package acme

import (
	"context"
	"net/http"

	"chancery/acme"
	"chancery/acme/acmeapi"
	"chancery/web/console/kit"
)

// listData is a page of accounts or bindings.
type listData[T any] struct {
	List string
	Rows []T
	Next string
}

// showList shows a page of a list, newest first.
func showList[T, R any](
	w http.ResponseWriter, r *kit.Request, name string, read func(context.Context, acme.Cursor, int) ([]T, error), row func(*kit.View, T) R,
	at func(T) acme.Cursor,
) error {
	after, err := acme.ParseCursor(r.URL.Query().Get("before"))
	if err != nil {
		return kit.ErrBadCursor
	}
	found, err := read(r.Context(), after, kit.PerPage)
	if err != nil {
		return err
	}

	v, d := r.View("acme", name+".title", nil), listData[R]{List: name}
	for _, one := range found {
		d.Rows = append(d.Rows, row(v, one))
	}
	if len(found) == kit.PerPage {
		d.Next = at(found[kit.PerPage-1]).String()
	}

	if name == "bindings" {
		v.SetEquivalent("acme eab list", acmeapi.ListBindings.Path)
	} else {
		v.SetEquivalent("acme account list", acmeapi.ListAccounts.Path)
	}

	v.Data = d
	return Bundle.Show(w, http.StatusOK, name, v)
}
