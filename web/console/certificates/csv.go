package certificates

import (
	"net/http"
	"strings"

	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/web/console/kit"
)

// certificatesCSV is GET /console/certificates/certificates.csv: all results of a search. On an error the connection is
// aborted, so that a partial file does not look complete.
func (h *Handlers) certificatesCSV(w http.ResponseWriter, r *kit.Request) error {
	now := r.Site.Now()
	terms, err := certsearch.Parse(strings.TrimSpace(r.URL.Query().Get("q")), now)
	if err != nil {
		return kit.Failure{Status: http.StatusBadRequest, Text: "error.form", Detail: kit.Untrusted(err.Error())}
	}

	w.Header().Set("Content-Type", "text/csv; charset=utf-8; header=present")
	if r.Method == http.MethodHead {
		return nil
	}

	ctx, cancel := r.UntilDisconnect(w)
	defer cancel()

	var t *catalog.CSV
	for q := (ca.Query{Limit: 500, Terms: terms, At: now, Within: ca.Readable(r.Session.Principal)}); t == nil || q.Before != 0; {
		page, err := h.Inventory.Certificates(ctx, q)
		if err != nil && t == nil {
			return err
		}
		if t == nil {
			w.Header().Set("Content-Disposition", `attachment; filename="certificates.csv"`)
			t = catalog.NewCSV(w)
		}

		for _, f := range page.Certificates {
			if err == nil {
				err = t.Add(f)
			}
		}
		if err != nil {
			r.Site.Log.Warn("export ends early", "id", r.ID, "err", err)
			panic(http.ErrAbortHandler)
		}
		q.Before = page.Next
	}

	_ = t.End() // an error means that the browser disconnected
	return nil
}
