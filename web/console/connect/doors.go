package connect

import (
	"net/http"
	"slices"

	"chancery/api/rbac"
	"chancery/feature/connect"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// door is a tile that leads to the form of a use.
type door struct {
	Use string
	To  urls.Path
}

type doorsData struct{ Certificates, Keys []door }

// offered returns the templates that have a form of their own. The templates of disabled features have none.
func (pg *Pages) offered() connect.Offers {
	return slices.DeleteFunc(pg.Features.Offers(), func(o connect.Offer) bool {
		isOff := !pg.On.Has(pg.Features.Offering(o.Use))
		return o.VariantOf != "" || isOff
	})
}

// showDoors lists all that can be connected.
func (pg *Pages) showDoors(w http.ResponseWriter, r *kit.Request) error {
	var d doorsData
	for _, o := range pg.offered() {
		tile := door{Use: string(o.Use), To: urls.Connect.New(string(o.Use), "")}
		if o.IsForKey() {
			d.Keys = append(d.Keys, tile)
		} else {
			d.Certificates = append(d.Certificates, tile)
		}
	}
	return bundle.Show(w, http.StatusOK, "doors", r.View("connect", "nav.connect", d))
}

// actions lets Ctrl-K find each tile.
func (pg *Pages) actions() (items []kit.MenuItem) {
	for _, o := range pg.offered() {
		use := string(o.Use)
		items = append(items, kit.MenuItem{
			Text: "connect.door." + use, AnyOf: []rbac.Permission{rbac.Propose}, To: urls.Connect.New(use, ""),
		})
	}
	return items
}
