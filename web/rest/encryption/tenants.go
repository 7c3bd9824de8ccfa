package encryption

import (
	"context"
	"time"

	"chancery/admin"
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

func (s *Handlers) tenantRoutes() []web.Route {
	return []web.Route{
		web.Query(kmsapi.ListTenantKeys, s.listTenants).EvenIfOff(),
		web.Query(kmsapi.ShowTenantKey, s.showTenant).EvenIfOff(),
		s.tenantRoute(kmsapi.CreateTenantKey, kms.CreateAct),
		s.tenantRoute(kmsapi.RotateTenantKey, kms.RotateAct),
		s.tenantRoute(kmsapi.RecoverTenantKey, kms.RecoverAct),
		s.tenantRoute(kmsapi.DisableTenantKey, kms.DisableAct).EvenIfOff(),
		s.tenantRoute(kmsapi.DestroyTenantKey, kms.DestroyAct).EvenIfOff(),
		// Enabling a key also cancels its destruction, so it must be possible whenever destroying is.
		s.tenantRoute(kmsapi.EnableTenantKey, kms.EnableAct).EvenIfOff(),
	}
}

func (s *Handlers) listTenants(ctx context.Context, c web.Context) (none kmsapi.TenantKeys, _ error) {
	query, err := web.ReadQuery(c, "family", "q", "before", "limit")
	if err != nil {
		return none, err
	}

	q := kms.TenantQuery{Family: query.Get("family"), Text: query.Get("q"), After: query.Get("before")}
	if q.Limit, err = web.ReadLimit(query); err != nil {
		return none, err
	}

	keys, more, err := s.Tenants.List(ctx, web.Principal(c), q)
	if err != nil {
		return none, err
	}

	page := kmsapi.TenantKeys{Keys: append([]kms.TenantDescription{}, keys...)}
	if more {
		query.Set("before", keys[len(keys)-1].ID)
		page.Next = kmsapi.ListTenantKeys.Where(query).Path
	}

	return page, nil
}

func (s *Handlers) showTenant(ctx context.Context, c web.Context) (none kms.TenantDescription, _ error) {
	query, err := web.ReadQuery(c, "key", "period")
	if err != nil {
		return none, err
	}
	period, err := activity.ParsePeriod(query.Get("period"), "", "", time.Now())
	if err != nil {
		return none, problem.New(problem.BadParameter, "%v", err).At("", "period")
	}

	return s.Tenants.Show(ctx, web.Principal(c), query.Get("key"), period)
}

func (s *Handlers) tenantRoute(op kmsapi.TenantAction, act kms.TenantAct) web.Route {
	return web.Action(op, func(ctx context.Context, c web.Context, in kms.TenantRequest) (kms.TenantDescription, error) {
		return s.Tenants.Do(ctx, callerOf(c), act, in)
	})
}
