// Package algorithms is the console's page of which algorithms are in use, and its bill of materials.
package algorithms

import (
	"embed"
	"errors"
	"net/http"

	"chancery/api/rbac"
	"chancery/ops/algorithms"
	"chancery/ops/opsapi"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{Path: "/console/algorithms", Permission: rbac.ReadCertificates, Get: h.show},
			{Path: "/console/algorithms/cbom.json", Permission: rbac.ReadCertificates, Get: h.cbom},
		},
		Unlisted: []kit.MenuItem{{Text: "nav.algorithms", AnyOf: []rbac.Permission{rbac.ReadCertificates}, To: urls.Algorithms.Page()}},
	}
}

// pageData has no report while the certificates are being counted.
type pageData struct {
	*algorithms.Report
	Badges map[algorithms.Resistance]kit.Badge
}

// Number formats a count.
func (pageData) Number(n int) string { return kit.Thousands(uint64(n)) }

// show is GET /console/algorithms.
func (h *Handlers) show(w http.ResponseWriter, r *kit.Request) error {
	report, err := h.Algorithms.Report(r.Context(), r.Session.Principal)
	if err != nil && !errors.Is(err, algorithms.ErrCounting) {
		return err
	}

	v := r.View("cas", "nav.algorithms", nil)
	if r.Partial && report != nil { // the count that the page waited for is done
		return kit.RedirectPage(w, r, urls.Algorithms.Page())
	}
	if r.Partial {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}

	v.SetEquivalent("algorithms", opsapi.ShowAlgorithms.Path)
	return bundle.Show(w, http.StatusOK, "algorithms", v.With(pageData{report, map[algorithms.Resistance]kit.Badge{
		algorithms.Yes:    v.Badge("ok", "yes"),
		algorithms.Partly: v.Badge("warn", "algorithms.partly"),
		algorithms.No:     v.Badge("idle", "no"),
	}}))
}

// cbom is GET /console/algorithms/cbom.json.
func (h *Handlers) cbom(w http.ResponseWriter, r *kit.Request) error {
	report, err := h.Algorithms.Report(r.Context(), r.Session.Principal)
	if errors.Is(err, algorithms.ErrCounting) {
		return kit.Redirect(w, urls.Algorithms.Page())
	}
	if err != nil {
		return err
	}

	file, err := report.CBOM()
	if err != nil {
		return err
	}

	return kit.Download(w, algorithms.CBOMType, "chancery.cdx.json", file)
}
