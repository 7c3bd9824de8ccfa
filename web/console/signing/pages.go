// Package signing is the console's view of file signing: keys with their policies, requests, recent signatures, and the
// verification of an uploaded file. Everybody who is signed in may open the pages, which show only the keys that the user may
// read or sign with.
package signing

import (
	"context"
	"embed"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/feature/healthcheck"
	"chancery/signing"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Signer lists signing keys and signatures; *signing.Signer implements it.
type Signer interface {
	// List describes all keys that sign files.
	List(ctx context.Context) ([]signing.KeyView, error)
	// Newest lists signatures below an entry, newest first; next is where to continue, 0 at the end.
	Newest(ctx context.Context, before uint64, limit int, may func(key string) bool) (out []signing.Made, next uint64, err error)
}

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Signer   Signer
	Examine  Examine
	Ledger   *auditlog.Reader
	Releases Releases
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Feature: feature.Signing,
		Bundle:  bundle,
		Routes: []kit.Route{
			{Path: "/console/signing", Permission: kit.SignedIn, Get: h.list},
			{Path: "/console/signing/{name}", Permission: kit.SignedIn, Get: signingKey},
			{Path: "/console/verify", Permission: kit.SignedIn, Get: h.verifyPage, Post: h.verify, Upload: true},
			{Path: "/console/releases/{id}", Permission: rbac.ReviewApprovals, Get: h.releasePage, Post: h.checkRelease, Upload: true},
		},
		Menu: []kit.MenuItem{{
			Page: "signing", Text: "nav.signing", Icon: "signing", Shortcut: "s",
			AnyOf: []rbac.Permission{rbac.SignDocuments, rbac.ReadKeys}, To: urls.Signing.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "verify.title", IsAction: true, To: urls.Signing.Verify()},
		},
		Subjects: map[string]kit.Subject{admin.SignRelease: h.releaseSubject(releaseData{})},
		Places: map[*healthcheck.Kind]kit.Place{
			signing.KeyCertificate: urls.Keys.Show,
			signing.NoApprovers:    urls.Keys.Show,
		},
	}
}
