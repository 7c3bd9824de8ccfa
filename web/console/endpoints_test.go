package console_test

import (
	"net/http/httptest"
	"regexp"
	"testing"

	"chancery/audit"
	"chancery/ca/endpoint"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
)

func TestEndpointsNeedTheLedger(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	f.LedgerErr = audit.ErrUnavailable
	Has(t, v.Post("/console/endpoints/edit", "form_token", f.FormTokenOf(v), "list", "a.test:1"), 503)
	if checked := Written[endpoint.Put](f); len(checked) != 0 {
		t.Errorf("checked without an entry: %v", checked)
	}
}

// listsOf returns each list of endpoints that has been recorded.
func listsOf(f *Fixture) (lists [][]string) {
	for _, put := range Written[endpoint.Put](f) {
		if !put.NewList {
			continue
		}

		var list []string
		for _, result := range put.Results {
			list = append(list, result.String())
		}
		lists = append(lists, list)
	}
	return lists
}

func TestAnEndpointIsAddedWithFields(t *testing.T) {
	f := Filled(t)
	ada := f.SignedIn(t)
	add := func(host, port, name string) *httptest.ResponseRecorder {
		return ada.Post("/console/endpoints/add", "form_token", f.FormTokenOf(ada), "host", host, "port", port, "server_name", name)
	}

	Has(t, add("https://a.test", "443", ""), 422, `id="host-error"`, `value="https://a.test"`)
	Has(t, add("a.test", "0", ""), 422, `id="port-error"`)
	Has(t, add("a.test", "443", "b.test\nc.test:1"), 422, `id="server_name-error"`)
	Has(t, add("::1", "8443", "a.test"), 303)

	expect.Equal(t, "the recorded lists", listsOf(f), [][]string{
		{"api.corp.example:443", "ldap.corp.example:636", "old.corp.example:8443", "[::1]:8443 a.test"},
	})
}

func TestAnEndpointIsRemovedFromItsRow(t *testing.T) {
	f := Filled(t)
	ada := f.SignedIn(t)
	row := regexp.MustCompile(`(?s)ldap.corp.example:636.*?href="([^"]*/remove)"`)
	remove := row.FindStringSubmatch(Has(t, ada.Get("/console/endpoints"), 200))[1]

	Has(t, ada.Get(remove), 200, "ldap.corp.example:636")
	Has(t, ada.Post(remove, "form_token", f.FormTokenOf(ada)), 303)
	expect.Equal(t, "the recorded lists", listsOf(f), [][]string{{"api.corp.example:443", "old.corp.example:8443"}})

	Has(t, ada.Get("/console/endpoints/00112233445566aa/remove"), 404)
	Lacks(t, Has(t, f.As(t, "cyd").Get("/console/endpoints"), 200), remove)
}
