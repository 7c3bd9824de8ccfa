package structure_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"chancery/test/kit/manual"
)

// Every route that a page names is in the OpenAPI description, which the tests of package web compare with the server.
func TestDocsRoutes(t *testing.T) {
	var description struct{ Paths map[string]map[string]any }
	if err := yaml.Unmarshal([]byte(manual.Read(t, "web/openapi.yaml")), &description); err != nil {
		t.Fatal(err)
	}

	parameter := regexp.MustCompile(`\\\{\w+\\\}`)
	described := func(method, named string) bool {
		for route, operations := range description.Paths {
			if strings.HasSuffix(named, "/") && strings.HasPrefix(route, named) {
				return true // the page means all routes below it
			}
			pattern := "^" + parameter.ReplaceAllString(regexp.QuoteMeta(route), "[^/]+") + "$"
			if regexp.MustCompile(pattern).MatchString(named) && (method == "" || operations[strings.ToLower(method)] != nil) {
				return true
			}
		}
		return false
	}

	call := regexp.MustCompile(`(?:(GET|POST) )?(/api/v1/[\w/.{}$…-]*)`)
	for page, text := range manual.Pages(t) {
		for _, m := range call.FindAllStringSubmatch(text, -1) {
			if !described(m[1], strings.TrimRight(m[2], ".…")) && !described(m[1], m[2]) {
				t.Errorf("%s: the API has no route %s", page, m[0])
			}
		}
	}
}
