package server

import (
	"net/http"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"chancery/test/kit/tier"
	"chancery/web/landing"
)

// The tests of package web wire their own list of faces. The server's list has the same routes: those of openapi.yaml.
func TestEdgeHasEveryRoute(t *testing.T) {
	tier.Journey(t)
	s := startDev(t)
	s.settings = []string{"chancery.yaml"} // the lines to paste name its folder
	serving, err := s.newServing(t.Context(), listeners{}, landing.Page{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	ofFeatures, _ := serving.featureFaces()
	if err := serving.buildEdge(t.Context(), http.NotFoundHandler(), ofFeatures); err != nil {
		t.Fatal(err)
	}
	edge := serving.edge
	spec, err := openapi3.NewLoader().LoadFromFile("../../../web/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	served := map[string]bool{}
	for _, r := range edge.Routes() {
		served[r.Method+" "+r.Path] = true
		if spec.Paths.Value(r.Path) == nil {
			t.Errorf("openapi.yaml lacks %s", r.Path)
		}
	}
	for path, item := range spec.Paths.Map() {
		for method := range item.Operations() {
			if !served[method+" "+path] && !served["* "+path] {
				t.Errorf("no face serves %s %s", method, path)
			}
		}
	}
}
