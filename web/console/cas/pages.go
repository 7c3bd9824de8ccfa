// Package cas is the console's view of the CA hierarchy: the tree with the state of keys, CRLs and OCSP; requests to rotate,
// cross-sign or revoke a CA; and the response to a compromised key, as a drill or for real, with its reports.
package cas

import (
	"context"
	"embed"
	"time"

	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	"chancery/hsmstore"
	"chancery/ops/cas"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/ledger"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, ledger.Bundle)

// Drills is the response to a compromised issuer key, as a drill or for real.
type Drills interface {
	// Replacement returns the progress of replacing a compromised issuer.
	Replacement(ctx context.Context, issuer string) (*cas.Replacement, error)
	// BeginDrill starts a drill in the background, unless one is running for the issuer. Replacement reports its progress.
	BeginDrill(r cas.DrillRequest)
	// Progress changes whenever a drill on this node advances.
	Progress() string
}

// Renewals is the part of the ACME server that schedules renewals.
type Renewals interface {
	// RenewEarly tells the holders of certificates when to renew: those of an issuer, or those that next gives.
	RenewEarly(ctx context.Context, w renewal.Window, by, issuer string, next func(context.Context) ([]string, error)) (int, error)
}

// Pages is this face of the console.
type Pages struct {
	Issuers  func(ctx context.Context) ([]ca.IssuerInfo, error)
	Profiles func(ctx context.Context) ([]*certprofile.Profile, error)
	// CRL is the newest CRL of a shard of an issuer.
	CRL func(ctx context.Context, issuer string, shard uint64, delta bool) (*revocation.Published, error)
	// Rotation returns the steps of replacing an issuer with its successor, and their states.
	Rotation func(ctx context.Context, issuer string) ([]cas.RotationStep, error)
	// Report finds the report of a ledger entry.
	Report func(ctx context.Context, entry uint64) (*ca.ReportRecord, error)

	Drills   Drills
	Renewals Renewals
	Keys     func() []hsmstore.KeyInfo
	Members  func() []hsmstore.MemberStatus
	Ledger   *ledger.Reader
	Drafts   *approvals.Drafts
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/cas", Permission: rbac.ReadCertificates, Get: pg.tree},
			{Path: "/console/cas/{name}/certificate.pem", Permission: rbac.ReadCertificates, Get: pg.certificate},
			{Path: "/console/cas/new", Permission: rbac.Propose, Get: pg.wizardPage, Post: pg.wizardStep, Fields: wizardFields},
			{Path: "/console/cas/sign", Permission: rbac.Propose, Get: pg.signPage, Post: pg.sign, Fields: signFields},
			{Path: "/console/cas/{name}/renew", Permission: rbac.Propose, Get: pg.renewPage},
			pg.revokeForm().Route(),
			pg.crossSignForm().Route(),
			{Path: "/console/cas/{name}/drill", Permission: rbac.ReadCertificates, Get: pg.drillPage},
			{Path: "/console/cas/{name}/drill/live", Permission: rbac.ReadCertificates, Polled: true, Get: pg.drillLive},
			{
				Path: "/console/cas/{name}/drill/begin", Permission: rbac.RevokeCertificates,
				Post: pg.beginDrill, Fields: []string{"reason"},
			},
			{Path: "/console/cas/{name}/drill/ask", Permission: rbac.Propose, Post: pg.askReplacement},
			{
				Path: "/console/cas/{name}/waves", Permission: rbac.RevokeCertificates, StepUp: true,
				Get: pg.wavesPage, Post: pg.scheduleWaves, Fields: []string{"waves", "hours", "page"},
			},
			{Path: "/console/reports/{entry}", Permission: rbac.ReadCertificates, Get: pg.reportPage},
			{Path: "/console/reports/{entry}/report.json", Permission: rbac.ReadCertificates, Get: pg.reportFile},
			{
				Path: "/console/cas/{name}/rotate", Permission: rbac.Propose,
				Get: pg.rotatePage, Post: pg.rotateCA, Fields: []string{"reason"},
			},
		},
		Menu: []kit.MenuItem{{
			Page: "cas", Text: "nav.cas", Icon: "tree", Shortcut: "i",
			AnyOf: []rbac.Permission{rbac.ReadCertificates}, To: urls.CAs.List(),
		}},
		Topics:  []kit.Topic{{Name: "drills", Permission: rbac.ReadCertificates, State: pg.drillsState}},
		English: phrases,
		PolicyHomes: map[string]kit.PolicyHome{
			ca.IssuerPolicy: {Page: "cas", Text: "nav.cas", Permission: rbac.ReadCertificates, To: urls.CAs.List()},
			ca.ServerPolicy: {Page: "cas", Text: "nav.cas", Permission: rbac.ReadCertificates, To: urls.CAs.List()},
		},
	}
}

func (pg *Pages) drillsState(now time.Time) string {
	return pg.Drills.Progress() + " " + pg.Ledger.State(now)
}
