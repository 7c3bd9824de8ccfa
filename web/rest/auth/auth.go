// Package auth serves the routes by which administrators see how programs log in, and why they were refused. Programs themselves log in
// through Vault's API.
package auth

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/workload"
	"chancery/api/rbac"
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

// Face holds what these routes need.
type Face struct {
	Workloads Workloads
	Mounts    func(ctx context.Context) ([]*mounts.Mount, error)
}

// Routes implements [web.Face].
func (s *Face) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Get("/api/v1/auth", rbac.ReadPolicies, s.list).Of(feature.Logins),
		web.Get("/api/v1/auth/refusals", rbac.ReadMachines, s.refusals).EvenIfOff(),
		web.Get("/api/v1/enrol/refusals", rbac.ReadCertificates,
			web.Unlimited(rbac.ReadCertificates, s.refusalsOfDevices)).EvenIfOff(),
		web.Post("/api/v1/auth/revoke", rbac.ManageMachines, s.revoke).EvenIfOff(),
	}
}

// list handles GET /api/v1/auth.
func (s *Face) list(c web.Context) error {
	logins, err := s.Workloads.Logins(c.Request().Context())
	if err != nil {
		return err
	}

	mounts, err := s.Mounts(c.Request().Context())
	if err != nil {
		return err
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

	return web.WriteJSON(c, http.StatusOK, out)
}

// refusals handles GET /api/v1/auth/refusals.
func (s *Face) refusals(c web.Context) error {
	all, err := s.Workloads.Refusals(c.Request().Context())
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, adminapi.RefusalList{Refusals: all})
}

// refusalsOfDevices handles GET /api/v1/enrol/refusals.
func (s *Face) refusalsOfDevices(c web.Context) error {
	all, err := s.Workloads.Refusals(c.Request().Context())
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, adminapi.RefusalList{Refusals: devices.RefusalsFor(web.Principal(c), all)})
}

// revoke handles POST /api/v1/auth/revoke.
func (s *Face) revoke(c web.Context) error {
	var body adminapi.RevokeTokens
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	if err := s.Workloads.RevokeScope(c.Request().Context(), web.Principal(c), body.Scope, body.Reason); err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, struct{}{})
}
