package connect

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/ops/setup"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// connectionRow is a connection in the list.
type connectionRow struct {
	ID, Use     string
	Name, Scope kit.Untrusted
	State       kit.Badge
	LastUse     kit.Timestamp
	NeverUsed   bool
	Acts        []kit.ActionLink
}

var stateTones = map[setup.State]string{setup.Connected: "ok", setup.Expired: "warn", setup.Disconnected: "idle"}

// lastUseTime bounds the search for the last uses of all connections. Those that it does not reach show none.
const lastUseTime = 2 * time.Second

// connections lists the pending connections and those that were made, newest first. A connection replaces earlier ones of its name.
func (h *Handlers) connections(ctx context.Context, v *kit.View) (rows []connectionRow, _ error) {
	requests, err := h.Approvals.List(ctx, admin.Pending)
	if err != nil {
		return nil, err
	}
	done, err := h.RequestIndex.ProposalsDone(ctx, admin.ConnectProgram)
	if err != nil {
		return nil, err
	}
	for _, id := range done {
		a, err := h.Approvals.Show(ctx, id)
		if err != nil {
			return nil, err
		}
		requests = append(requests, a)
	}

	searchEnds := time.Now().Add(lastUseTime)
	seen := map[string]bool{}
	for _, a := range requests {
		c, err := setup.ConnectionOf(h.Features.Templates(), a)
		identity := strings.Join([]string{string(a.State), string(h.formUse(c.Use)), c.Name, c.Namespace}, "/")
		if err != nil || seen[identity] || !v.Session.Principal.MayReview(a) {
			continue
		}
		seen[identity] = true

		row := connectionRow{
			ID: a.ID, Use: string(h.formUse(c.Use)), Name: nameOf(c), Scope: scopeOf(v, c), State: v.Badge("warn", "connection.pending"),
		}
		if approvals.HeldUp(v, a) {
			row.State = v.Badge("warn", "proposal.heldUp")
		}
		row.State.Icon = "clock"
		row.Acts = []kit.ActionLink{{Text: v.Lang.Text("connection.setup"), To: urls.Connect.Show(a.ID)}}
		if a.State == admin.Done {
			if err := h.addStatus(ctx, v, c, &row, searchEnds); err != nil {
				return nil, err
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}

func (h *Handlers) addStatus(ctx context.Context, v *kit.View, c setup.Connection, row *connectionRow, searchEnds time.Time) error {
	status, err := h.Connections.Status(ctx, c)
	if err != nil {
		return err
	}
	row.State = v.Badge(stateTones[status.State], "connection."+string(status.State))
	if mayDisconnect(v.Session.Principal, status) {
		row.Acts = append(row.Acts, kit.ActionLink{Text: v.Lang.Text("disconnect.link"), To: urls.Connect.Disconnect(row.ID), Danger: true})
	}

	search, cancel := context.WithDeadline(ctx, searchEnds)
	defer cancel()

	last, err := h.Connections.LastUse(search, c)
	if err != nil && !errors.Is(search.Err(), context.DeadlineExceeded) {
		return err
	}
	row.LastUse = v.Timestamp(last)
	row.NeverUsed = err == nil && last.IsZero()
	if row.NeverUsed && status.State == setup.Connected {
		row.State = v.Badge("idle", "connection.unused")
	}
	return nil
}

func nameOf(c setup.Connection) kit.Untrusted {
	if c.Namespace != "" {
		return kit.Untrusted(c.Name + " / " + c.Namespace)
	}
	return kit.Untrusted(c.Name)
}

// scopeOf says in short what a connection has access to.
func scopeOf(v *kit.View, c setup.Connection) kit.Untrusted {
	parts := slices.Clone(c.Domains)
	if c.Repository != "" {
		parts = append(parts, c.Repository)
	}
	if c.Template.IsForKey() {
		parts = append(parts, v.Lang.Text("connection.key", c.Key))
	}
	return kit.Untrusted(strings.Join(parts, " · "))
}

// mayDisconnect reports whether a user can end a connection. The routes require the permission to submit requests.
func mayDisconnect(who admin.Principal, status setup.Status) bool {
	return status.State == setup.Connected && (status.Account == "" || who.MaySome(rbac.ManageServiceAccounts))
}

func (h *Handlers) disconnectForm() kit.Form {
	return kit.Form{
		Path: "/console/connect/{id}/disconnect", Permission: rbac.Propose, StepUp: true, Page: "connect", Parent: urls.Connect.New("", ""),
		Title: "disconnect.title", Danger: true, Inputs: []kit.Input{kit.ActionReason},
		Prepare: h.prepareDisconnect, Submit: h.disconnect,
	}
}

// findConnection reads the connection in the path, if the user can end it.
func (h *Handlers) findConnection(r *kit.Request) (setup.Connection, setup.Status, error) {
	a, err := h.Approvals.Show(r.Context(), r.PathValue("id"))
	if err != nil {
		return setup.Connection{}, setup.Status{}, err
	}
	c, err := setup.ConnectionOf(h.Features.Templates(), a)
	if err != nil || a.State != admin.Done || !r.Session.Principal.MayReview(a) {
		return c, setup.Status{}, kit.ErrNotFound
	}

	status, err := h.Connections.Status(r.Context(), c)
	switch {
	case err != nil:
		return c, status, err
	case status.State != setup.Connected:
		return c, status, kit.Failure{Status: http.StatusConflict, Text: "error.notConnected"}
	case !mayDisconnect(r.Session.Principal, status):
		return c, status, r.Forbidden(rbac.ManageServiceAccounts)
	}
	return c, status, nil
}

func (h *Handlers) prepareDisconnect(r *kit.Request, _ *kit.View, page *kit.FormPage) error {
	c, status, err := h.findConnection(r)
	if err != nil {
		return err
	}

	page.Subject = nameOf(c)
	page.Explanation = "disconnect.atOnce"
	if status.Account == "" {
		page.Explanation = "disconnect.byApproval"
		page.Button = "ask.draft"
		page.Inputs = []kit.Input{kit.RequestReason}
	}

	if c.Default != nil {
		page.Explanation = "disconnect.exclusive"
	} else if c.Template.GivesSecret() {
		page.Explanation = "disconnect.acme"
	}
	return nil
}

// disconnect is POST /console/connect/{id}/disconnect: it revokes the service account, or drafts the change of policies.
func (h *Handlers) disconnect(w http.ResponseWriter, r *kit.Request) error {
	_, status, err := h.findConnection(r)
	if err != nil {
		return err
	}
	if status.Account == "" {
		return h.Drafts.Show(w, r, "connect", admin.ChangePolicy, policy.Parameters{Changes: status.Changes})
	}

	ctx, cancel := r.Detach()
	defer cancel()

	if err := h.ServiceAccounts.Revoke(ctx, r.Session.Principal, status.Account, strings.TrimSpace(r.Fields.Get("reason"))); err != nil {
		return err
	}
	return kit.Redirect(w, urls.Connect.New("", ""))
}
