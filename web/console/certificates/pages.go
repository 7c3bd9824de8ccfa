// Package certificates is the console's certificate inventory: search, saved searches, details, downloads, and revocation of
// one certificate or of all search results. Package ra decides who may revoke what. A revocation form repeats a digest of
// what the page showed, and nothing else is revoked.
package certificates

import (
	"embed"

	"chancery/api/rbac"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

// Bundle has the templates and texts of this folder, some of which other handlers use.
var Bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Drafts *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (pg *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: Bundle,
		Routes: []kit.Route{
			{Path: "/console/certificates", Permission: rbac.ReadCertificates, Get: pg.list},
			{Path: "/console/certificates/count", Permission: rbac.ReadCertificates, Polled: true, Get: pg.count},
			{Path: "/console/certificates/selected", Permission: rbac.ReadCertificates, NoReturn: true, Get: pg.selected},
			{Path: "/console/certificates/export", Permission: rbac.ReadCertificates, NoReturn: true, Get: pg.exportEvidence},
			{
				Path: "/console/certificates/dismiss", Permission: dismissal.permission, NoReturn: true,
				Get: pg.markPage(dismissal), Post: pg.applyMark(dismissal), Fields: []string{"q", "at"},
			},
			{
				Path: "/console/certificates/owner", Permission: ownership.permission, NoReturn: true,
				Get: pg.markPage(ownership), Post: pg.applyMark(ownership), Fields: []string{"q", "at", "owner"},
			},
			{
				Path: "/console/certificates/{serial}/note", Permission: ownership.permission,
				Post: pg.saveNote, MaxForm: kit.LongForm, Fields: []string{"owner", "notes"},
			},
			{
				Path:       "/console/certificates/{serial}/dismiss",
				Permission: dismissal.permission,
				Post:       pg.dismissOne,
				Fields:     []string{"undo"},
			},
			{Path: "/console/certificates/{serial}", Permission: rbac.ReadCertificates, Get: pg.certificate},
			{
				Path: "/console/certificates/{serial}/revoke", Permission: rbac.RevokeCertificates, StepUp: true, Overlay: kit.Dialog,
				Get: pg.changePage(revoke), Post: pg.applyChange(revoke),
				Fields: []string{"serial", "digest", "reason", "certificate", "only", "since", "comment"},
			},
			{
				Path: "/console/certificates/{serial}/date", Permission: rbac.RevokeCertificates, StepUp: true, Overlay: kit.Dialog,
				Get: pg.changePage(date), Post: pg.applyChange(date), Fields: []string{"serial", "digest", "since", "comment"},
			},
			{
				Path: "/console/certificates/{serial}/hold", Permission: rbac.RevokeCertificates, StepUp: true, Overlay: kit.Dialog,
				Get: pg.changePage(hold), Post: pg.applyChange(hold), Fields: []string{"serial", "digest", "only", "comment"},
			},
			{
				Path: "/console/certificates/{serial}/release", Permission: rbac.RevokeCertificates, StepUp: true, Overlay: kit.Dialog,
				Get: pg.changePage(release), Post: pg.applyChange(release),
				Fields: []string{"serial", "digest", "comment"},
			},
			{Path: "/console/certificates/{serial}/certificate.pem", Permission: rbac.ReadCertificates, Get: pg.certificatePEM},
			{Path: "/console/certificates/{serial}/chain.pem", Permission: rbac.ReadCertificates, Get: pg.chainPEM},
			{Path: "/console/certificates/{serial}/certificate.cer", Permission: rbac.ReadCertificates, Get: pg.certificateDER},
			{Path: "/console/certificates/{serial}/certificate.p7c", Permission: rbac.ReadCertificates, Get: pg.certificatePKCS7},
			{Path: "/console/certificates/certificates.csv", Permission: rbac.ReadCertificates, Get: pg.certificatesCSV},
			{
				Path: "/console/certificates/views", Permission: rbac.ReadCertificates,
				Post: pg.saveView, Fields: []string{"name", "q", "forget"},
			},
			{
				Path: "/console/certificates/revoke", Permission: rbac.RevokeCertificates, Keeps: urls.KeepSearch, StepUp: true,
				Get: pg.revokeFoundPage, Post: pg.revokeFound, Fields: []string{"q", "shown", "reason", "why", "only", "comment"},
			},
			{
				Path: "/console/certificates/revoke/ask", Permission: rbac.RevokeCertificates,
				Post: pg.askRevocation, MaxForm: kit.LongForm, Fields: approvals.SubmitFields,
			},
		},
		Unlisted: []kit.MenuItem{
			{
				Text: "jump.revokeMany", IsAction: true, AnyOf: []rbac.Permission{rbac.RevokeCertificates},
				To: urls.Certificates.Search("state:valid", 0),
			},
		},
		Menu: []kit.MenuItem{{
			Page: "certificates", Text: "nav.certificates", Icon: "certificate", Shortcut: "c",
			AnyOf: []rbac.Permission{rbac.ReadCertificates}, To: urls.Certificates.List(),
		}},
		FindByName: pg.findByName,
	}
}
