package server

import "testing"

func TestCertbotLineBypassesProxy(t *testing.T) {
	for _, name := range []string{"HTTPS_PROXY", "all_proxy", "ALL_PROXY"} {
		t.Setenv(name, "")
	}
	for proxy, want := range map[string]string{"": "", "http://127.0.0.1:3128": " NO_PROXY=localhost no_proxy=localhost"} {
		t.Setenv("https_proxy", proxy)
		if got := pastProxy("https://localhost:8443/acme/directory"); got != want {
			t.Errorf("proxy %q: got %q, want %q", proxy, got, want)
		}
	}
}
