// Package downloads serves the archives of the client programs. It needs no credential: they are the same for every installation of a
// version, and a CI job needs its client before it can log in.
package downloads

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"chancery/api"
	"chancery/internal/clients"
	"chancery/web"
	"chancery/web/problem"
)

// Handlers serves the files of the package chancery-clients.
type Handlers struct {
	Clients clients.Folder
}

// Routes implements [web.Handlers].
func (h *Handlers) Routes(site web.Site) []web.Route {
	return []web.Route{web.Get(clients.URLPrefix+"{file}", api.Public, h.serve).At(site.PageListeners())}
}

func (h *Handlers) serve(c web.Context) error {
	name := strings.TrimPrefix(c.Request().URL.Path, clients.URLPrefix) // decoded, so + and %2B are the same
	file, err := h.Clients.Open(name)
	if err != nil {
		return explain(err, name)
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return err
	}

	header := c.Response().Header()
	header.Set("Content-Type", "application/octet-stream")
	if name == clients.Index {
		header.Set("Content-Type", "text/plain; charset=utf-8")
	}

	// There is no Last-Modified, because a downgrade of the package makes the index older.
	header.Set("Etag", fmt.Sprintf(`"%x-%x"`, info.ModTime().UnixNano(), info.Size()))
	header.Set("Cache-Control", "no-cache")
	http.ServeContent(patientWriter{c.Response()}, c.Request(), "", time.Time{}, file)
	return nil
}

func explain(err error, name string) error {
	switch {
	case errors.Is(err, clients.ErrNotInstalled):
		return problem.New(problem.NotFound, "this server has no downloads; install the package chancery-clients on it")
	case errors.Is(err, clients.ErrNoVersion):
		return problem.New(problem.NotFound, "%s is no longer on this server, or never was; to pin the current version, print the "+
			"workflow again with chancery connect --request ID, or copy the URL and SHA-256 from Downloads in the console", name)
	case errors.Is(err, clients.ErrUnknownName):
		return problem.New(problem.NotFound, "there is no download %s; /downloads/SHA256SUMS lists all", problem.Quote(name))
	}
	return err
}

// stallTime is how long a download may make no progress.
const stallTime = 2 * time.Minute

// patientWriter renews the write deadline for each block, so that a slow download finishes and a stalled download is still cut off.
type patientWriter struct{ http.ResponseWriter }

func (w patientWriter) Write(p []byte) (int, error) {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(stallTime)) // otherwise the server's deadline applies
	return w.ResponseWriter.Write(p)
}
