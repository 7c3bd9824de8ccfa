package rest

import (
	"context"
	"encoding/hex"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/internal/refusal"
	"chancery/web"
	"chancery/web/problem"
)

func (s *ApprovalHandlers) officerRoutes() []web.Route {
	return []web.Route{
		web.Query(adminapi.ListOfficers, s.officers),
		web.Action(adminapi.Invite, s.invite),
		web.Query(adminapi.ShowEnrolment, s.enrolmentByID),
		web.Action(adminapi.WithdrawEnrolment, s.withdrawEnrolment),
	}
}

// Enrolments are the links with which officers create passkeys.
type Enrolments interface {
	// Open makes a link; its secret is shown only now.
	Open(
		ctx context.Context, name string, roles []rbac.Assignment, by string, lifetime time.Duration,
	) (secret string, e admin.Enrolment, err error)
	List(ctx context.Context) ([]admin.Enrolment, error)
	Named(ctx context.Context, id string) (admin.Enrolment, error)
	Withdraw(ctx context.Context, id, by, reason string) error
	// Parameters returns the parameters of quorum.ChangeUserList for an enrolment that is done; a used enrolment is refused with
	// admin.Closed.
	Parameters(ctx context.Context, e admin.Enrolment) ([]byte, error)
}

func enrolmentOf(e admin.Enrolment) adminapi.Enrolment {
	return adminapi.Enrolment{
		ID:       e.ID,
		Name:     e.Name,
		Roles:    web.RoleTexts(e.Roles),
		By:       e.By,
		Created:  e.Created,
		Expires:  e.Expires,
		Passkeys: len(e.Passkeys),
		State:    e.State,
	}
}

func (s *ApprovalHandlers) officers(ctx context.Context, c web.Context) (adminapi.OfficerList, error) {
	h, err := s.Approvals.UserLists(ctx)
	if err != nil {
		return adminapi.OfficerList{}, err
	}

	r := h.Current()
	digest := r.Digest()
	out := adminapi.OfficerList{
		Version: r.Version, UserListDigest: hex.EncodeToString(digest[:]), UserList: r, Enrolments: []adminapi.Enrolment{},
	}
	if n := len(h.Changes); n > 0 {
		out.Entry = h.Changes[n-1].Leaf
	}

	wanted, _ := quorum.ParseHash(c.Request().URL.Query().Get("earlier"))
	if earlier, known := h.WithDigest(wanted); known && h.Tenure().Includes(wanted) {
		out.Earlier = &earlier
	}

	all, err := s.Enrolments.List(ctx)
	if err != nil {
		return adminapi.OfficerList{}, err
	}

	for _, e := range all {
		out.Enrolments = append(out.Enrolments, enrolmentOf(e))
	}

	return out, nil
}

func (s *ApprovalHandlers) invite(ctx context.Context, c web.Context, body adminapi.InviteRequest) (none adminapi.Enrolment, _ error) {
	if body.Lifetime < 0 || body.Lifetime > web.MaxSeconds {
		return none, problem.New(problem.BadProposal, "lifetime is in seconds, at most %d", int64(admin.MaxEnrolment/time.Second)).
			At("/lifetime", "")
	}

	roles, err := web.ReadRoles(body.Roles)
	if err != nil {
		return none, err
	}

	secret, e, err := s.Enrolments.Open(ctx, body.Name, roles, web.Principal(c).Requester(), time.Duration(body.Lifetime)*time.Second)
	if err != nil {
		return none, err
	}

	out := enrolmentOf(e)
	out.Link = s.enrolmentLink(secret)
	return out, nil
}

// enrolmentLink puts the secret after the #, which browsers keep to themselves (RFC 9110 §7.1), so that it appears in no log.
func (s *ApprovalHandlers) enrolmentLink(secret string) string {
	base := s.site.Base
	if s.site.Dev { // on http://localhost passkeys work without a trusted root
		base = s.site.HTTPBase
	}
	return base + "/console/enrol#" + secret
}

func (s *ApprovalHandlers) enrolmentByID(ctx context.Context, c web.Context) (adminapi.Enrolment, error) {
	e, err := s.Enrolments.Named(ctx, c.Param("id"))
	if err != nil {
		return adminapi.Enrolment{}, err
	}

	out := enrolmentOf(e)
	if e.State == admin.EnrolmentDone {
		if out.Parameters, err = s.Enrolments.Parameters(ctx, e); err != nil && !refusal.Is(err, refusal.Closed) {
			return adminapi.Enrolment{}, err
		}
	}

	return out, nil
}

func (s *ApprovalHandlers) withdrawEnrolment(ctx context.Context, c web.Context, body api.ReasonRequest) (adminapi.Enrolment, error) {
	if err := web.CheckReason("reason", body.Reason); err != nil {
		return adminapi.Enrolment{}, err
	}

	id := c.Param("id")
	if err := s.Enrolments.Withdraw(ctx, id, web.Principal(c).Requester(), body.Reason); err != nil {
		return adminapi.Enrolment{}, err
	}

	e, err := s.Enrolments.Named(ctx, id)
	if err != nil {
		return adminapi.Enrolment{}, err
	}

	return enrolmentOf(e), nil
}
