package connect

import (
	"net/http"
	"slices"

	"chancery/api/rbac"
	"chancery/feature/connect"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// tileLink is a tile that leads to the form of a use.
type tileLink struct {
	Use string
	To  urls.Path
}

type tilesData struct{ Certificates, Keys []tileLink }

// offered returns the templates that have a form of their own. The templates of disabled features have none.
func (pg *Handlers) offered() connect.Templates {
	return slices.DeleteFunc(pg.Features.Templates(), func(o connect.Template) bool {
		isOff := !pg.On.Has(pg.Features.Offering(o.Use))
		return o.VariantOf != "" || isOff
	})
}

// showTiles lists all that can be connected.
func (pg *Handlers) showTiles(w http.ResponseWriter, r *kit.Request) error {
	var d tilesData
	for _, o := range pg.offered() {
		tile := tileLink{Use: string(o.Use), To: urls.Connect.New(string(o.Use), "")}
		if o.IsForKey() {
			d.Keys = append(d.Keys, tile)
		} else {
			d.Certificates = append(d.Certificates, tile)
		}
	}
	return bundle.Show(w, http.StatusOK, "doors", r.View("connect", "nav.connect", d))
}

// actions lets Ctrl-K find each tile.
func (pg *Handlers) actions() (items []kit.MenuItem) {
	for _, o := range pg.offered() {
		use := string(o.Use)
		items = append(items, kit.MenuItem{
			Text: "connect.door." + use, AnyOf: []rbac.Permission{rbac.Propose}, To: urls.Connect.New(use, ""),
		})
	}
	return items
}
