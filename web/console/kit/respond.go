package kit

import (
	"net/http"
	"strconv"

	"chancery/web/console/urls"
)

// Download sends a file under a name made of a serial or an index (RFC 6266).
func Download(w http.ResponseWriter, kind, file string, data []byte) error {
	h := w.Header()
	h.Set("Content-Type", kind)
	h.Set("Content-Disposition", `attachment; filename="`+file+`"`)
	h.Set("Content-Length", strconv.Itoa(len(data)))
	w.Write(data) // an error means that the browser disconnected
	return nil
}

// RedirectPage sends the browser to another page, even when only a part of one was asked for.
func RedirectPage(w http.ResponseWriter, r *Request, to urls.Path) error {
	if r.Header.Get("HX-Request") == "true" {
		w.Header().Set("HX-Redirect", string(to))
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	return Redirect(w, to)
}

// Redirect sends the browser to a page of our own after a form (RFC 9110 §15.4.4).
func Redirect(w http.ResponseWriter, to urls.Path) error {
	w.Header().Set("Location", string(to))
	w.WriteHeader(http.StatusSeeOther)
	return nil
}

// SendJSON sends encoded JSON.
func SendJSON(w http.ResponseWriter, b []byte) error {
	w.Header().Set("Content-Type", "application/json")
	w.Write(b) // an error means that the browser disconnected
	return nil
}
