package console

import (
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// What the external tests need to see of the inside.

const (
	Policy           = contentPolicy
	StreamsOfSession = streamsPerSession
)

// RouteInfo is a route, with flags in place of its handlers.
type RouteInfo struct {
	kit.Route
	Get, Post        bool
	Public, SignedIn bool
}

func (c *Console) Routes() (out []RouteInfo) {
	for _, t := range c.tables {
		for _, r := range t.Routes {
			out = append(out, RouteInfo{r, r.Get != nil, r.Post != nil, r.Permission == kit.Public, r.Permission == kit.SignedIn})
		}
	}
	return out
}

// UndeclaredRoute tries routes that do not say who may use them.
func (c *Console) UndeclaredRoute() (none, unknown error) {
	none = c.add(kit.Table{Bundle: bundle, Routes: []kit.Route{{Path: "/console/x", Get: notFound}}})
	unknown = c.add(kit.Table{Bundle: bundle, Routes: []kit.Route{{Path: "/console/y", Permission: "everything.do", Get: notFound}}})
	return none, unknown
}

func (c *Console) Catalogues() map[string]map[string]string {
	return map[string]map[string]string{"en": c.site.Texts("en"), "ja": c.site.Texts("ja")}
}

// End ends all streams, as the end of [Console.Run] does.
func (c *Console) End() { c.feed.stop() }

func (c *Console) Returns() *urls.ReturnPages { return &c.site.Returns }

func (c *Console) Add(t kit.Table) error { return c.add(t) }
