// Package hsms serves the routes of HSM members: their state, maintenance and diagnosis, and the shares of their PINs.
package hsms

import (
	"context"
	"encoding/hex"
	"net/http"
	"slices"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/hsmapi"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what these routes need.
type Face struct {
	Membership Membership
	Custody    Custody
	Drift      Drift
	Cluster    Cluster
	Tokens     Tokens
	// Candidate inspects the token of a member that is configured but not yet in the cluster.
	Candidate func(ctx context.Context, name string) (admin.MemberParameters, error)
}

// Routes implements [web.Face].
func (s *Face) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Get("/api/v1/hsm/members", rbac.ReadHSM, s.listMembers),
		web.Get("/api/v1/hsm/members/{name}", rbac.ReadHSM, s.showMember),
		web.Post("/api/v1/hsm/members/{name}/activate", rbac.ManageHSM, s.activateMember),
		web.Post("/api/v1/hsm/members/{name}/deactivate", rbac.ManageHSM,
			web.WithReason(func(ctx context.Context, name, reason string) error { return s.Custody.Deactivate(ctx, name, reason) })),
		web.Post("/api/v1/hsm/members/{name}/drain", rbac.ManageHSM, s.drainMember),
		web.Post("/api/v1/hsm/members/{name}/fence", rbac.ManageHSM,
			web.WithReason(func(ctx context.Context, name, reason string) error { return s.Membership.Fence(ctx, name, reason) })),
		web.Post("/api/v1/hsm/members/{name}/admit", rbac.ManageHSM,
			web.WithReason(func(ctx context.Context, name, reason string) error { return s.Membership.Admit(ctx, name, reason) })),
		web.Post("/api/v1/hsm/members/{name}/doctor", rbac.ManageHSM, s.doctor),
		web.Get("/api/v1/hsm/candidates", rbac.ManageHSM, s.candidates),
		web.Get("/api/v1/hsm/candidates/{name}", rbac.ManageHSM, s.candidate),
		web.Post("/api/v1/hsm/verify", rbac.ManageHSM, s.verifyKeys),
		web.Get("/api/v1/hsm/ceremonies", rbac.ReadHSM, s.ceremonies),
		web.Post("/api/v1/hsm/ceremonies/{id}/shares", rbac.Vote, s.giveShare),
	}
}

// Cluster reports the current state of the HSM cluster.
type Cluster interface {
	Members() []hsmstore.MemberStatus
	Stats() hsmstore.Stats
	Keys() []hsmstore.KeyInfo
}

// Membership takes members out of service and back. A change is in the ledger when its method returns nil.
type Membership interface {
	Drain(ctx context.Context, name, reason string, force bool) error
	Fence(ctx context.Context, name, reason string) error
	Admit(ctx context.Context, name, reason string) error
}

// Custody collects the officers' shares of PINs and activates offline members.
type Custody interface {
	Activate(ctx context.Context, name, reason string, lasts time.Duration) (hsmstore.Collection, error)
	Deactivate(ctx context.Context, name, reason string) error
	Collecting() []hsmstore.Collection
	GiveShare(ctx context.Context, id, officer, set string, box []byte) error
}

// Tokens are the HSM tokens that the configuration names. Errors are those of hsmstore.
type Tokens interface {
	// Candidates returns the members that it names and the cluster does not have.
	Candidates(ctx context.Context) ([]string, error)
	// Doctor diagnoses a member, call by call.
	Doctor(ctx context.Context, name string) (doctor.Diagnosis, error)
}

// Drift checks every key on every member.
type Drift interface {
	Verify(ctx context.Context) (hsmstore.Drift, error)
}

// members returns the members with that name; "" is all.
func (s *Face) members(name string) (out []hsmapi.Member) {
	out = []hsmapi.Member{}
	keys := s.Cluster.Keys()
	counted := map[string]hsmstore.MemberStats{}
	for _, m := range s.Cluster.Stats().Members {
		counted[m.Name] = m.MemberStats
	}

	for _, m := range s.Cluster.Members() {
		if name != "" && m.Name != name {
			continue
		}

		v := hsmapi.Member{
			Name:        m.Name,
			State:       m.State,
			Since:       m.Since.UTC(),
			Until:       m.Until,
			Serial:      m.Serial,
			Label:       m.Label,
			Replication: m.Replication,
			Role:        m.Role,
			Sessions:    m.Sessions,
			InFlight:    m.Outstanding,
			Signatures:  m.Calls,
			Starts:      m.Starts,
			Bad:         []string{},
			Standing:    m.Standing,
			Model:       m.Model,
			Cure:        m.Cure,
			Replacement: m.Replacement,
			Profile:     m.Profile,
		}

		_, set := m.KeySet(keys)
		did := counted[m.Name]
		v.KeySet, v.Failures, v.Deadlines = hex.EncodeToString(set[:]), did.Failures, did.Deadlines
		v.P50, v.P99 = did.Quantile(.5).Seconds()*1000, did.Quantile(.99).Seconds()*1000
		if m.Err != nil && m.State != hsmstore.Up {
			v.Why = m.Err.Error()
		}

		for _, k := range keys {
			if slices.Contains(k.Members, m.Name) && k.State != hsmstore.KeyDestroyed {
				v.Keys++
			}
			if slices.Contains(k.Ready, m.Name) {
				v.Ready++
			}
			if why := m.Bad[k.ID]; why != "" {
				v.Bad = append(v.Bad, k.Name+": "+why)
			}
		}

		out = append(out, v)
	}

	return out
}

// listMembers handles GET /api/v1/hsm/members.
func (s *Face) listMembers(c web.Context) error {
	return web.WriteJSON(c, http.StatusOK, hsmapi.MemberList{Members: s.members("")})
}

// showMember handles GET /api/v1/hsm/members/{name}.
func (s *Face) showMember(c web.Context) error {
	name := web.Param(c, "name", "")
	one := s.members(name)
	if len(one) != 1 {
		return problem.New(problem.NotFound, "HSM %s does not exist; chancery hsm list shows the HSMs", problem.Quote(name)).
			At("", "name")
	}
	return web.WriteJSON(c, http.StatusOK, one[0])
}

// drainMember handles POST /api/v1/hsm/members/{name}/drain.
func (s *Face) drainMember(c web.Context) error {
	var body hsmapi.DrainRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	ctx, cancel := web.Detach(c)
	defer cancel()
	return web.Done(c, s.Membership.Drain(ctx, web.Param(c, "name", ""), web.ReasonOf(c, body.Reason), body.Force))
}

// activateMember handles POST /api/v1/hsm/members/{name}/activate: it answers when officers can give their shares.
func (s *Face) activateMember(c web.Context) error {
	var body hsmapi.ActivateRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	if limit := int(hsmstore.MaxActivation / time.Minute); body.Minutes < 0 || body.Minutes > limit {
		return problem.New(problem.MalformedRequest, "minutes is %d; allowed: 1 to %d, or 0 for %d",
			body.Minutes, limit, int(hsmstore.DefaultActivation/time.Minute)).At("/minutes", "")
	}

	waits, err := s.Custody.Activate(c.Request().Context(), web.Param(c, "name", ""), web.ReasonOf(c, body.Reason),
		time.Duration(body.Minutes)*time.Minute)
	if err != nil {
		return problem.ForHSM(err)
	}

	return web.WriteJSON(c, http.StatusAccepted, waits)
}

// candidate handles GET /api/v1/hsm/candidates/{name}: the token of a member that the server's configuration names and the
// cluster does not have, as the parameters of an add-member proposal.
func (s *Face) candidate(c web.Context) error {
	p, err := s.Candidate(c.Request().Context(), web.Param(c, "name", ""))
	if err != nil {
		return problem.ForHSM(err)
	}
	return web.WriteJSON(c, http.StatusOK, p)
}

// candidates handles GET /api/v1/hsm/candidates.
func (s *Face) candidates(c web.Context) error {
	names, err := s.Tokens.Candidates(c.Request().Context())
	if err != nil {
		return problem.ForHSM(err)
	}
	return web.WriteJSON(c, http.StatusOK, map[string][]string{"candidates": names})
}

// doctor handles POST /api/v1/hsm/members/{name}/doctor, for members and candidates.
func (s *Face) doctor(c web.Context) error {
	var body struct{}
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	d, err := s.Tokens.Doctor(ctx, web.Param(c, "name", ""))
	if err != nil {
		return problem.ForHSM(err)
	}

	return web.WriteJSON(c, http.StatusOK, d)
}

// verifyKeys handles POST /api/v1/hsm/verify.
func (s *Face) verifyKeys(c web.Context) error {
	var body struct{}
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	d, err := s.Drift.Verify(c.Request().Context())
	if err != nil {
		return problem.ForHSM(err)
	}
	return web.WriteJSON(c, http.StatusOK, d)
}

// ceremonies handles GET /api/v1/hsm/ceremonies.
func (s *Face) ceremonies(c web.Context) error {
	return web.WriteJSON(c, http.StatusOK, hsmapi.Ceremonies{Ceremonies: s.Custody.Collecting()})
}

// giveShare handles POST /api/v1/hsm/ceremonies/{id}/shares.
func (s *Face) giveShare(c web.Context) error {
	var body hsmapi.ShareRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	return web.Done(c, s.Custody.GiveShare(c.Request().Context(), web.Param(c, "id", ""), body.Officer, body.Set, body.Box))
}
