package encryption

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/kmsapi"
	"chancery/kms/tenant"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// Tenants is what the pages of tenant keys need of kms.Tenants.
type Tenants interface {
	List(ctx context.Context, p admin.Principal, q kms.TenantQuery) ([]kms.TenantDescription, bool, error)
	Show(ctx context.Context, p admin.Principal, key string, period activity.Period) (kms.TenantDescription, error)
	Do(ctx context.Context, c kms.Caller, act kms.TenantAct, in kms.TenantRequest) (kms.TenantDescription, error)
}

var tenantTones = map[tenant.State]string{tenant.Enabled: "ok", tenant.Disabled: "warn", tenant.Doomed: "bad", tenant.Destroyed: "idle"}

type tenantRow struct {
	kms.TenantDescription
	Title, AllNames, Who, About, Label kit.Untrusted
	Badge                              kit.Badge
}

func newTenantRow(v *kit.View, k kms.TenantDescription) tenantRow {
	row := tenantRow{
		TenantDescription: k, Title: kit.Untrusted(k.Name), AllNames: kit.Untrusted(strings.Join(k.Names, ", ")),
		Who: v.Requester(k.Creator), About: kit.Untrusted(k.Description),
		Badge: v.Badge(tenantTones[k.State], "tenant.state."+string(k.State)),
	}
	if k.Object != nil {
		row.Label = kit.Untrusted(k.Object.Label)
	}
	if k.Stopped && k.State == tenant.Enabled {
		row.Badge = v.Badge("warn", "tenant.state.stopped")
	}

	return row
}

// tenantList is GET /console/tenant-keys.
func (h *Handlers) tenantList(w http.ResponseWriter, r *kit.Request) error {
	var d struct {
		Rows []tenantRow
		Text string
		Next urls.Path
	}
	v := r.View("sealing", "tenant.list", &d)
	d.Text = kit.Sanitize(r.URL.Query().Get("q"), 250)

	q := kms.TenantQuery{Text: d.Text, After: r.URL.Query().Get("after"), Limit: 100}
	keys, more, err := h.Tenants.List(r.Context(), r.Session.Principal, q)
	for _, k := range keys {
		d.Rows = append(d.Rows, newTenantRow(v, k))
	}
	if more {
		d.Next = urls.Encryption.TenantsAfter(d.Text, keys[len(keys)-1].ID)
	}

	v.SetEquivalent("encryption tenant list", kmsapi.ListTenantKeys.Path)
	return show(w, "tenants", v, err)
}

type tenantUse struct {
	activity.Use
	Who kit.Untrusted
}

type tenantVersion struct {
	Number  int
	Created kit.Timestamp
	Retired bool
}

type tenantData struct {
	tenantRow
	Period  string
	Periods []string
	History []tenantVersion
	Rows    []tenantUse
	Act     kms.TenantAct // the operation that the viewer can do; "": none
}

// tenantPage is GET /console/tenant-keys/{id}, and of the path of its form, where a confirmation with the passkey returns.
func (h *Handlers) tenantPage(w http.ResponseWriter, r *kit.Request) error {
	d := &tenantData{Period: r.URL.Query().Get("period"), Periods: activity.Presets}
	v := r.View("sealing", "tenant.title", d)
	period, err := activity.ParsePeriod(d.Period, "", "", v.Now)
	if err != nil {
		return kit.ErrNotFound
	}

	k, err := h.Tenants.Show(r.Context(), r.Session.Principal, r.PathValue("id"), period)
	d.tenantRow = newTenantRow(v, k)

	for i, created := range k.Versions {
		d.History = append(d.History, tenantVersion{Number: i + 1, Created: v.Timestamp(created), Retired: i+1 < k.Oldest})
	}
	for _, u := range k.Uses {
		d.Rows = append(d.Rows, tenantUse{Use: u, Who: v.Requester(u.Requester)})
	}

	switch {
	case k.State == tenant.Destroyed || !v.MayOn(rbac.ManageKeys, rbac.Resource{Key: k.Family}):
	case k.State == tenant.Enabled:
		d.Act = kms.DisableAct
	default:
		d.Act = kms.EnableAct
	}

	v.SetEquivalent("encryption tenant show "+k.ID, kmsapi.ShowTenantKey.Where(url.Values{"key": {k.ID}}).Path)
	return show(w, "tenant", v, err)
}

// switchTenant is POST /console/tenant-keys/{id}/switch.
func (h *Handlers) switchTenant(w http.ResponseWriter, r *kit.Request) error {
	act := kms.TenantAct(r.Fields.Get("act"))
	if act != kms.DisableAct && act != kms.EnableAct {
		return kit.ErrBadForm
	}

	ctx, cancel := r.Detach()
	defer cancel()

	in := kms.TenantRequest{Key: r.PathValue("id"), Reason: r.Fields.Get("reason")}
	k, err := h.Tenants.Do(ctx, kms.Caller{Principal: r.Session.Principal}, act, in)
	_, forbidden := errors.AsType[*admin.PermissionError](err)
	if forbidden || refusal.As(err) != nil { // the page offers the form only where it works
		return kit.ErrNotFound
	}
	if err != nil {
		return err
	}

	return kit.Redirect(w, urls.Encryption.Tenant(k.ID))
}
