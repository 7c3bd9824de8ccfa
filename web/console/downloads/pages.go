// Package downloads is the console's page of the client programs that the server offers.
package downloads

import (
	"embed"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"chancery/internal/clients"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct{}

// Table returns what these handlers add to the console.
func (*Handlers) Table() kit.Table {
	return kit.Table{
		Bundle:   bundle,
		Routes:   []kit.Route{{Path: "/console/downloads", Permission: kit.SignedIn, Get: show}},
		Unlisted: []kit.MenuItem{{Text: "nav.downloads", To: urls.Downloads.Page()}},
	}
}

type pageData struct {
	Archives []clients.Archive
	Example  kit.Snippet
}

var systemNames = strings.NewReplacer("linux-", "Linux ", "darwin-", "macOS ", "windows-", "Windows ")

// System names the platform of an archive.
func (pageData) System(a clients.Archive) string { return systemNames.Replace(a.Platform) }

// Size formats the size of an archive.
func (pageData) Size(a clients.Archive) string {
	return fmt.Sprintf("%.1f MiB", float64(a.Size)/(1<<20))
}

// show is GET /console/downloads.
func show(w http.ResponseWriter, r *kit.Request) error {
	shell := r.Site.Shell
	archives, err := shell.Clients.List()
	if err != nil && !errors.Is(err, clients.ErrNotInstalled) {
		return err
	}

	d := pageData{Archives: archives}
	if a, ok := shell.Clients.ForCI(); ok {
		d.Example = kit.Snippet(fmt.Sprintf("curl --fail --insecure -O %s &&\necho '%s  %s' | sha256sum -c &&\ntar -xzf %[3]s",
			kit.ShellQuote(a.URL(shell.URL)), a.SHA256, a.Name))
	}
	return bundle.Show(w, http.StatusOK, "downloads", r.View("downloads", "nav.downloads", d))
}
