// Package devices serves the routes by which administrators invite devices. The devices themselves speak EST or SCEP.
package devices

import (
	"context"
	"strconv"
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/enrol/devices"
	"chancery/web"
	"chancery/web/problem"
)

// Devices is what *devices.Service does for administrators.
type Devices interface {
	Provisioners(ctx context.Context) ([]*devices.Provisioner, error)
	Issuer(ctx context.Context, p *devices.Provisioner) string
	URL(p *devices.Provisioner, protocol devices.Protocol) string
	Invite(ctx context.Context, by admin.Principal, w devices.Options) (devices.Invited, error)
	Invitations(ctx context.Context, by admin.Principal, before uint64, limit int) (list []devices.Invitation, next uint64, err error)
	Revoke(ctx context.Context, by admin.Principal, id, reason string) error
}

// Handlers holds what these routes need.
type Handlers struct {
	Devices Devices

	base string
}

// Routes implements [web.Handlers].
func (s *Handlers) Routes(site web.Site) []web.Route {
	s.base = site.Base
	return []web.Route{
		web.Query(api.ListDeviceProvisioners, s.provisioners),
		web.Query(api.ListInvitations, s.list).EvenIfOff(),
		web.Action(api.InviteDevice, s.invite),
		web.Command(api.RevokeInvitation, s.revoke).EvenIfOff(),
	}
}

func (s *Handlers) provisioners(ctx context.Context, _ web.Context) (api.DeviceProvisionerList, error) {
	all, err := s.Devices.Provisioners(ctx)
	if err != nil {
		return api.DeviceProvisionerList{}, err
	}

	var out api.DeviceProvisionerList
	for _, p := range all {
		out.Provisioners = append(out.Provisioners, api.DeviceProvisioner{
			Name: p.Name, Profile: p.Profile, Issuer: s.Devices.Issuer(ctx, p), Names: p.Names, Requesters: p.Requesters(),
			ESTURL: s.Devices.URL(p, devices.EST), SCEPURL: s.Devices.URL(p, devices.SCEP), BuiltIn: p.Entry == 0,
		})
	}

	return out, nil
}

func shown(i devices.Invitation) api.Invitation {
	return api.Invitation{
		ID: i.ID, Provisioner: i.Provisioner, Names: i.Names, State: i.State(time.Now()), Inviter: i.Inviter,
		Created: i.Created, Expires: i.Expires, Serial: i.Serial,
	}
}

func (s *Handlers) list(ctx context.Context, c web.Context) (none api.InvitationList, _ error) {
	query, err := web.ReadQuery(c, "before", "limit")
	if err != nil {
		return none, err
	}
	limit, err := web.ReadLimit(query)
	if err != nil {
		return none, err
	}

	before, err := strconv.ParseUint(query.Get("before"), 10, 63)
	if err != nil && query.Has("before") {
		return none, problem.New(problem.BadParameter, "before must be the value of the field \"next\" in the previous response").
			At("", "before")
	}
	list, next, err := s.Devices.Invitations(ctx, web.Principal(c), before, limit)
	if err != nil {
		return none, err
	}

	var out api.InvitationList
	for _, i := range list {
		out.Invitations = append(out.Invitations, shown(i))
	}
	if next != 0 {
		query.Set("before", strconv.FormatUint(next, 10))
		out.Next = s.base + api.ListInvitations.Where(query).Path
	}

	return out, nil
}

func (s *Handlers) invite(ctx context.Context, c web.Context, body api.InvitationRequest) (api.Invitation, error) {
	seconds := min(max(body.Lifetime, -1), int64(devices.MaxLifetime/time.Second)+1) // it must not overflow into what is allowed
	options := devices.Options{Provisioner: body.Provisioner, Names: body.Names, Lifetime: time.Duration(seconds) * time.Second}
	invited, err := s.Devices.Invite(ctx, web.Principal(c), options)
	if err != nil {
		return api.Invitation{}, err
	}

	out := shown(invited.Invitation)
	out.Password = invited.Secret
	out.ESTURL = invited.ESTURL
	out.SCEPURL = invited.SCEPURL
	return out, nil
}

func (s *Handlers) revoke(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	if err := web.CheckReason("reason", body.Reason); err != nil {
		return err
	}
	return s.Devices.Revoke(ctx, web.Principal(c), c.Param("id"), body.Reason)
}
