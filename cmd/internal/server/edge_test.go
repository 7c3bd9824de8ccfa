package server

import (
	"net/http"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"chancery/feature"
	"chancery/test/kit/tier"
	"chancery/web/landing"
)

// newServingDev builds a development CA with its edge. Nothing listens, and no background work runs.
func newServingDev(t *testing.T, on feature.Set) *servingCA {
	t.Helper()

	s := startDev(t)
	s.on = on
	s.settings = []string{"chancery.yaml"} // the lines to paste name its folder
	serving, err := s.newServing(t.Context(), listeners{}, landing.Page{}, nil)
	if err != nil {
		t.Fatal(err)
	}

	ofFeatures, _ := serving.featureHandlers(serving.consoleServices())
	if err := serving.buildEdge(t.Context(), http.NotFoundHandler(), ofFeatures); err != nil {
		t.Fatal(err)
	}

	return serving
}

// The tests of package web wire their own list of handlers. The server's list has the same routes: those of openapi.yaml.
func TestEdgeHasEveryRoute(t *testing.T) {
	tier.Real(t)

	edge := newServingDev(t, feature.Set{}).edge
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
