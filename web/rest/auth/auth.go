// Package auth serves the routes by which administrators see how programs log in, and why they were refused. Programs themselves log in
// through Vault's API.
package auth

import (
	"context"
	"maps"
	"slices"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/workload"
	"chancery/enrol/devices"
	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/web"
)

// Workloads logs programs in.
type Workloads interface {
	Logins(ctx context.Context) ([]*workload.Login, error)
	Refusals(ctx context.Context) ([]workload.Refusal, error)
	RevokeScope(ctx context.Context, by admin.Principal, scope, reason string) error
}

// Handlers holds what these routes need.
type Handlers struct {
	Workloads Workloads
	Mounts    func(ctx context.Context) ([]*mounts.Mount, error)
}

// Routes implements [web.Handlers].
func (s *Handlers) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Query(adminapi.ListAuth, s.list).Of(feature.Logins),
		web.Query(adminapi.ListRefusals, s.refusals).EvenIfOff(),
		web.Query(adminapi.ListDeviceRefusals, s.refusalsOfDevices).EvenIfOff(),
		web.Command(adminapi.RevokeShortTokens, s.revoke).EvenIfOff(),
	}
}

func (s *Handlers) list(ctx context.Context, _ web.Context) (adminapi.Auth, error) {
	logins, err := s.Workloads.Logins(ctx)
	if err != nil {
		return adminapi.Auth{}, err
	}

	mounts, err := s.Mounts(ctx)
	if err != nil {
		return adminapi.Auth{}, err
	}

	var out adminapi.Auth
	for _, l := range logins {
		out.Logins = append(out.Logins, adminapi.ProgramLogin{
			Name: l.Name, Path: l.Path, Method: l.Method, Issuer: l.Issuer, Roles: slices.Sorted(maps.Keys(l.Roles)), BuiltIn: l.Entry == 0,
		})
	}

	for _, m := range mounts {
		out.Mounts = append(out.Mounts, adminapi.Mount{
			Name: m.Name, Path: m.Path, Type: m.Type, Issuer: m.Issuer, Roles: m.RoleNames(), Intermediate: m.Intermediate != nil,
			BuiltIn: m.Entry == 0,
		})
	}

	return out, nil
}

func (s *Handlers) refusals(ctx context.Context, _ web.Context) (adminapi.RefusalList, error) {
	all, err := s.Workloads.Refusals(ctx)
	if err != nil {
		return adminapi.RefusalList{}, err
	}
	return adminapi.RefusalList{Refusals: all}, nil
}

func (s *Handlers) refusalsOfDevices(ctx context.Context, c web.Context) (adminapi.RefusalList, error) {
	all, err := s.Workloads.Refusals(ctx)
	if err != nil {
		return adminapi.RefusalList{}, err
	}
	return adminapi.RefusalList{Refusals: devices.RefusalsFor(web.Principal(c), all)}, nil
}

func (s *Handlers) revoke(ctx context.Context, c web.Context, body adminapi.RevokeTokens) error {
	return s.Workloads.RevokeScope(ctx, web.Principal(c), body.Scope, body.Reason)
}
