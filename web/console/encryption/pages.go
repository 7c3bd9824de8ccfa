// Package encryption is the console's view of keys that encrypt: their list, the history of a ciphertext, what must be
// encrypted again, and the credentials of external key stores.
package encryption

import (
	"context"
	"embed"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/console/keys"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, keys.Bundle)

// Service is what the pages need of *kms.Service.
type Service interface {
	History(ctx context.Context, id string, before uint64) (kms.Page, error)
	Copies(ctx context.Context, id string, history kms.Page) ([]string, error)
	Pending(ctx context.Context, p admin.Principal, key string, version int, before uint64) (kms.Page, error)
	Pepper(ctx context.Context) ([]byte, error)
	AccessKey(ctx context.Context, token string) (kms.AccessKey, error)
	Stores(ctx context.Context) ([]*kms.Store, error)
}

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Service  Service
	Tenants  Tenants
	Proof    func(ctx context.Context, done uint64, position int) ([]byte, error)
	NewToken func(context.Context, admin.Principal, string, []rbac.Assignment, time.Duration) (string, admin.ServiceAccount, error)
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Feature: feature.Encryption,
		Bundle:  bundle,
		Routes: []kit.Route{
			{Path: "/console/sealing", Permission: rbac.ReadKeys, Get: h.list},
			{Path: "/console/sealing/{name}", Permission: rbac.ReadKeys, Get: key},
			{Path: "/console/sealing/{name}/pending", Permission: rbac.ReadAuditLog, Get: h.pending, NoReturn: true},
			{Path: "/console/tenant-keys", Permission: rbac.ReadKeys, Get: h.tenantList},
			{Path: "/console/tenant-keys/{id}", Permission: rbac.ReadKeys, Get: h.tenantPage},
			{Path: "/console/tenant-keys/{id}/switch", Permission: rbac.ManageKeys, StepUp: true, Get: h.tenantPage,
				Post: h.switchTenant, Fields: []string{"act", "reason"}},
			{Path: "/console/ciphertexts", Permission: rbac.ReadAuditLog, Get: h.tracePage, Post: h.trace, Upload: true},
			{Path: "/console/ciphertexts/{id}", Permission: rbac.ReadAuditLog, Get: h.history},
			{Path: "/console/uses/{index}/proof.json", Permission: rbac.ReadAuditLog, Get: h.proof},
			h.credentialForm().Route(),
		},
		Menu: []kit.MenuItem{{
			Page:     "sealing",
			Text:     "nav.sealing",
			Icon:     "lock",
			Shortcut: "y",
			AnyOf:    []rbac.Permission{rbac.ReadKeys},
			To:       urls.Encryption.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "trace.title", IsAction: true, AnyOf: []rbac.Permission{rbac.ReadAuditLog}, To: urls.Encryption.Trace()},
			{Text: "tenant.list", AnyOf: []rbac.Permission{rbac.ReadKeys}, To: urls.Encryption.Tenants()},
		},
		PolicyHomes: map[string]kit.PolicyHome{
			kms.StoreKind: {Page: "sealing", Text: "nav.sealing", Permission: rbac.ReadKeys, To: urls.Encryption.List()},
		},
	}
}

// show renders a page, unless reading its data failed.
func show(w http.ResponseWriter, page string, v *kit.View, err error) error {
	if refusal.As(err) != nil {
		return kit.ErrNotFound
	}
	if err != nil {
		return err
	}
	return bundle.Show(w, http.StatusOK, page, v)
}
