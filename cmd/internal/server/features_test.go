package server

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/cmd/features"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/feature"
	"chancery/ops/replay"
	"chancery/test/kit/manual"
	"chancery/test/kit/tier"
)

var routeInManual = regexp.MustCompile("`((?:GET|POST|\\*) /[^`]*)`")

// publicInManual returns the routes that the manual lists, each after the name of its feature.
func publicInManual(t *testing.T) (routes []string) {
	t.Helper()
	sections := strings.Split(manual.Read(t, "docs/reference/public-routes.md"), "\n## ")
	for _, section := range sections[1:] {
		heading, table, _ := strings.Cut(section, "\n")
		name := strings.TrimPrefix(heading, "Every server")
		for _, route := range routeInManual.FindAllStringSubmatch(table, -1) {
			routes = append(routes, name+": "+route[1])
		}
	}
	return routes
}

func TestTheManualListsEveryPublicRoute(t *testing.T) {
	tier.Real(t)
	listed := publicInManual(t)

	var served []string
	for _, r := range newServingDev(t, feature.Set{}).edge.Routes() {
		if r.Public {
			served = append(served, string(r.Feature)+": "+r.Method+" "+r.Path)
		}
	}

	for _, route := range served {
		if !slices.Contains(listed, route) {
			t.Errorf("the manual lacks the public route %q", route)
		}
	}
	for _, route := range listed {
		if !slices.Contains(served, route) {
			t.Errorf("the manual lists %q, which is not a public route", route)
		}
	}
}

func TestFeaturesThatAreOffAnswerNoStrangerAndRunNothing(t *testing.T) {
	tier.Real(t)
	s := newServingDev(t, feature.Only())

	for _, r := range s.edge.Routes() {
		if r.Feature != "" && (r.Public || !r.EvenIfOff) {
			t.Errorf("%s %s of %s is served", r.Method, r.Path, r.Feature)
		}
	}
	if running := s.featuresOn(); len(running) > 0 {
		t.Errorf("%d features have background work and health checks", len(running))
	}

	// The three lists of features must agree, or one could be built that the setting cannot turn off.
	var built, declared []feature.Name
	for _, f := range s.features {
		built = append(built, f.Name)
	}
	for _, d := range features.All() {
		declared = append(declared, d.Name)
	}
	slices.Sort(built)
	slices.Sort(declared)
	if want := slices.Sorted(slices.Values(feature.Names())); !slices.Equal(built, want) || !slices.Equal(declared, want) {
		t.Errorf("the server builds %v and the program declares %v, want %v", built, declared, want)
	}
}

func TestEveryFeatureReplaysWhatItJournals(t *testing.T) {
	unread := &tables.Store{Store: new(dbstore.Store)}
	if err := replay.NewTable(features.All()).CheckReplayers(StoredFeatures(unread)); err != nil {
		t.Error(err)
	}
}
