// Package keys is the one page of a key, of whatever kind: its versions, who may use it and who did, its copies, and all that can be done
// to it. Adopting and importing use the PIN of an HSM, so they need the permission to manage HSMs as well as the permission to submit
// requests.
package keys

import (
	"context"
	"embed"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/kms"
	"chancery/ops/keys"
	"chancery/web/console/approvals"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

// Bundle has the templates and texts of this folder, some of which other handlers use.
var Bundle = kit.NewBundle(files, auditlog.Bundle)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Encryption Encryption
	Ledger     *auditlog.Reader
	Drafts     *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	reason := []string{"reason"}
	return kit.Table{
		Bundle: Bundle,
		Routes: []kit.Route{
			{Path: "/console/keys", Permission: rbac.ReadKeys, Get: h.list},
			{
				Path: "/console/keys/new", Permission: rbac.Propose,
				Get: h.newKeyPage, Post: h.newKey, Fields: []string{"name", "purpose", "algorithm", "reason"},
			},
			{Path: "/console/keys/live", Permission: rbac.ReadKeys, Polled: true, Get: h.listLive},
			{
				Path: "/console/keys/adopt", Permission: rbac.ManageHSM,
				Get: kit.AlsoRequire(rbac.Propose, h.adoptPage), Post: kit.AlsoRequire(rbac.Propose, h.adopt),
				Fields: []string{"member", "label", "cka_id", "name", "purpose", "algorithm", "accept", "reason"},
			},
			{
				Path: "/console/keys/import", Permission: rbac.ManageHSM,
				Get: kit.AlsoRequire(rbac.Propose, h.importPage), Post: kit.AlsoRequire(rbac.Propose, h.importKey),
				Fields: []string{"member", "restart", "session", "hash", "wrapping", "wrapped", "name", "purpose", "reason"},
			},
			{Path: "/console/exported-keys/{id}", Permission: rbac.ReadApprovals, NoReturn: true, Get: h.wrappedKey},
			// Users who sign with a key see these too. The handlers check the permissions on the key.
			{Path: "/console/keys/{name}", Permission: kit.SignedIn, Get: h.tab("overview", h.overview)},
			{Path: "/console/keys/{name}/access", Permission: kit.SignedIn, Get: h.tab("access", h.access)},
			{Path: "/console/keys/{name}/public.pem", Permission: kit.SignedIn, Get: h.publicKey},
			{Path: "/console/keys/{name}/openpgp.asc", Permission: kit.SignedIn, Get: h.openPGPKey, Feature: feature.Signing},

			{Path: "/console/keys/{name}/versions", Permission: rbac.ReadKeys, Get: h.tab("versions", h.versions)},
			{Path: "/console/keys/{name}/activity", Permission: rbac.ReadKeys, Get: h.tab("activity", h.activity)},
			{Path: "/console/keys/{name}/activity-report", Permission: rbac.ReadKeys, NoReturn: true, Get: h.activityReport},
			{Path: "/console/keys/{name}/copies", Permission: rbac.ReadKeys, Get: h.tab("copies", h.copies)},
			{Path: "/console/keys/{name}/describe", Permission: rbac.ManageKeys, Post: h.describeKey, Fields: []string{"text"}},
			{Path: "/console/keys/{name}/repair", Permission: rbac.Propose, Post: h.repairKey, Fields: []string{"member", "reason"}},
			h.rotateForm().Route(),
			h.scheduleForm().Route(),
			h.exportForm().Route(),
			{
				Path: "/console/keys/{name}/retire", Permission: rbac.Propose,
				Get: h.stopPage(keys.Retire, rbac.Propose), Post: h.askToStop(keys.Retire), Fields: reason,
			},
			{
				Path: "/console/keys/{name}/destroy", Permission: rbac.Propose,
				Get: h.stopPage(keys.Destroy, rbac.Propose), Post: h.askToStop(keys.Destroy), Fields: reason,
			},
			{
				Path: "/console/keys/{name}/disable", Permission: rbac.ManageKeys, Overlay: kit.Dialog, StepUp: true,
				Get: h.stopPage(keys.Disable, rbac.ManageKeys), Post: h.switchKey(keys.Disable, keys.Manager.Disable),
				Fields: reason,
			},
			{
				Path: "/console/keys/{name}/enable", Permission: rbac.ManageKeys, Overlay: kit.Dialog, StepUp: true,
				Get: h.stopPage(enable, rbac.ManageKeys), Post: h.switchKey(enable, keys.Manager.Enable), Fields: reason,
			},
		},
		Menu: []kit.MenuItem{{
			Page: "keys", Text: "nav.keys", Icon: "key", Shortcut: "k",
			AnyOf: []rbac.Permission{rbac.ReadKeys}, To: urls.Keys.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "import.title", IsAction: true, AnyOf: []rbac.Permission{rbac.ManageHSM}, To: urls.Keys.Import()},
			{Text: "adopt.title", IsAction: true, AnyOf: []rbac.Permission{rbac.ManageHSM}, To: urls.Keys.Adopt()},
			{Text: "newkey.title", IsAction: true, AnyOf: []rbac.Permission{rbac.Propose}, To: urls.Keys.New()},
		},
		Topics:     []kit.Topic{{Name: "keys", Permission: rbac.ReadKeys, State: h.keysState}},
		FindByName: h.findByName,
		Reporters:  map[string]kit.Reporter{admin.RotateKey: reportRotation, admin.ExportKey: reportExport, admin.ImportKey: reportImport},
	}
}

// Encryption describes encryption keys.
type Encryption interface {
	Show(ctx context.Context, name string) (kms.Description, error)
}
