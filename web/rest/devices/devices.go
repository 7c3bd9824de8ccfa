// Package devices serves the routes by which administrators invite devices. The devices themselves speak EST or SCEP.
package devices

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/enrol/devices"
	"chancery/web"
	"chancery/web/problem"
)

// Devices is what *devices.Service does for administrators.
type Devices interface {
	Provisioners(ctx context.Context) ([]*devices.Provisioner, error)
	Issuer(ctx context.Context, p *devices.Provisioner) string
	URL(p *devices.Provisioner, protocol devices.Protocol) string
	Invite(ctx context.Context, by admin.Principal, w devices.Wish) (devices.Invited, error)
	Invitations(ctx context.Context, by admin.Principal, before uint64, limit int) (list []devices.Invitation, next uint64, err error)
	Revoke(ctx context.Context, by admin.Principal, id string) error
}

// Face holds what these routes need.
type Face struct {
	Devices Devices

	base string
}

const invitationsPath = "/api/v1/enrol/invitations"

// Routes implements [web.Face].
func (s *Face) Routes(site web.Site) []web.Route {
	s.base = site.Base
	return []web.Route{
		web.Get("/api/v1/enrol", rbac.ReadPolicies, s.provisioners),
		web.Get(invitationsPath, rbac.ReadCertificates, s.list).EvenIfOff(),
		web.Post(invitationsPath, rbac.IssueCertificates, s.invite),
		web.Post(invitationsPath+"/{id}/revoke", rbac.IssueCertificates, s.revoke).EvenIfOff(),
	}
}

// provisioners handles GET /api/v1/enrol.
func (s *Face) provisioners(c web.Context) error {
	ctx := c.Request().Context()
	all, err := s.Devices.Provisioners(ctx)
	if err != nil {
		return err
	}

	var out api.DeviceProvisionerList
	for _, p := range all {
		out.Provisioners = append(out.Provisioners, api.DeviceProvisioner{
			Name: p.Name, Profile: p.Profile, Issuer: s.Devices.Issuer(ctx, p), Names: p.Names, Requesters: p.Requesters(),
			ESTURL: s.Devices.URL(p, devices.EST), SCEPURL: s.Devices.URL(p, devices.SCEP), BuiltIn: p.Entry == 0,
		})
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

func shown(i devices.Invitation) api.Invitation {
	return api.Invitation{
		ID: i.ID, Provisioner: i.Provisioner, Names: i.Names, State: i.State(time.Now()), Inviter: i.Inviter,
		Created: i.Created, Expires: i.Expires, Serial: i.Serial,
	}
}

// list handles GET /api/v1/enrol/invitations.
func (s *Face) list(c web.Context) error {
	query, err := web.ReadQuery(c, "before", "limit")
	if err != nil {
		return err
	}
	limit, err := web.ReadLimit(query)
	if err != nil {
		return err
	}

	before, err := strconv.ParseUint(query.Get("before"), 10, 63)
	if err != nil && query.Has("before") {
		return problem.New(problem.BadParameter, "before must be the value of the field \"next\" in the previous response").At("", "before")
	}
	list, next, err := s.Devices.Invitations(c.Request().Context(), web.Principal(c), before, limit)
	if err != nil {
		return err
	}

	var out api.InvitationList
	for _, i := range list {
		out.Invitations = append(out.Invitations, shown(i))
	}
	if next != 0 {
		query.Set("before", strconv.FormatUint(next, 10))
		out.Next = s.base + invitationsPath + "?" + query.Encode()
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// invite handles POST /api/v1/enrol/invitations.
func (s *Face) invite(c web.Context) error {
	var body api.InvitationRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	seconds := min(max(body.Lifetime, -1), int64(devices.MaxLifetime/time.Second)+1) // it must not overflow into what is allowed
	wish := devices.Wish{Provisioner: body.Provisioner, Names: body.Names, Lifetime: time.Duration(seconds) * time.Second}
	invited, err := s.Devices.Invite(ctx, web.Principal(c), wish)
	if err != nil {
		return err
	}

	out := shown(invited.Invitation)
	out.Password = invited.Secret
	out.ESTURL = invited.ESTURL
	out.SCEPURL = invited.SCEPURL
	return web.WriteJSON(c, http.StatusCreated, out)
}

// revoke handles POST /api/v1/enrol/invitations/{id}/revoke.
func (s *Face) revoke(c web.Context) error {
	if err := web.ReadJSON(c, &struct{}{}); err != nil {
		return err
	}
	ctx, cancel := web.Detach(c)
	defer cancel()
	if err := s.Devices.Revoke(ctx, web.Principal(c), web.Param(c, "id", "")); err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, struct{}{})
}
