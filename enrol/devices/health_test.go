package devices

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"chancery/enrol/intune"
	"chancery/feature/healthcheck"
	"chancery/test/fake/fakeintune"
	"chancery/test/kit/await"
)

func TestEachFailureOfIntuneHasItsRemedy(t *testing.T) {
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
		text, remedy string
	}{
		{"", fs.ErrNotExist, entra, entra, "reading the client secret", "Give this node"},
		{"wrong", nil, entra, entra, "Invalid client secret. Trace ID", "Compare the secret"},
		{fakeintune.Secret, nil, answering(503), entra, "answers 503", "can reach Microsoft"},
		{fakeintune.Secret, nil, entra, answering(403), "Application.Read.All", "permissions"},
	} {
		client := intune.Client{HTTP: await.Client, Secret: func(string) (string, error) { return c.secret, c.unread }}
		app := intune.Settings{Tenant: fakeintune.Tenant, ClientID: fakeintune.ClientID, LoginURL: c.login, GraphURL: c.graph}
		err := fmt.Errorf("%w: %w", intune.ErrUnavailable, client.Check(t.Context(), app))
		if remedy := remedyOf(err); !strings.Contains(err.Error(), c.text) || !strings.Contains(remedy.String(), c.remedy) {
			t.Errorf("%v: %s; want %q with the remedy %q", err, remedy, c.text, c.remedy)
		}
	}
}

func TestDevicesThatCannotRenewAreFound(t *testing.T) {
	found := withoutListener{"enrolment net"}.evaluate(nil).Findings
	if len(found) != 1 || found[0].Kind != NoESTListener || found[0].Severity != healthcheck.Warning ||
		found[0].Subject != "enrolment net" {
		t.Errorf("found %+v, want one warning about the listener of enrolment net", found)
	}
}
