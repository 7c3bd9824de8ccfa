package connect

import (
	"net/http"
	"slices"

	"chancery/api/rbac"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// tileLink is a tile that leads to the form of a use.
type tileLink struct {
	Use   string
	To    urls.Path
	Needs feature.Name // the feature that is off; "": the tile is a link
}

type tilesData struct {
	Certificates, Keys []tileLink
	Connections        []connectionRow
}

// offered returns the templates that have a form of their own. The templates of disabled features have none.
func (h *Handlers) offered() connect.Templates {
	return slices.DeleteFunc(h.Features.Templates(), func(o connect.Template) bool {
		isOff := !h.On.Has(h.Features.Offering(o.Use))
		return o.VariantOf != "" || isOff
	})
}

// showTiles lists what is connected, and all that can be.
func (h *Handlers) showTiles(w http.ResponseWriter, r *kit.Request) error {
	var d tilesData
	for _, o := range h.Features.Templates() {
		if o.VariantOf != "" {
			continue
		}

		tile := tileLink{Use: string(o.Use), To: urls.Connect.New(string(o.Use), "")}
		if offering := h.Features.Offering(o.Use); !h.On.Has(offering) {
			tile.Needs = offering.Owner()
		}
		if o.IsForKey() {
			d.Keys = append(d.Keys, tile)
		} else {
			d.Certificates = append(d.Certificates, tile)
		}
	}

	v := r.View("connect", "nav.connect", &d)
	var err error
	if d.Connections, err = h.connections(r.Context(), v); err != nil {
		return err
	}
	return bundle.Show(w, http.StatusOK, "tiles", v)
}

// actions lets Ctrl-K find each tile.
func (h *Handlers) actions() (items []kit.MenuItem) {
	for _, o := range h.offered() {
		use := string(o.Use)
		items = append(items, kit.MenuItem{
			Text: "connect.door." + use, IsAction: true, AnyOf: []rbac.Permission{rbac.Propose}, To: urls.Connect.New(use, ""),
		})
	}
	return items
}
