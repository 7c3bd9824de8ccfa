package health_test

import (
	"slices"
	"testing"

	"chancery/hsmstore"
	"chancery/internal/ops/health"
)

func TestWhatStopsDevicesIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		route    health.Route
		kind     *health.Kind // nil: nothing is found
		severity health.Severity
	}{
		"a root that lasts":  {route: health.Route{RootsEnd: start.Add(year), Key: "release"}},
		"a root that ends":   {health.Route{RootsEnd: start.Add(60 * day)}, health.DeviceRootEnds, health.Warning},
		"an expired root":    {health.Route{RootsEnd: start}, health.DeviceRootEnds, health.Broken},
		"no listener of EST": {health.Route{NoListener: true}, health.NoESTListener, health.Warning},
		"a disabled key":     {health.Route{Key: "orders"}, health.RouteBroken, health.Broken},
	} {
		f := sound(day)
		f.Keys[orders].State = hsmstore.KeyDisabled
		c.route.Mount, c.route.Issuer = "enrolment net", "issuing"
		f.Routes = append(f.Routes, c.route)
		all := slices.DeleteFunc(health.Judge(f).Findings, func(one health.Finding) bool { return one.Subject != c.route.Mount })
		if c.kind == nil && len(all) > 0 || c.kind != nil && (len(all) != 1 || all[0].Kind != c.kind || all[0].Severity != c.severity) {
			t.Errorf("%s: %+v", name, all)
		}
	}
}
