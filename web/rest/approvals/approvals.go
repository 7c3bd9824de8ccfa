// Package approvals serves the routes by which acts are proposed and officers vote.
package approvals

import (
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/ops/keys"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what these routes need.
type Face struct {
	Board    Board
	Briefer  request.Briefer
	Key      func(ctx context.Context, name string) (keys.Key, error)
	Purposes feature.Purposes
	Ceilings func(ctx context.Context) (adminapi.Ceilings, error)

	site web.Site
}

// Routes implements [web.Face].
func (s *Face) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Post("/api/v1/keys", rbac.Propose, s.proposeKey),
		web.Post("/api/v1/keys/{name}/rotate", rbac.Propose, s.proposeRotation),
		web.Get("/api/v1/approvals", rbac.ReviewApprovals, s.approvals),
		web.Post("/api/v1/approvals", rbac.Propose, s.proposeAction),
		web.Post("/api/v1/approvals/terms", rbac.Propose, s.addTerms),
		web.Get("/api/v1/hsm/ceilings", rbac.ReadApprovals, s.ceilings),
		web.Get("/api/v1/approvals/{id}", rbac.ReviewApprovals, s.approval),
		web.Post("/api/v1/approvals/{id}/votes", rbac.Vote, s.vote),
		web.Post("/api/v1/approvals/{id}/cancel", rbac.CancelApprovals, s.cancelApproval),
	}
}

// Board is where officers decide. Access to a route decides nothing: only their signatures count.
type Board interface {
	Terms(ctx context.Context) (admin.Terms, error)
	// WithTerms returns the parameters that an officer who asks must sign.
	WithTerms(ctx context.Context, action string, parameters []byte) ([]byte, error)
	// Propose returns once the proposal is durable and in the ledger.
	Propose(ctx context.Context, a admin.Ask) (*admin.Approval, error)
	// Vote returns once the vote is durable and in the ledger; the last one that was needed starts the act, which continues
	// after the response.
	Vote(ctx context.Context, id string, v admin.Ballot) (*admin.Approval, error)
	Cancel(ctx context.Context, id string) (*admin.Approval, error)
	Show(ctx context.Context, id string) (*admin.Approval, error)
	// List returns the newest proposals in a state, or in all ("").
	List(ctx context.Context, state admin.State) ([]*admin.Approval, error)
}

// proposeKey handles POST /api/v1/keys: a key is generated when officers have approved.
func (s *Face) proposeKey(c web.Context) error {
	var body hsmapi.KeyRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	return s.propose(c, admin.GenerateKey,
		admin.KeyParameters{Name: body.Name, Purpose: body.Purpose, Algorithm: body.Algorithm, Members: body.Members}, body.AskedBy)
}

// proposeRotation handles POST /api/v1/keys/{name}/rotate.
func (s *Face) proposeRotation(c web.Context) error {
	var body hsmapi.RotateRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	k, err := s.Key(c.Request().Context(), web.Param(c, "name", ""))
	if err != nil {
		return err
	}

	now := body.Now || body.EveryDays == nil && body.Ahead == nil
	wish := keys.Wish{Now: now, EveryDays: body.EveryDays, Ahead: body.Ahead, Members: body.Members, AllHSMs: body.AllHSMs}
	plan, err := k.Plan(s.Purposes, wish)
	if err != nil {
		return err
	}
	plan.Reason = body.Reason
	return s.propose(c, admin.RotateKey, plan, adminapi.AskedBy{Lifetime: body.Lifetime})
}

// propose has an act decided by the officers: every route for a sensitive act ends here. The response is 202 with the
// proposal and how to approve it.
func (s *Face) propose(c web.Context, action string, parameters any, by adminapi.AskedBy) error {
	if limit := int64(quorum.MaxLifetime / time.Second); by.Lifetime < 0 || by.Lifetime > limit {
		return problem.New(problem.BadProposal, "lifetime must be a number of seconds from 1 to %d", limit).At("/lifetime", "")
	}

	j, err := json.Marshal(parameters)
	if err != nil {
		return fmt.Errorf("encoding the parameters of %s: %w", action, err)
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	a, err := s.Board.Propose(ctx, admin.Ask{Action: action, Parameters: j, Lifetime: time.Duration(by.Lifetime) * time.Second,
		Officer: by.Officer, Proposal: by.Proposal, Signature: by.Signature, Requester: web.Principal(c).Proposer()})
	if err != nil {
		return err
	}
	c.Response().Header().Set("Location", s.site.Base+"/api/v1/approvals/"+url.PathEscape(a.ID))
	return web.WriteJSON(c, http.StatusAccepted, approvalOf(a))
}

func approvalOf(a *admin.Approval) adminapi.Approval {
	out := adminapi.Approval{
		ID:         a.ID,
		State:      a.State,
		Action:     a.Asked.Action,
		Acts:       a.Asked.Acts,
		Requester:  a.Asked.Requester,
		Parameters: a.Parameters,
		Proposal:   a.Proposal,
		NotBefore:  a.Asked.NotBefore,
		Expires:    a.Asked.Expires,
		Quorum:     a.Quorum,
		Votes:      []adminapi.Vote{},
		Leaf:       a.Leaf,
		Result:     a.Result,
		Reason:     a.Reason,
		WaitsFor:   a.WaitsFor,
		Obsolete:   a.Obsolete,
		Approve:    "chancery approve sign " + a.ID + " --officer NAME --officer-key FILE",
	}

	for _, v := range a.Votes {
		out.Votes = append(out.Votes, adminapi.Vote{
			Officer: v.Officer, Decision: v.Decision.String(), Signature: v.Signature, Leaf: v.Leaf, Reason: a.Objections[v.Officer],
		})
	}

	if a.Grant != ([32]byte{}) {
		out.Grant = hex.EncodeToString(a.Grant[:])
	}

	return out
}

// approvals handles GET /api/v1/approvals.
func (s *Face) approvals(c web.Context) error {
	values, err := url.ParseQuery(c.Request().URL.RawQuery)
	if err != nil {
		return problem.New(problem.BadParameter, "the query cannot be read; write ?state=pending")
	}

	for key, vs := range values {
		if key != "state" || len(vs) != 1 {
			return problem.New(problem.BadParameter, "%s is unknown or appears twice; allowed: state, once",
				problem.Quote(key)).
				At("", refusal.Clip(key))
		}
	}

	found, err := s.Board.List(c.Request().Context(), admin.State(values.Get("state")))
	if err != nil {
		return err
	}

	t, err := s.Board.Terms(c.Request().Context())
	if err != nil {
		return err
	}
	if !web.Principal(c).May(rbac.ReadApprovals, rbac.Resource{}) { // an approver makes no proposals, and need not know all people
		t.Roster = quorum.Roster{}
	}

	out := adminapi.ApprovalList{Approvals: []adminapi.Approval{}, Terms: adminapi.Terms{Ledger: hex.EncodeToString(t.Ledger[:]), Roster: t.Roster,
		RosterDigest: hex.EncodeToString(t.RosterDigest[:]), PolicyDigest: hex.EncodeToString(t.PolicyDigest[:]), ForSigner: t.ForSigner}}
	for _, a := range found {
		if web.Principal(c).MayReview(a) {
			out.Approvals = append(out.Approvals, approvalOf(a))
		}
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// approval handles GET /api/v1/approvals/{id}.
func (s *Face) approval(c web.Context) error {
	a, err := s.reviewed(c)
	if err != nil {
		return err
	}

	// Clients that wait for a request ask twice a second, and need no words.
	out := approvalOf(a)
	if c.Request().URL.Query().Get("brief") == "true" {
		out.Brief = s.briefOf(c.Request().Context(), web.Principal(c), a)
	}
	return web.WriteJSON(c, http.StatusOK, out)
}

func (s *Face) briefOf(ctx context.Context, reader admin.Principal, a *admin.Approval) *adminapi.Brief {
	brief := s.Briefer.Brief(ctx, a.Asked.Action, a.Parameters)
	out := &adminapi.Brief{
		Sentence:     brief.Sentence(requesters.InWords(a.Asked.Requester).String()).String(),
		Consequences: inEnglish(brief.Consequences),
		Final:        brief.Final,
	}
	if a.State == admin.Pending {
		out.Figures = inEnglish(s.Briefer.Figures(ctx, reader, a.Asked.Action, a.Parameters))
	}
	return out
}

func inEnglish(phrases []phrase.Phrase) (texts []string) {
	for _, p := range phrases {
		texts = append(texts, p.String())
	}
	return texts
}

// reviewed returns the request in the path, if the caller may see it.
func (s *Face) reviewed(c web.Context) (*admin.Approval, error) {
	a, err := s.Board.Show(c.Request().Context(), web.Param(c, "id", ""))
	if err != nil {
		return nil, err
	}
	if !web.Principal(c).MayReview(a) {
		return nil, admin.ErrNoRequest
	}
	return a, nil
}

// vote handles POST /api/v1/approvals/{id}/votes.
func (s *Face) vote(c web.Context) error {
	var body adminapi.VoteRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	d, err := quorum.ParseVote(body.Decision)
	if err != nil {
		return problem.New(problem.BadProposal, "%v", err).At("/decision", "")
	}
	if !web.Principal(c).May(rbac.ReadApprovals, rbac.Resource{}) {
		if _, err := s.reviewed(c); err != nil {
			return err
		}
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	ballot := admin.Ballot{Officer: body.Officer, Decision: d, Signature: body.Signature, Reason: body.Reason, Checked: body.Checked}
	a, err := s.Board.Vote(ctx, web.Param(c, "id", ""), ballot)
	if err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusOK, approvalOf(a))
}

// cancelApproval handles POST /api/v1/approvals/{id}/cancel.
func (s *Face) cancelApproval(c web.Context) error {
	ctx, cancel := web.Detach(c)
	defer cancel()
	a, err := s.Board.Cancel(ctx, web.Param(c, "id", ""))
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, approvalOf(a))
}

// addTerms handles POST /api/v1/approvals/terms. It stores nothing.
func (s *Face) addTerms(c web.Context) error {
	var draft adminapi.Draft
	if err := web.ReadPolicyJSON(c, &draft); err != nil {
		return err
	}

	parameters, err := s.Board.WithTerms(c.Request().Context(), draft.Action, draft.Parameters)
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, adminapi.Draft{Action: draft.Action, Parameters: parameters})
}

// ceilings handles GET /api/v1/hsm/ceilings.
func (s *Face) ceilings(c web.Context) error {
	report, err := s.Ceilings(c.Request().Context())
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, report)
}

// proposeAction handles POST /api/v1/approvals: any act that officers decide on.
func (s *Face) proposeAction(c web.Context) error {
	var body adminapi.ProposalRequest
	if err := web.ReadPolicyJSON(c, &body); err != nil {
		return err
	}
	return s.propose(c, body.Action, body.Parameters, body.AskedBy)
}
