// Package issue is where the console makes certificates: new certificates, renewals and replacements, from names or from a request.
//
// For names, the browser generates the key (kit/static/issue.js). It sends the public key, signs the request that the server
// encodes for it, and submits that like any pasted request. The private key waits in the tab's session storage, through
// passkey prompts and approval, until the download page packs it. The server only notes that it has not been downloaded yet, so
// that it can tell the user when a closed tab has lost it.
package issue

import (
	"crypto/x509"
	"embed"
	"net/http"

	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/internal/certfile"
	"chancery/ops/ra"
	"chancery/web/console/approvals"
	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, certificates.Bundle)

// Handlers holds the console handlers of this package.
type Handlers struct {
	Registry services.Registry
	RA       *ra.Service
	Catalog  *catalog.Catalog
	Drafts   *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	const may = rbac.IssueCertificates
	fields := []string{
		"once", "profile", "issuer", "names", "subject", "key_type", "csr", "generated", "spki", "revoke", "reason",
		"lifetime", "renewable", "not_before", "not_after", "replace_names",
	}
	for _, name := range ownFields {
		fields = append(fields, subjectField+name)
	}

	form := func(path string, m mode) kit.Route {
		return kit.Route{
			Path:       path,
			Permission: may,
			StepUp:     true,
			Get:        h.formPage(m),
			Post:       h.issue(m),
			Fields:     fields,
			MaxForm:    kit.LongForm,
		}
	}

	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			form("/console/certificates/new", modeNew),
			form("/console/certificates/{serial}/renew", modeRenew),
			form("/console/certificates/{serial}/reissue", modeReissue),
			{Path: "/console/certificates/new/info", Permission: may, Post: h.requestInfo, Fields: fields, MaxForm: kit.LongForm},
			{
				Path:       "/console/certificates/new/ask",
				Permission: may,
				Post:       h.submit,
				Fields:     approvals.SubmitFields,
				MaxForm:    kit.LongForm,
			},
			{Path: "/console/certificates/new/saved", Permission: may, Post: h.keySaved, Fields: []string{"key"}},
			{Path: "/console/certificates/{serial}/download", Permission: may, Get: h.downloadPage},
			{Path: "/console/certificate-requests/{id}", Permission: may, PartsPolled: true, Get: h.requestPage},
		},
		Unlisted: []kit.MenuItem{{Text: "certificates.new", IsAction: true, AnyOf: []rbac.Permission{may}, To: urls.Issue.New()}},
	}
}

// pathCertificate finds the end-entity certificate that the path names, if the user may issue another with its issuer and profile.
func (h *Handlers) pathCertificate(r *kit.Request) (*ca.Certificate, *x509.Certificate, error) {
	none := kit.Failure{Status: http.StatusNotFound, Text: "error.noCertificate"}
	if !urls.IsSerial(r.PathValue("serial")) {
		return nil, nil, none
	}

	c, err := h.RA.Inventory.Certificate(r.Context(), (&ca.Certificate{Serial: r.PathValue("serial")}).HexSerial())
	if err != nil {
		return nil, nil, err
	}
	if err := r.Session.Principal.Require(rbac.IssueCertificates, c.Resource()); err != nil {
		return nil, nil, err
	}

	x, err := certfile.Parse(c.DER)
	if err != nil {
		return nil, nil, none
	}
	if x.IsCA {
		return nil, nil, none
	}

	return c, x, nil
}
