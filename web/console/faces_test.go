package console_test

import (
	"encoding/json/v2"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/cmd/features"
	"chancery/ops/requests"
	. "chancery/test/kit/consoletest"
	"chancery/web/bodies"
	"chancery/web/console"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/ledger"
	"chancery/web/console/serviceaccounts"
)

// A face that is not given has no routes and no menu item, and one that lacks a dependency is refused.
func TestFaces(t *testing.T) {
	f := NewFixture(t)
	cfg := console.Config{Sessions: &kit.Sessions{Store: f.Sessions, Rosters: f.Board.Rosters}, PublicURL: f.Backend.PublicURL,
		Bodies: bodies.New(bodies.DefaultLimits(1 << 30)), Now: f.Clock, Describer: f.Describer()}
	drafts := &approvals.Drafts{Board: f.Board, Acts: requests.Declared(features.All()).Derive}
	offers := features.All().Offers()
	accounts := &serviceaccounts.Pages{Machines: f.Machines, Keys: f.Cluster.Keys, Scopes: f.Scopes(), Drafts: drafts, Offers: offers}
	c, err := console.New(cfg, accounts)
	if err != nil {
		t.Fatal(err)
	}
	f.HTTP = c.Handler()
	v := f.SignedIn(t)
	if page := Has(t, v.Get("/console/machines/new"), 200); strings.Contains(page, "/console/keys") {
		t.Error("the menu leads to a face that was not given")
	}
	Has(t, v.Get("/console/keys"), 404)

	weak := f.Backend
	weak.Secret = weak.Secret[:31]
	for want, face := range map[string]console.Face{
		"serviceaccounts.Pages.Machines": &serviceaccounts.Pages{},
		"ledger.Reader.Head":             &ledger.Pages{Ledger: &ledger.Reader{}, Members: f.Cluster.Members},
		"Secret":                         f.Faces(weak, cfg.Sessions)[0],
	} {
		if _, err := console.New(cfg, face); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New without %s = %v, want an error that names it", want, err)
		}
	}
}

// All faces share one catalogue, so no key may be defined in two folders.
func TestTextsDefinedOnce(t *testing.T) {
	definedIn := map[string]string{}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasPrefix(d.Name(), "texts.") {
			return err
		}

		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}

		var texts map[string]string
		err = json.Unmarshal(data, &texts)
		for key := range texts {
			if other, ok := definedIn[d.Name()+key]; ok {
				t.Errorf("%q is in %s and in %s", key, other, path)
			}
			definedIn[d.Name()+key] = path
		}

		return err
	})
	if err != nil || len(definedIn) == 0 {
		t.Fatalf("reading the texts: got %d, %v; want some", len(definedIn), err)
	}
}
