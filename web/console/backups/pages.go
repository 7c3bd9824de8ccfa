// Package backups is the console's view of key backups: which recipient token has which keys, which keys no backup has, and
// whether the keys can be restored.
package backups

import (
	"context"
	"embed"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/ops/health"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/ledger"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Store keeps the backups of keys; *hsmstore.Backups is one.
type Store interface {
	RecipientStatuses(ctx context.Context) ([]hsmstore.RecipientStatus, error)
	// VerifyBackup verifies every key on the recipient's token.
	VerifyBackup(ctx context.Context, name string) ([]hsmstore.BackupCheck, error)
}

// Pages is this face of the console.
type Pages struct {
	Backups Store
	Health  func(ctx context.Context) *health.Report
	// Manifest records a manifest in the ledger and returns it with its proof.
	Manifest func(ctx context.Context, name string) (hsmapi.BackupManifest, error)
	// Configured names the tokens of hsm.backups, and Candidate examines one.
	Configured func() ([]string, error)
	Candidate  func(ctx context.Context, name string) (admin.RecipientParameters, error)
	Ledger     *ledger.Reader
	Drafts     *approvals.Drafts
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/backups", Permission: rbac.ReadBackups, PartsPolled: true, Get: pg.list},
			{Path: "/console/backups/{name}/verify", Permission: rbac.ManageBackups, Post: pg.verifyBackup},
			{Path: "/console/backups/{name}/manifest", Permission: rbac.ManageBackups, Post: pg.downloadManifest},
			{Path: "/console/backups/{name}/ask", Permission: rbac.Propose, Post: pg.askBackup, Fields: []string{"reason"}},
			{Path: "/console/backups/{name}/designate", Permission: rbac.Propose, Post: pg.designate},
			{Path: "/console/backups/{name}/remove", Permission: rbac.Propose, Post: pg.askRemoval},
		},
		Menu: []kit.MenuItem{{
			Page: "backups", Text: "nav.backups", Icon: "box", Shortcut: "b",
			AnyOf: []rbac.Permission{rbac.ReadBackups}, To: urls.Backups.List(),
		}},
	}
}
