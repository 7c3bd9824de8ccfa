package approvals

import (
	"cmp"
	"encoding/hex"
	jsonv1 "encoding/json"
	"errors"
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/web/console/kit"
	"chancery/web/console/passkey"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

// Drafts is how any handler set lets the user review, sign and submit a request to the officers.
type Drafts struct {
	Approvals services.Proposer
	Acts      services.Acts

	to      urls.Path // see SubmittedTo
	vouched bool
}

// SubmittedTo returns drafts that are sent to a handler set's own route, for users who lack the general permission to submit requests. That
// route must check the parameters itself, and so vouches for them. Each user has a limited number of such requests.
func (dr *Drafts) SubmittedTo(to urls.Path) *Drafts {
	return &Drafts{Approvals: dr.Approvals, Acts: dr.Acts, to: to, vouched: true}
}

// SubmitFields are the form fields that [Drafts.Submit] reads.
var SubmitFields = []string{"action", "parameters", "proposal", "digest", "fingerprint", "assertion"}

// askData is the page on which an officer signs a new request.
type askData struct {
	proposalData
	RawAction string
	To        urls.Path
}

// ShowEncoded is Show for a caller that already has the acts and the canonical parameters.
func (dr *Drafts) ShowEncoded(w http.ResponseWriter, r *kit.Request, page, action string, acts []string, parameters []byte) error {
	ctx := r.Context()
	terms, err := dr.Approvals.Terms(ctx)
	if err != nil {
		return err
	}

	userLists, err := dr.Approvals.UserLists(ctx)
	if err != nil {
		return err
	}
	if parameters, err = admin.WithReason(parameters, strings.TrimSpace(r.Fields.Get("reason"))); err != nil {
		return kit.InvalidRequest(err)
	}

	err = dr.Approvals.Check(ctx,
		admin.Ask{Action: action, Parameters: parameters, Requester: r.Session.Principal.Requester(), Vouched: dr.vouched})
	if err != nil {
		return err
	}

	if parameters, err = dr.Approvals.WithTerms(ctx, action, parameters); err != nil {
		return err
	}

	p := terms.Draft(action, acts, parameters, r.Session.Principal.Requester(), r.Site.Now(), 0)
	raw, err := p.Encode()
	if err != nil {
		return kit.InvalidRequest(err)
	}

	v := r.View(page, "ask.title", nil)
	d := describeProposal(v, userLists, p, raw, parameters)
	if err := d.describe(ctx, v, action, parameters); err != nil {
		return err
	}
	v.Data = askData{d, action, cmp.Or(dr.to, urls.Approvals.Submit(action))}
	return bundle.Show(w, http.StatusOK, "ask", v)
}

// submit is POST /console/approvals/ask: a draft, signed by the requester.
func (h *Handlers) submit(w http.ResponseWriter, r *kit.Request) error {
	a, err := h.Drafts.Submit(r)
	if err != nil {
		return err
	}
	return kit.Redirect(w, urls.Approvals.Show(a.ID))
}

// Submit passes the signed draft in the form to the approvals service.
func (dr *Drafts) Submit(r *kit.Request) (*admin.Approval, error) {
	ctx, cancel := r.Detach()
	defer cancel()

	parameters, err := hex.DecodeString(r.Fields.Get("parameters"))
	raw, err2 := hex.DecodeString(r.Fields.Get("proposal"))
	if errors.Join(err, err2) != nil {
		return nil, kit.ErrBadForm
	}
	if !sameDigest(r, quorum.Request, raw) {
		return nil, kit.Failure{Status: http.StatusConflict, Text: "error.notShownProposal"}
	}

	credential, assertion, err := passkey.ParseVote([]byte(r.Fields.Get("assertion")))
	if err != nil {
		return nil, kit.Failure{Status: http.StatusUnprocessableEntity, Text: "error.passkey"}
	}

	if dr.vouched {
		if err := dr.Approvals.Room(ctx, r.Session.Principal.Requester()); err != nil {
			return nil, err
		}
	}

	a, err := dr.Approvals.Propose(ctx, admin.Ask{
		Vouched:    dr.vouched,
		Action:     r.Fields.Get("action"),
		Parameters: parameters,
		Officer:    r.Session.Officer.Name,
		Passkey:    credential,
		Proposal:   raw,
		Signature:  assertion.Encode(),
	})
	if err != nil {
		return nil, err
	}

	r.Site.Log.Info("asked for at the console",
		"id", r.ID, "proposal", a.ID, "action", a.Asked.Action, "officer", r.Session.Officer.Name, "remote", r.Addr())
	return a, nil
}

// Show renders the draft of a request for the user to sign; page is the current menu item. Nothing is stored yet.
func (dr *Drafts) Show(w http.ResponseWriter, r *kit.Request, page, action string, parameters any) error {
	j, err := jsonv1.Marshal(parameters)
	if err != nil {
		return err
	}

	canonical, err := quorum.CanonicalParameters(j)
	if err != nil {
		return kit.InvalidRequest(err)
	}
	acts, err := dr.Acts.Derive(action, canonical)
	if err != nil {
		return kit.InvalidRequest(err)
	}

	return dr.ShowEncoded(w, r, page, action, acts, canonical)
}
