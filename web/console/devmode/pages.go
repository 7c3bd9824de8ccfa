// Package devmode is the button with which an evaluator approves a request as both development officers. Only a development server has this
// handler set.
package devmode

import (
	"context"
	"net/http"

	"chancery/api/rbac"
	"chancery/web/console/kit"
)

// Handlers holds the console handlers of this package.
type Handlers struct {
	// Approve votes with the officers' keys in the server's folder.
	Approve func(ctx context.Context, request string) error
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Routes: []kit.Route{
			{Path: "/console/approvals/{id}/approve-in-development", Permission: rbac.Vote, Post: h.approve, Fields: []string{"to"}},
		},
	}
}

// approve is POST /console/approvals/{id}/approve-in-development. It leads back to the page that has the button.
func (h *Handlers) approve(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()
	if err := h.Approve(ctx, r.PathValue("id")); err != nil {
		return err
	}
	return kit.Redirect(w, r.Site.Returns.Parse(r.Fields.Get("to")).Path())
}
