package encryption

import (
	"context"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/audit/activity"
	"chancery/kms"
	"chancery/kms/kmsapi"
	"chancery/web"
	"chancery/web/problem"
)

// Tenants is what the routes of tenant keys need of kms.Tenants, which checks the permissions on each family.
type Tenants interface {
	List(ctx context.Context, p admin.Principal, q kms.TenantQuery) ([]kms.TenantDescription, bool, error)
	Show(ctx context.Context, p admin.Principal, key string, period activity.Period) (kms.TenantDescription, error)
	Do(ctx context.Context, c kms.Caller, act kms.TenantAct, in kms.TenantRequest) (kms.TenantDescription, error)
}

const tenantsPath = "/api/v1/sealing/tenant-keys"

// tenantRoutes have no name in their paths, because names can have slashes.
func (s *Face) tenantRoutes() []web.Route {
	routes := []web.Route{
		web.Get(tenantsPath, web.Authenticated, s.listTenants).EvenIfOff(),
		web.Get(tenantsPath+"/show", rbac.ReadKeys, s.showTenant).EvenIfOff(),
	}

	act := func(act kms.TenantAct) web.Route {
		return web.Post(tenantsPath+"/"+string(act), act.Permission(), s.actOnTenant(act))
	}
	routes = append(routes, act(kms.CreateAct), act(kms.RotateAct), act(kms.RecoverAct))

	// Enabling a key is also what calls its destruction off, so it must stay while destroying does.
	routes = append(routes, act(kms.DisableAct).EvenIfOff(), act(kms.DestroyAct).EvenIfOff(), act(kms.EnableAct).EvenIfOff())
	return routes
}

func (s *Face) listTenants(c web.Context) error {
	query, err := web.ReadQuery(c, "family", "q", "before", "limit")
	if err != nil {
		return err
	}

	q := kms.TenantQuery{Family: query.Get("family"), Text: query.Get("q"), After: query.Get("before")}
	if q.Limit, err = web.ReadLimit(query); err != nil {
		return err
	}

	keys, more, err := s.Tenants.List(c.Request().Context(), web.Principal(c), q)
	if err != nil {
		return err
	}

	page := kmsapi.TenantKeys{Keys: append([]kms.TenantDescription{}, keys...)}
	if more {
		query.Set("before", keys[len(keys)-1].ID)
		page.Next = tenantsPath + "?" + query.Encode()
	}

	return web.WriteJSON(c, http.StatusOK, page)
}

func (s *Face) showTenant(c web.Context) error {
	query, err := web.ReadQuery(c, "key", "period")
	if err != nil {
		return err
	}
	period, err := activity.ParsePeriod(query.Get("period"), "", "", time.Now())
	if err != nil {
		return problem.New(problem.BadParameter, "%v", err).At("", "period")
	}

	key, err := s.Tenants.Show(c.Request().Context(), web.Principal(c), query.Get("key"), period)
	if err != nil {
		return err
	}
	if err := web.Require(c, rbac.ReadKeys, rbac.Resource{Key: key.Family}); err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusOK, key)
}

func (s *Face) actOnTenant(act kms.TenantAct) web.Handler {
	return func(c web.Context) error {
		var in kms.TenantRequest
		if err := web.ReadJSON(c, &in); err != nil {
			return err
		}
		if err := s.requireOfficer(c, act, in); err != nil {
			return err
		}

		caller := kms.Caller{Principal: web.Principal(c), Note: audit.AddressNote(web.ClientAddress(c))}
		key, err := s.Tenants.Do(c.Request().Context(), caller, act, in)
		if err != nil {
			return err
		}

		return web.WriteJSON(c, http.StatusOK, key)
	}
}

// requireOfficer checks the permission of a crypto officer's act on the family that it concerns.
func (s *Face) requireOfficer(c web.Context, act kms.TenantAct, in kms.TenantRequest) error {
	if act.Permission() != rbac.ManageKeys {
		return nil
	}

	family := in.Family
	if act != kms.RecoverAct {
		key, err := s.Tenants.Show(c.Request().Context(), web.Principal(c), in.Key, activity.Period{})
		if err != nil {
			return err
		}
		family = key.Family
	}

	return web.Require(c, rbac.ManageKeys, rbac.Resource{Key: family})
}
