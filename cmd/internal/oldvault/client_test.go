package oldvault

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"chancery/test/kit/expect"
)

// A free Vault has neither namespaces nor standby nodes in development mode, so a stand-in answers here.
func TestNamespaceBusyVaultAndRedirect(t *testing.T) {
	var calls atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/standby":
			http.Redirect(w, r, "/v1/active", http.StatusTemporaryRedirect)
		case calls.Add(1) == 1:
			w.WriteHeader(http.StatusTooManyRequests)
		default:
			fmt.Fprintf(w, `{"data": {"keys": [%q]}}`, r.Header.Get("X-Vault-Namespace"))
		}
	}))
	defer s.Close()

	env := map[string]string{"VAULT_ADDR": s.URL + "/", "VAULT_TOKEN": "t", "VAULT_NAMESPACE": "team"}
	c, err := FromEnvironment(func(name string) string { return env[name] })
	if err != nil {
		t.Fatal(err)
	}
	if keys, err := list(t.Context(), c, "pki/roles"); err != nil || !slices.Equal(keys, []string{"team"}) {
		t.Errorf("list = %q, %v; want the namespace team, which the server echoes", keys, err)
	}
	_, err = list(t.Context(), c, "standby")
	expect.Error(t, "list at a standby", err, "redirects to /v1/active")
}
