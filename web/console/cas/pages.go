// Package cas is the console's view of the CA hierarchy: the tree with the state of keys, CRLs and OCSP; requests to rotate,
// cross-sign or revoke a CA; and the response to a compromised key, as a drill or for real, with its reports.
package cas

import (
	"embed"
	"time"

	"chancery/api/rbac"
	"chancery/ca"
	"chancery/web/console/approvals"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, auditlog.Bundle)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Ledger *auditlog.Reader
	Drafts *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/cas", Permission: rbac.ReadCertificates, Get: h.tree},
			{Path: "/console/cas/{name}/certificate.pem", Permission: rbac.ReadCertificates, Get: h.certificate},
			{Path: "/console/cas/new", Permission: rbac.Propose, Get: h.wizardPage, Post: h.wizardStep, Fields: wizardFields},
			{Path: "/console/cas/sign", Permission: rbac.Propose, Get: h.signPage, Post: h.sign, Fields: signFields},
			{Path: "/console/cas/{name}/renew", Permission: rbac.Propose, Get: h.renewPage},
			h.revokeForm().Route(),
			h.crossSignForm().Route(),
			{Path: "/console/cas/{name}/drill", Permission: rbac.ReadCertificates, Get: h.drillPage},
			{Path: "/console/cas/{name}/drill/live", Permission: rbac.ReadCertificates, Polled: true, Get: h.drillLive},
			{
				Path: "/console/cas/{name}/drill/begin", Permission: rbac.RevokeCertificates,
				Post: h.beginDrill, Fields: []string{"reason"},
			},
			{Path: "/console/cas/{name}/drill/ask", Permission: rbac.Propose, Post: h.askReplacement},
			h.wavesForm().Route(),
			{Path: "/console/reports/{entry}", Permission: rbac.ReadCertificates, Get: h.reportPage},
			{Path: "/console/reports/{entry}/report.json", Permission: rbac.ReadCertificates, Get: h.reportFile},
			{
				Path: "/console/cas/{name}/rotate", Permission: rbac.Propose,
				Get: h.rotatePage, Post: h.rotateCA, Fields: []string{"reason"},
			},
		},
		Unlisted: []kit.MenuItem{
			{Text: "newca.title", IsAction: true, AnyOf: []rbac.Permission{rbac.Propose}, To: urls.CAs.New()},
			{Text: "subordinate.title", IsAction: true, AnyOf: []rbac.Permission{rbac.Propose}, To: urls.CAs.Sign()},
		},
		Menu: []kit.MenuItem{{
			Page: "cas", Text: "nav.cas", Icon: "tree", Shortcut: "i",
			AnyOf: []rbac.Permission{rbac.ReadCertificates}, To: urls.CAs.List(),
		}},
		Topics: []kit.Topic{{Name: "drills", Permission: rbac.ReadCertificates, State: h.drillsState}},
		PolicyHomes: map[string]kit.PolicyHome{
			ca.IssuerPolicy: {Page: "cas", Text: "nav.cas", Permission: rbac.ReadCertificates, To: urls.CAs.List()},
			ca.ServerPolicy: {Page: "cas", Text: "nav.cas", Permission: rbac.ReadCertificates, To: urls.CAs.List()},
		},
	}
}

func (h *Handlers) drillsState(now time.Time) string {
	return h.Drills.Progress() + " " + h.Ledger.State(now)
}
