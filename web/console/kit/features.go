package kit

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"chancery/web/console/urls"
)

// Off returns the refusal that names the setting if the feature of a table's route is off, and otherwise nil.
func (s *Site) Off(t Table, rt Route) error {
	return s.Features.Require(cmp.Or(rt.Feature, t.Feature))
}

// addPages notes which of a table's pages are off, and gives the others their places in the menu and in Ctrl-K.
func (s *Site) addPages(t Table) {
	for _, rt := range t.Routes {
		s.pages.Handle(rt.Path, pageState{served: rt.EvenIfOff || s.Off(t, rt) == nil})
		s.Returns.Add(rt.Path, rt.isReturnPage(), rt.Keeps)
		if rt.Overlay != "" {
			s.overlays[rt.Overlay] += strings.TrimPrefix(rt.Path, "/console/") + " "
		}
	}
	if !s.Features.Has(t.Feature) {
		return
	}

	for _, rt := range t.Routes {
		if rt.Form != nil && rt.Form.LinkID != "" && s.Off(t, rt) == nil {
			s.forms = append(s.forms, rt.Form)
			s.unlisted = append(s.unlisted, rt.Form.menuItem())
		}
	}

	isOff := func(item MenuItem) bool { return !s.Serves(item.To) }
	s.menu = append(s.menu, slices.DeleteFunc(slices.Clone(t.Menu), isOff)...)
	s.unlisted = append(s.unlisted, slices.DeleteFunc(slices.Clone(t.Unlisted), isOff)...)
}

// pageState is what [Site.pages] finds for an address. It is a handler only so that the router can hold it.
type pageState struct {
	http.Handler
	served bool
}

// Serves reports whether a link leads anywhere but to a page of a feature that is off. Pages leave other links out.
func (s *Site) Serves(to urls.Path) bool {
	address, err := url.Parse(string(to))
	if err != nil {
		return true
	}

	found, _ := s.pages.Handler(&http.Request{Method: http.MethodGet, URL: address})
	state, known := found.(pageState)
	return !known || state.served
}

// Overlays returns the patterns of the routes that open in an overlay of a kind, for script.
func (s *Site) Overlays(kind Overlay) string { return s.overlays[kind] }
