package landing_test

import (
	"strings"
	"testing"

	. "chancery/test/kit/webtest"
	"chancery/web/landing"
)

func TestLandingPage(t *testing.T) {
	f := NewFixture(t)
	w := f.Do(Call{Path: "/", NoToken: true})
	for _, want := range []string{
		"Example CA", PublicURL + "/acme/directory", "AB:CD", "certbot certonly", PublicHTTP + "/crl/issuing.crl",
		PublicHTTP + "/roots.pem",
	} {
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("the page lacks %s", want)
		}
	}
	if csp := w.Header().Get("Content-Security-Policy"); csp != "default-src 'none'; style-src 'self'; frame-ancestors 'none'; "+
		"base-uri 'none'; form-action 'none'" {
		t.Errorf("the content security policy is %q, want it to allow only our styles", csp)
	}
	WantProblem(t, f.Do(Call{Path: "/", Plain: true}), 404, "not-found")

	dev := NewFixture(t, func(c *Parts) { c.Dev, c.Landing = true, landing.Page{} })
	w = dev.Do(Call{Path: "/", Plain: true})
	if w.Code != 200 || !strings.Contains(w.Body.String(), "Development mode") || !strings.Contains(w.Body.String(), "certbot") {
		t.Errorf("in development: status %d, want 200 with the warning and a line for certbot", w.Code)
	}
	if dev.Do(Call{Path: "/"}).Header().Get("Strict-Transport-Security") != "" {
		t.Error("HSTS in dev locks http://localhost away")
	}
}
