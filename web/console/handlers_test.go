package console_test

import (
	"encoding/json/v2"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	. "chancery/test/kit/consoletest"
	"chancery/web/bodies"
	"chancery/web/console"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/serviceaccounts"
	"chancery/web/console/signin"
)

// Handlers that are not given have no routes and no menu item, and those that lack a dependency are refused.
func TestHandlers(t *testing.T) {
	f := NewFixture(t)
	cfg := console.Config{Sessions: &kit.Sessions{Store: f.Sessions, UserLists: f.Approvals.UserLists}, PublicURL: f.Backend.PublicURL,
		Bodies: bodies.New(bodies.DefaultLimits(1 << 30)), Now: f.Clock, Describer: f.Describer()}
	shared := f.Services(f.Backend)
	accounts := &serviceaccounts.Handlers{Core: shared.Core, Drafts: shared.Drafts()}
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

	incomplete := *shared.Core
	incomplete.Recorder = nil
	weak := &signin.Handlers{Core: shared.Core, Sessions: cfg.Sessions, Secret: f.Backend.Secret[:31], Now: f.Clock}
	for want, handlers := range map[string]console.Handlers{
		"serviceaccounts.Handlers.Core": &serviceaccounts.Handlers{},
		"services.Core.Recorder":        &auditlog.Handlers{Core: &incomplete, Ledger: shared.Reader()},
		"Secret":                        weak,
	} {
		if _, err := console.New(cfg, handlers); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New without %s = %v, want an error that names it", want, err)
		}
	}
}

// All handlers share one catalogue, so no key may be defined in two folders.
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
