package health_test

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"chancery/enrol/intune"
	"chancery/feature/checkup"
	"chancery/hsmstore"
	"chancery/ops/health"
	"chancery/test/fake/fakeintune"
	"chancery/test/kit/await"
)

func TestWhatStopsDevicesIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		route    checkup.Route
		kind     *checkup.Kind // nil: nothing is found
		severity checkup.Severity
	}{
		"a root that lasts":  {route: checkup.Route{RootsEnd: start.Add(year), Key: "release"}},
		"a root that ends":   {checkup.Route{RootsEnd: start.Add(60 * day)}, health.DeviceRootEnds, checkup.Warning},
		"an expired root":    {checkup.Route{RootsEnd: start}, health.DeviceRootEnds, checkup.Broken},
		"no listener of EST": {checkup.Route{NoListener: true}, health.NoESTListener, checkup.Warning},
		"a disabled key":     {checkup.Route{Key: "orders"}, health.RouteBroken, checkup.Broken},
	} {
		f := sound(day)
		f.Keys[orders].State = hsmstore.KeyDisabled
		c.route.Mount, c.route.Issuer = "enrolment net", "issuing"
		f.Routes = append(f.Routes, c.route)
		all := slices.DeleteFunc(health.Judge(f).Findings, func(one checkup.Finding) bool { return one.Subject != c.route.Mount })
		if c.kind == nil && len(all) > 0 || c.kind != nil && (len(all) != 1 || all[0].Kind != c.kind || all[0].Severity != c.severity) {
			t.Errorf("%s: %+v", name, all)
		}
	}
}

// findingAbout returns what is found about a provisioner of devices.
func findingAbout(t *testing.T, r checkup.Route) checkup.Finding {
	t.Helper()
	f := sound(day)
	r.Mount, r.Issuer = "enrolment net", "issuing"
	f.Routes = append(f.Routes, r)
	all := health.Judge(f).Findings
	at := slices.IndexFunc(all, func(one checkup.Finding) bool { return one.Subject == r.Mount })
	if at < 0 {
		t.Fatalf("nothing is found: %+v", all)
	}
	return all[at]
}

func TestExpiredRootOfDevicesIsCalledExpired(t *testing.T) {
	if got := findingAbout(t, checkup.Route{RootsEnd: start}).Text; !strings.Contains(got, "expired on") {
		t.Error(got)
	}
}

func TestEachFailureOfIntuneHasItsCure(t *testing.T) {
	entra := fakeintune.New(t).URL
	answering := func(status int) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		t.Cleanup(server.Close)
		return server.URL
	}
	for _, c := range []struct {
		secret       string
		unread       error
		login, graph string
		text, cure   string
	}{
		{"", fs.ErrNotExist, entra, entra, "reading the client secret", "Give this node"},
		{"wrong", nil, entra, entra, "Invalid client secret. Trace ID", "Compare the secret"},
		{fakeintune.Secret, nil, answering(503), entra, "answers 503", "can reach Microsoft"},
		{fakeintune.Secret, nil, entra, answering(403), "Application.Read.All", "permissions"},
	} {
		client := intune.Client{HTTP: await.Client, Secret: func(string) (string, error) { return c.secret, c.unread }}
		app := intune.Settings{Tenant: fakeintune.Tenant, ClientID: fakeintune.ClientID, LoginURL: c.login, GraphURL: c.graph}
		got := findingAbout(t, checkup.Route{Err: fmt.Errorf("%w: %w", intune.ErrUnavailable, client.Check(t.Context(), app))})
		if !strings.Contains(got.Text, c.text) || !strings.Contains(got.Cure, c.cure) {
			t.Errorf("%s: %s", got.Text, got.Cure)
		}
	}
}
