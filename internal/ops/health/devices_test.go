package health_test

import (
	"slices"
	"strings"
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

// findingAbout returns what is found about a provisioner of devices.
func findingAbout(t *testing.T, r health.Route) health.Finding {
	t.Helper()
	f := sound(day)
	r.Mount, r.Issuer = "enrolment net", "issuing"
	f.Routes = append(f.Routes, r)
	all := health.Judge(f).Findings
	at := slices.IndexFunc(all, func(one health.Finding) bool { return one.Subject == r.Mount })
	if at < 0 {
		t.Fatalf("nothing is found: %+v", all)
	}
	return all[at]
}

func TestExpiredRootOfDevicesIsCalledExpired(t *testing.T) {
	if got := findingAbout(t, health.Route{RootsEnd: start}).Text; !strings.Contains(got, "expired on") {
		t.Error(got)
	}
}
