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
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: Bundle,
		Routes: []kit.Route{
			{Path: "/console/certificates", Permission: rbac.ReadCertificates, Get: h.list},
			{Path: "/console/certificates/count", Permission: rbac.ReadCertificates, Polled: true, Get: h.count},
			{Path: "/console/certificates/selected", Permission: rbac.ReadCertificates, NoReturn: true, Get: h.selected},
			{Path: "/console/certificates/export", Permission: rbac.ReadCertificates, NoReturn: true, Get: h.exportEvidence},
			{
				Path: "/console/certificates/dismiss", Permission: dismissal.permission, NoReturn: true,
				Get: h.markPage(dismissal), Post: h.applyMark(dismissal), Fields: []string{"q", "at"},
			},
			{
				Path: "/console/certificates/owner", Permission: ownership.permission, NoReturn: true,
				Get: h.markPage(ownership), Post: h.applyMark(ownership), Fields: []string{"q", "at", "owner"},
			},
			{
				Path: "/console/certificates/{serial}/note", Permission: ownership.permission,
				Post: h.saveNote, MaxForm: kit.LongForm, Fields: []string{"owner", "notes"},
			},
			{
				Path:       "/console/certificates/{serial}/dismiss",
				Permission: dismissal.permission,
				Post:       h.dismissOne,
				Fields:     []string{"undo"},
			},
			{Path: "/console/certificates/{serial}", Permission: rbac.ReadCertificates, Get: h.certificate},
			{
				Path: "/console/certificates/{serial}/revoke", Permission: rbac.RevokeCertificates, StepUp: true, Overlay: kit.Dialog,
				Get: h.changePage(revoke), Post: h.applyChange(revoke),
				Fields: []string{"serial", "digest", "reason", "certificate", "only", "since", "comment"},
			},
			{
				Path: "/console/certificates/{serial}/date", Permission: rbac.RevokeCertificates, StepUp: true, Overlay: kit.Dialog,
				Get: h.changePage(date), Post: h.applyChange(date), Fields: []string{"serial", "digest", "since", "comment"},
			},
			{
				Path: "/console/certificates/{serial}/hold", Permission: rbac.RevokeCertificates, StepUp: true, Overlay: kit.Dialog,
				Get: h.changePage(hold), Post: h.applyChange(hold), Fields: []string{"serial", "digest", "only", "comment"},
			},
			{
				Path: "/console/certificates/{serial}/release", Permission: rbac.RevokeCertificates, StepUp: true, Overlay: kit.Dialog,
				Get: h.changePage(release), Post: h.applyChange(release),
				Fields: []string{"serial", "digest", "comment"},
			},
			{Path: "/console/certificates/{serial}/certificate.pem", Permission: rbac.ReadCertificates, Get: h.certificatePEM},
			{Path: "/console/certificates/{serial}/chain.pem", Permission: rbac.ReadCertificates, Get: h.chainPEM},
			{Path: "/console/certificates/{serial}/certificate.cer", Permission: rbac.ReadCertificates, Get: h.certificateDER},
			{Path: "/console/certificates/{serial}/certificate.p7c", Permission: rbac.ReadCertificates, Get: h.certificatePKCS7},
			{Path: "/console/certificates/certificates.csv", Permission: rbac.ReadCertificates, Get: h.certificatesCSV},
			{
				Path: "/console/certificates/views", Permission: rbac.ReadCertificates,
				Post: h.saveView, Fields: []string{"name", "q", "forget"},
			},
			{
				Path: "/console/certificates/revoke", Permission: rbac.RevokeCertificates, Keeps: urls.KeepSearch, StepUp: true,
				Get: h.revokeFoundPage, Post: h.revokeFound, Fields: []string{"q", "shown", "reason", "why", "only", "comment"},
			},
			{
				Path: "/console/certificates/revoke/ask", Permission: rbac.RevokeCertificates,
				Post: h.askRevocation, MaxForm: kit.LongForm, Fields: approvals.SubmitFields,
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
		FindByName: h.findByName,
	}
}
