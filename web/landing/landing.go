// Package landing serves the start page.
package landing

import (
	"cmp"
	"net/url"
	"strings"

	"chancery/api"
	"chancery/feature"
	"chancery/templates"
	"chancery/web"
)

// Handlers holds what these routes need.
type Handlers struct {
	Landing Page

	site web.Site
}

// Routes implements [web.Handlers].
func (s *Handlers) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Get("/", api.Public, s.landing).At(s.site.PageListeners()),
	}
}

// landing handles GET /.
func (s *Handlers) landing(c web.Context) error {
	l := s.Landing
	if l.Name == "" {
		if u, err := url.Parse(s.site.Base); err == nil {
			l.Name = u.Hostname()
		}
	}

	dir := s.site.Base + "/acme/directory"
	if l.CertbotLine == "" {
		l.CertbotLine = "certbot certonly --standalone --server " + dir + " -d NAME"
	}

	p := templates.Landing{
		Name:            l.Name,
		Dev:             s.site.Dev,
		Japanese:        strings.HasPrefix(c.Request().Header.Get("Accept-Language"), "ja"), // browsers name the preferred one first
		DirectoryURL:    dir,
		Fingerprint:     l.RootFingerprint,
		CertbotLine:     l.CertbotLine,
		TrustLine:       l.TrustLine,
		RootsURL:        s.site.HTTPBase + "/roots.pem",
		RootsP7CURL:     s.site.HTTPBase + "/roots.p7c",
		RootsProfileURL: s.site.HTTPBase + "/roots.mobileconfig",
		BootstrapLine: cmp.Or(l.Program, "chancery") + " bootstrap --server " + s.site.HTTPBase + " --fingerprint " +
			l.RootFingerprint + " --install",
		CheckpointURL: s.site.Base + api.Checkpoint.Path,
		OpenAPIURL:    s.site.Base + api.OpenAPI.Path,
		ProblemsURL:   s.site.Base + "/problems",
	}

	if !s.site.Features.Has(feature.ACME) {
		p.DirectoryURL = ""
	}

	for _, name := range l.Issuers {
		e := url.PathEscape(name)
		p.Issuers = append(p.Issuers, templates.Issuer{
			Name:           name,
			CertificateURL: s.site.HTTPBase + "/ca/" + e + ".cer",
			CRLURL:         s.site.HTTPBase + "/crl/" + e + ".crl",
		})
	}

	c.Response().Header().Add("Vary", "Accept-Language")
	return web.ShowPage(c, p)
}

// Page is what the landing page shows besides URLs.
type Page struct {
	Name            string // of the CA; "": the host of PublicURL
	RootFingerprint string // SHA-256 of the root certificate, in hex pairs with colons
	RootPEM         string
	CertbotLine     string   // ready to be pasted into a shell
	TrustLine       string   // saves the root where CertbotLine looks for it; "": it is there already
	Program         string   // how a shell starts chancery; "": from the PATH
	Issuers         []string // names whose certificate and CRL are linked
}
