package console_test

import (
	"slices"
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestSettingsPage(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	token := f.FormTokenOf(v)
	Has(t, v.Get("/console/settings"), 200, "1.2.3", "chancery.yaml, line 7", "Default", "/api/v1/settings")
	Has(t, v.Post("/console/settings/notices/ops/test", "form_token", token), 200, `id="taken"`)

	Has(t, v.Post("/console/settings/notices/away/test", "form_token", token), 200, `id="refused"`, "connection refused")
	if w := v.Post("/console/settings/notices/none/test", "form_token", token); w.Code != 404 ||
		!slices.Equal(f.Service.Tried, []string{"ops", "away", "none"}) {
		t.Errorf("no target: %d %v", w.Code, f.Service.Tried)
	}
}
