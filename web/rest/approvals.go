package rest

import (
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/phrase"
	"chancery/ops/keys"
	"chancery/ops/setup"
	"chancery/web"
	"chancery/web/problem"
)

// Limits reports the signing limits that the officers approved and those that the signer enforces.
type Limits interface {
	Report(ctx context.Context) (adminapi.SigningLimits, error)
}

// ApprovalHandlers has the routes for requests for approval, and the users who vote on them.
type ApprovalHandlers struct {
	Keys        keys.Service
	Approvals   Approvals
	Describer   request.Describer
	Limits      Limits
	Connections setup.Planner
	Enrolments  Enrolments
	AuditLog    AuditLog
	Features    feature.List // all that are declared, whether on or off
	ConnectSite connect.Site // the addresses in the snippets for clients

	site web.Site
}

// Routes implements [web.Handlers].
func (s *ApprovalHandlers) Routes(site web.Site) []web.Route {
	s.site = site
	return slices.Concat(s.approvalRoutes(), s.connectionRoutes(), s.officerRoutes())
}

func (s *ApprovalHandlers) approvalRoutes() []web.Route {
	return []web.Route{
		web.Action(hsmapi.ProposeKey, s.proposeKey),
		web.Action(hsmapi.ProposeRotation, s.proposeRotation),
		web.Query(adminapi.ListApprovals, s.approvals),
		web.Action(adminapi.Propose, s.proposeAction),
		web.Action(adminapi.AddTerms, s.addTerms),
		web.Query(adminapi.ShowLimits, s.signingLimits),
		web.Query(adminapi.ShowApproval, s.approval),
		web.Custom(adminapi.ProveApproval.Operation, s.proveApproval),
		web.Action(adminapi.CastVote, s.vote),
		web.Action(adminapi.CancelApproval, s.cancelApproval),
	}
}

// proposeKey handles [hsmapi.ProposeKey]: a key is generated when officers have approved.
func (s *ApprovalHandlers) proposeKey(ctx context.Context, c web.Context, body hsmapi.KeyRequest) (none adminapi.Approval, _ error) {
	return s.propose(ctx, c, admin.GenerateKey,
		admin.KeyParameters{Name: body.Name, Purpose: body.Purpose, Algorithm: body.Algorithm, HSMs: body.HSMs}, body.AskedBy)
}

func (s *ApprovalHandlers) proposeRotation(
	ctx context.Context, c web.Context, body hsmapi.RotateRequest,
) (none adminapi.Approval, _ error) {
	k, err := s.Keys.Find(ctx, c.Param("name"))
	if err != nil {
		return none, err
	}

	now := body.Now || body.EveryDays == nil && body.Ahead == nil
	options := keys.Options{Now: now, EveryDays: body.EveryDays, Ahead: body.Ahead, HSMs: body.HSMs, AllHSMs: body.AllHSMs}
	plan, err := k.Plan(s.Keys.Purposes, options)
	if err != nil {
		return none, err
	}
	plan.Reason = body.Reason
	return s.propose(ctx, c, admin.RotateKey, plan, adminapi.AskedBy{Lifetime: body.Lifetime})
}

// propose has an operation decided by the officers: every route for a sensitive operation ends here. The response is 202 with the proposal
// and how to approve it.
func (s *ApprovalHandlers) propose(
	ctx context.Context, c web.Context, action string, parameters any, by adminapi.AskedBy,
) (none adminapi.Approval, _ error) {
	if limit := int64(quorum.MaxLifetime / time.Second); by.Lifetime < 0 || by.Lifetime > limit {
		return none, problem.New(problem.BadProposal, "lifetime must be a number of seconds from 1 to %d", limit).At("/lifetime", "")
	}

	j, err := json.Marshal(parameters)
	if err != nil {
		return none, fmt.Errorf("encoding the parameters of %s: %w", action, err)
	}

	a, err := s.Approvals.Propose(ctx, admin.Ask{Action: action, Parameters: j, Lifetime: time.Duration(by.Lifetime) * time.Second,
		Officer: by.Officer, Proposal: by.Proposal, Signature: by.Signature, Requester: web.Principal(c).Proposer()})
	if err != nil {
		return none, err
	}
	c.Response().Header().Set("Location", s.site.Base+adminapi.ShowApproval.For(a.ID).Path)
	return approvalOf(a), nil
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
		WaitsFor:   a.WaitsFor.String(),
		Obsolete:   a.Obsolete.String(),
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

func (s *ApprovalHandlers) approvals(ctx context.Context, c web.Context) (none adminapi.ApprovalList, _ error) {
	values, err := web.ReadQuery(c, "state")
	if err != nil {
		return none, err
	}

	found, err := s.Approvals.List(ctx, admin.State(values.Get("state")))
	if err != nil {
		return none, err
	}

	t, err := s.Approvals.Terms(ctx)
	if err != nil {
		return none, err
	}
	if !web.Principal(c).May(rbac.ReadApprovals, rbac.Resource{}) { // an approver makes no proposals, and need not know all users
		t.UserList = quorum.UserList{}
	}

	out := adminapi.ApprovalList{Approvals: []adminapi.Approval{},
		Terms: adminapi.Terms{Ledger: hex.EncodeToString(t.Ledger[:]), UserList: t.UserList,
			UserListDigest: hex.EncodeToString(t.UserListDigest[:]), PolicyDigest: hex.EncodeToString(t.PolicyDigest[:]),
			ForSigner: t.ForSigner}}
	for _, a := range found {
		if web.Principal(c).MayReview(a) {
			out.Approvals = append(out.Approvals, approvalOf(a))
		}
	}

	return out, nil
}

func (s *ApprovalHandlers) approval(ctx context.Context, c web.Context) (adminapi.Approval, error) {
	a, err := s.reviewed(c)
	if err != nil {
		return adminapi.Approval{}, err
	}

	// Clients that wait for a request ask twice a second, and need no words.
	out := approvalOf(a)
	if c.Request().URL.Query().Get("brief") == "true" {
		out.Brief = s.briefOf(ctx, web.Principal(c), a)
	}
	return out, nil
}

func (s *ApprovalHandlers) briefOf(ctx context.Context, reader admin.Principal, a *admin.Approval) *adminapi.Brief {
	viewer := request.Viewer{Principal: reader, Decided: a.State != admin.Pending}
	description := s.Describer.Describe(ctx, a.Asked.Action, a.Parameters)
	assessment := s.Describer.Assess(ctx, viewer, a.Asked.Action, a.Parameters)

	out := &adminapi.Brief{
		Sentence:     description.Sentence(requesters.InWords(a.Asked.Requester).String()).String(),
		Consequences: inEnglish(description.Consequences),
		Final:        description.Final,
		Figures:      inEnglish(assessment.Figures),
		Warnings:     inEnglish(assessment.Warnings),
	}
	for _, row := range assessment.Rows {
		out.Rows = append(out.Rows, adminapi.BriefRow{Label: row.Label.String(), Value: row.Value.String()})
	}
	return out
}

func inEnglish(phrases []phrase.Phrase) []string {
	texts := []string{}
	for _, p := range phrases {
		texts = append(texts, p.String())
	}
	return texts
}

// reviewed returns the request in the path, if the caller may see it.
func (s *ApprovalHandlers) reviewed(c web.Context) (*admin.Approval, error) {
	a, err := s.Approvals.Show(c.Request().Context(), c.Param("id"))
	if err != nil {
		return nil, err
	}
	if !web.Principal(c).MayReview(a) {
		return nil, admin.ErrNoRequest
	}
	return a, nil
}

// proveApproval handles [adminapi.ProveApproval]. Whoever may see a request gets its proof, even without access to the audit log.
func (s *ApprovalHandlers) proveApproval(c web.Context) error {
	a, err := s.reviewed(c)
	if err != nil {
		return err
	}

	bundle, err := s.AuditLog.EndBundle(c.Request().Context(), a)
	if err != nil {
		return err
	}
	return web.ServeBytes(c, "application/json", bundle, time.Time{}, 0)
}

func (s *ApprovalHandlers) vote(ctx context.Context, c web.Context, body adminapi.VoteRequest) (none adminapi.Approval, _ error) {
	d, err := quorum.ParseVote(body.Decision)
	if err != nil {
		return none, problem.New(problem.BadProposal, "%v", err).At("/decision", "")
	}
	if !web.Principal(c).May(rbac.ReadApprovals, rbac.Resource{}) {
		if _, err := s.reviewed(c); err != nil {
			return none, err
		}
	}

	ballot := admin.Ballot{Officer: body.Officer, Decision: d, Signature: body.Signature, Reason: body.Reason, Checked: body.Checked}
	a, err := s.Approvals.Vote(ctx, c.Param("id"), ballot)
	if err != nil {
		return none, err
	}

	return approvalOf(a), nil
}

func (s *ApprovalHandlers) cancelApproval(ctx context.Context, c web.Context, body api.ReasonRequest) (adminapi.Approval, error) {
	if err := web.CheckReason("reason", body.Reason); err != nil {
		return adminapi.Approval{}, err
	}

	a, err := s.Approvals.Cancel(ctx, c.Param("id"), admin.CancelledBy(web.Requester(c), body.Reason))
	if err != nil {
		return adminapi.Approval{}, err
	}
	return approvalOf(a), nil
}

// addTerms handles [adminapi.AddTerms]. It stores nothing.
func (s *ApprovalHandlers) addTerms(ctx context.Context, _ web.Context, draft adminapi.Draft) (adminapi.Draft, error) {
	parameters, err := s.Approvals.WithTerms(ctx, draft.Action, draft.Parameters)
	if err != nil {
		return adminapi.Draft{}, err
	}
	return adminapi.Draft{Action: draft.Action, Parameters: parameters}, nil
}

func (s *ApprovalHandlers) signingLimits(ctx context.Context, _ web.Context) (adminapi.SigningLimits, error) {
	return s.Limits.Report(ctx)
}

// proposeAction handles [adminapi.Propose]: any operation that officers decide on.
func (s *ApprovalHandlers) proposeAction(
	ctx context.Context, c web.Context, body adminapi.ProposalRequest,
) (none adminapi.Approval, _ error) {
	return s.propose(ctx, c, body.Action, body.Parameters, body.AskedBy)
}
