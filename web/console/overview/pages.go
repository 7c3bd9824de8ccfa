// Package overview is the console's start page, which lists what needs attention, and the welcome page with the lines for ACME
// clients. Users see here only what they may see on the other pages.
package overview

import (
	"context"
	"embed"
	"sync"
	"time"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/hsmstore"
	"chancery/ops/health"
	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, certificates.Bundle)

// Cluster is the current state of the HSM cluster; *hsmstore.Store is one.
type Cluster interface {
	Members() []hsmstore.MemberStatus
	Keys() []hsmstore.KeyInfo
}

// Inventory is the part of the CA that finds certificates.
type Inventory interface {
	// Certificates finds certificates, newest first. Errors: *certsearch.Error.
	Certificates(ctx context.Context, q ca.Query) (ca.Page, error)
	// Expiry counts the certificates that expire on each day of a period.
	Expiry(ctx context.Context, from, until time.Time, within []ca.Scope) ([]ca.ExpiryCount, error)
}

// Board is the part of *admin.Board that the overview reads.
type Board interface {
	Rosters(ctx context.Context) (admin.History, error)
	List(ctx context.Context, state admin.State) ([]*admin.Approval, error)
}

// Health makes reports; *health.Monitor is one.
type Health interface {
	Report(ctx context.Context) *health.Report
	// Recent may be a few seconds old.
	Recent(ctx context.Context) *health.Report
}

// Pages is this face of the console.
type Pages struct {
	Cluster      Cluster
	Certificates Inventory
	Catalog      *catalog.Catalog
	Enrolments   func(ctx context.Context) ([]admin.Enrolment, error)
	Board        Board
	// FailedOrders counts the ACME orders that failed in the last day, up to a limit.
	FailedOrders func(ctx context.Context, now time.Time, limit int) (int, error)
	Health       Health

	First *FirstUses

	ACMEDirectory string // URL

	taken sync.Map // the first steps that are known to be done, by name
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/{$}", Permission: kit.SignedIn, Get: pg.dashboard},
			{Path: "/console/live", Permission: kit.SignedIn, Polled: true, Get: pg.dashboardLive},
			{Path: "/console/checklist/dismiss", Permission: kit.SignedIn, Post: pg.dismissChecklist},
			{Path: "/console/welcome", Permission: kit.SignedIn, Get: pg.welcome},
		},
		Menu: []kit.MenuItem{{
			Page: "dashboard", Text: "nav.dashboard", Icon: "home", Shortcut: "h",
			Unless: onlySigns, To: urls.Overview.Page(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "welcome.title", To: urls.Overview.Welcome()},
		},
	}
}
