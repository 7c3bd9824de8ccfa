package approvals

import (
	"context"
	"encoding/hex"
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/web/console/kit"
	"chancery/web/console/passkey"
	"chancery/web/console/urls"
)

// vote is POST /console/approvals/{id}/vote. The form carries the digest of the bytes and decision that the page showed,
// computed by script. The server checks it against its own.
func (h *Handlers) vote(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	a, err := h.find(ctx, r)
	if err != nil {
		return err
	}
	if isRequester(r.Session, a) {
		return kit.Failure{Status: http.StatusForbidden, Text: "error.ownRequest"}
	}

	decision, err := quorum.ParseVote(r.Fields.Get("decision"))
	if err != nil {
		return kit.ErrBadForm
	}
	if !sameDigest(r, decision, a.Proposal) {
		return kit.Failure{Status: http.StatusConflict, Text: "error.notShownProposal"}
	}

	credential, assertion, err := passkey.ParseVote([]byte(r.Fields.Get("assertion")))
	if err != nil {
		r.Site.Log.Warn("a vote could not be read", "id", r.ID, "officer", r.Session.Officer.Name, "err", err)
		return h.showProposal(w, r, http.StatusUnprocessableEntity, "signin.wrong")
	}

	unchecked, err := h.lacksCheck(ctx, a, r.Session.Officer.Name)
	if err != nil {
		return err
	}

	ballot := admin.Ballot{
		Officer: r.Session.Officer.Name, Passkey: credential, Decision: decision, Signature: assertion.Encode(),
		Reason: strings.TrimSpace(r.Fields.Get("reason")), Checked: a.NeedsCheck && !unchecked,
	}
	if _, err := h.Approvals.Vote(ctx, a.ID, ballot); err != nil {
		return err
	}

	r.Site.Log.Info("vote", "id", r.ID, "officer", r.Session.Officer.Name, "proposal", a.ID, "decision", decision, "remote", r.Addr())
	return kit.Redirect(w, urls.Approvals.Show(a.ID))
}

// sameDigest reports whether a form is about the decision and the bytes that the server knows.
func sameDigest(r *kit.Request, d quorum.Decision, proposal []byte) bool {
	digest := quorum.ApprovalDigest(d, proposal)
	return r.Fields.Get("digest") == hex.EncodeToString(digest[:]) && r.Fields.Get("fingerprint") == quorum.Fingerprint(proposal)
}

// ownRequest finds a request that the user asked for.
func (h *Handlers) ownRequest(ctx context.Context, r *kit.Request) (*admin.Approval, error) {
	a, err := h.Approvals.Show(ctx, r.PathValue("id"))
	if err == nil && !isRequester(r.Session, a) {
		return nil, kit.Failure{Status: http.StatusForbidden, Text: "error.notOwnRequest"}
	}
	return a, err
}

func (h *Handlers) prepareCancel(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	a, err := h.ownRequest(r.Context(), r)
	if err != nil {
		return err
	}

	page.Parent = urls.Approvals.Show(a.ID)
	page.Details = []kit.Detail{{Label: "proposal.title", Text: kit.Untrusted(v.ListedTitle(a)), Bold: true}}
	return nil
}

// cancel is POST /console/approvals/{id}/cancel.
func (h *Handlers) cancel(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	a, err := h.ownRequest(ctx, r)
	if err != nil {
		return err
	}
	if _, err := h.Approvals.Cancel(ctx, a.ID, ""); err != nil {
		return err
	}

	r.Site.Log.Info("proposal cancelled at the console",
		"id", r.ID, "proposal", a.ID, "officer", r.Session.Officer.Name, "remote", r.Addr())
	return kit.Redirect(w, urls.Approvals.Show(a.ID))
}
