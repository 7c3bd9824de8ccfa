// Package keys is the console's view of HSM keys: their copies, usage and history; disabling and enabling; and requests to
// generate, adopt, repair or destroy one. Adopting inspects the key with the PIN of its member, so it needs the permission to
// manage HSMs as well as the one to submit requests.
package keys

import (
	"context"
	"embed"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/internal/ops/health"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/ledger"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, ledger.Bundle)

// Cluster is the current state of the HSM cluster; *hsmstore.Store is one.
type Cluster interface {
	Members() []hsmstore.MemberStatus
	Keys() []hsmstore.KeyInfo
}

// Lifecycle inspects and changes keys; *hsmstore.Lifecycle is one. A change is in the ledger when a method returns nil.
type Lifecycle interface {
	// InspectKey examines a key that was generated elsewhere, before it is adopted.
	InspectKey(ctx context.Context, member string, ckaID []byte, label string) (hsmstore.AdoptReport, error)
	Attributes(ctx context.Context, key string) ([]hsmstore.MemberAttributes, error)
	Disable(ctx context.Context, key, reason string) error
	Enable(ctx context.Context, key, reason string) error
	Describe(ctx context.Context, key, text string) error
}

// Pages is this face of the console.
type Pages struct {
	Cluster   Cluster
	Lifecycle Lifecycle
	Sealing   Sealing
	Health    func(ctx context.Context) *health.Report
	// Backups names the backup tokens that have a key, also after it is destroyed here.
	Backups    func(ctx context.Context, key hsmstore.KeyID) ([]string, error)
	Issuers    func(ctx context.Context) ([]ca.IssuerInfo, error)
	Ledger     *ledger.Reader
	Drafts     *approvals.Drafts
	Purposes   []audit.Purpose // of keys that officers may request
	Algorithms []string
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/keys", Permission: admin.ReadKeys, Get: pg.list},
			{
				Path: "/console/keys/new", Permission: admin.Propose,
				Get: pg.newKeyPage, Post: pg.newKey, Fields: []string{"name", "purpose", "algorithm", "reason"},
			},
			{Path: "/console/keys/live", Permission: admin.ReadKeys, Polled: true, Get: pg.listLive},
			{
				Path: "/console/keys/adopt", Permission: admin.ManageHSM,
				Get: kit.AlsoRequire(admin.Propose, pg.adoptPage), Post: kit.AlsoRequire(admin.Propose, pg.adopt),
				Fields: []string{"member", "label", "cka_id", "name", "purpose", "algorithm", "accept", "reason"},
			},
			{Path: "/console/keys/{name}", Permission: admin.ReadKeys, Get: pg.keyPage},
			{Path: "/console/keys/{name}/describe", Permission: admin.ManageKeys, Post: pg.describeKey, Fields: []string{"text"}},
			{
				Path: "/console/keys/{name}/destroy", Permission: admin.Propose,
				Get: pg.keyActPage("destroy", admin.Propose), Post: pg.destroyKey, Fields: []string{"reason"},
			},
			{Path: "/console/keys/{name}/repair", Permission: admin.Propose, Post: pg.repairKey, Fields: []string{"member", "reason"}},
			{
				Path: "/console/keys/{name}/disable", Permission: admin.ManageKeys, StepUp: true,
				Get: pg.keyActPage("disable", admin.ManageKeys), Post: pg.keyAct(pg.Lifecycle.Disable), Fields: []string{"reason"},
			},
			{
				Path: "/console/keys/{name}/enable", Permission: admin.ManageKeys, StepUp: true,
				Get: pg.keyActPage("enable", admin.ManageKeys), Post: pg.keyAct(pg.Lifecycle.Enable), Fields: []string{"reason"},
			},
		},
		Menu: []kit.MenuItem{{
			Page: "keys", Text: "nav.keys", Icon: "key", Shortcut: "k",
			AnyOf: []admin.Permission{admin.ReadKeys}, To: urls.Keys.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "newkey.title", AnyOf: []admin.Permission{admin.Propose}, To: urls.Keys.New()},
		},
		Topics:     []kit.Topic{{Name: "keys", Permission: admin.ReadKeys, State: pg.keysState}},
		FindByName: pg.findByName,
	}
}
