// Package approvals is the console's inbox of requests to the officers, and the page on which they vote. Other handlers draft their
// requests through [Drafts].
//
// A page shows the exact bytes that a passkey will sign. Script compares them with what is displayed before anything is signed,
// and the server checks the digest in the form against its own.
package approvals

import (
	"context"
	"embed"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Drafts *Drafts
	Ledger *auditlog.Reader
}

// find returns the request in the path, if the user may see it.
func (h *Handlers) find(ctx context.Context, r *kit.Request) (*admin.Approval, error) {
	a, err := h.Approvals.Show(ctx, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	if !r.Session.Principal.MayReview(a) {
		return nil, admin.ErrNoRequest
	}
	return a, nil
}

// lacksCheck reports whether a person must still check the files of a request before approving it.
func (h *Handlers) lacksCheck(ctx context.Context, a *admin.Approval, person string) (bool, error) {
	if !a.NeedsCheck {
		return false, nil
	}
	checked, err := h.ReleaseReviews.HasReviewedAll(ctx, a, person)
	return !checked, err
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/approvals", Permission: rbac.ReviewApprovals, Get: h.inbox},
			{Path: "/console/approvals/export", Permission: rbac.ReadApprovals, NoReturn: true, Get: h.export},
			{Path: "/console/approvals/ask", Permission: rbac.Propose, Post: h.submit, MaxForm: kit.PolicyForm, Fields: SubmitFields},
			{Path: "/console/approvals/{id}", Permission: rbac.ReviewApprovals, Get: h.proposal},
			{Path: "/console/approvals/{id}/live", Permission: rbac.ReviewApprovals, Polled: true, Get: h.proposalLive},
			{Path: "/console/approvals/{id}/proposal.bin", Permission: rbac.ReviewApprovals, Get: h.proposalBytes},
			{Path: "/console/approvals/{id}/parameters.json", Permission: rbac.ReviewApprovals, Get: h.proposalParameters},
			{
				Path: "/console/approvals/{id}/vote", Permission: rbac.Vote,
				Post: h.vote, Fields: []string{"decision", "digest", "fingerprint", "assertion", "reason"},
			},
			kit.Form{
				Path: "/console/approvals/{id}/cancel", Permission: rbac.CancelApprovals, StepUp: true, Page: "approvals",
				Title: "cancelProposal.title", Explanation: "cancelProposal.means", Danger: true, ButtonID: "do-cancel", Leave: "back",
				Prepare: h.prepareCancel, Submit: h.cancel,
			}.Route(),
		},
		Menu: []kit.MenuItem{{
			Page: "approvals", Text: "nav.approvals", Icon: "approval", Shortcut: "a",
			AnyOf: []rbac.Permission{rbac.ReviewApprovals}, To: urls.Approvals.Inbox(), Count: h.countWaiting,
		}},
		FindByID: h.findByID,
	}
}

// DescribeMismatches returns a warning for each of the first files that differ, and counts the others.
func DescribeMismatches(v *kit.View, all []admin.Mismatch) (warnings []kit.Verbatim) {
	const most = 5
	for _, m := range all[:min(most, len(all))] {
		text := v.Lang.Text("proposal.differsForOther", kit.Sanitize(m.Name, 200), m.Approver)
		if m.Approver == v.Session.Officer.Name {
			text = v.Lang.Text("proposal.differsForYou", kit.Sanitize(m.Name, 200))
		}
		warnings = append(warnings, kit.Verbatim(text))
	}

	if len(all) > most {
		warnings = append(warnings, kit.Verbatim(v.Lang.Text("proposal.differsMore", len(all)-most)))
	}
	return warnings
}
