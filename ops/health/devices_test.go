package health_test

import (
	"errors"
	"slices"
	"testing"

	"chancery/ca"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/ops/health"
	"chancery/test/kit/expect"
)

func TestWhatStopsDevicesIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		route    healthcheck.Route
		kind     *healthcheck.Kind // nil: nothing is found
		severity healthcheck.Severity
	}{
		"a root that lasts": {route: healthcheck.Route{RootsEnd: start.Add(year), Key: "release"}},
		"a root that ends":  {healthcheck.Route{RootsEnd: start.Add(60 * day)}, health.DeviceRootEnds, healthcheck.Warning},
		"an expired root":   {healthcheck.Route{RootsEnd: start}, health.DeviceRootEnds, healthcheck.Broken},
		"a disabled key":    {healthcheck.Route{Key: "orders"}, health.RouteBroken, healthcheck.Warning},
	} {
		t.Run(name, func(t *testing.T) {
			f := sound(day)
			f.Keys[orders].State = hsmstore.KeyDisabled
			c.route.Policy, c.route.Issuer = "enrolment net", "issuing"
			f.Routes = append(f.Routes, c.route)
			all := slices.DeleteFunc(f.report().Findings, func(one healthcheck.Finding) bool { return one.Subject != c.route.Policy })
			if c.kind == nil && len(all) > 0 {
				t.Errorf("got the findings %+v, want none", all)
			}
			if c.kind != nil && (len(all) != 1 || all[0].Kind != c.kind || all[0].Severity != c.severity) {
				t.Errorf("got the findings %+v, want one of the kind %s and the severity %v", all, c.kind.Name, c.severity)
			}
		})
	}
}

// findingAbout returns what is found about a provisioner of devices.
func findingAbout(t *testing.T, r healthcheck.Route) healthcheck.Finding {
	t.Helper()
	f := sound(day)
	r.Policy, r.Issuer = "enrolment net", "issuing"
	f.Routes = append(f.Routes, r)
	all := f.report().Findings
	at := slices.IndexFunc(all, func(one healthcheck.Finding) bool { return one.Subject == r.Policy })
	if at < 0 {
		t.Fatalf("nothing is found: %+v", all)
	}
	return all[at]
}

func TestExpiredRootOfDevicesIsCalledExpired(t *testing.T) {
	expect.Contains(t, "the finding", findingAbout(t, healthcheck.Route{RootsEnd: start}).Text.String(), "expired on")
}

func TestARouteMayBringItsRemedy(t *testing.T) {
	for remedy, want := range map[string]string{"": "Correct the policy: chancery apply -f DIR", "Ask Microsoft": "Ask Microsoft"} {
		if got := findingAbout(t, healthcheck.Route{Err: errors.New("no"), Remedy: phrase.Plain(remedy)}).Remedy; got.String() != want {
			t.Errorf("the cure is %q, want %q", got, want)
		}
	}
}

func TestNameListIsAFindingOnlyIfItStopsAProvisioner(t *testing.T) {
	f := sound(day)
	f.Routes = append(f.Routes, healthcheck.Route{Profile: "mail", Requests: true, Issuer: "issuing", Err: ca.ErrNoNameLeft})
	report := f.report()
	expect.Equal(t, "the findings about a profile", len(report.Findings), 0)
	expect.Contains(t, "the summary", report.Summary[healthcheck.Certificates], "allows no name for the profiles mail")

	expect.Equal(t, "the finding about a provisioner", findingAbout(t, healthcheck.Route{Err: ca.ErrNoNameLeft}).
		Severity, healthcheck.Broken)
}
