package console_test

import (
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestDeclaredFormsKeepTheirElements(t *testing.T) {
	v := Filled(t).SignedIn(t)
	for path, ids := range map[string][]string{
		"hsm/hsm-d/join":    {"reason", "draft"},
		"cas/issuing/waves": {"number", "hours", "page", "do-waves"},
		"evidence":          {"from", "to", "seed", "personal", "make"},
	} {
		page := v.Get("/console/" + path)
		wellFormed(t, path, page.Body.String())
		for _, id := range ids {
			Has(t, page, 200, `id="`+id+`"`)
		}
	}
}

func TestDeclaredFormsBlameTheirField(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	for _, c := range []struct{ path, valid, field string }{
		{"cas/issuing/waves", "hours", "waves"},
		{"cas/issuing/waves", "waves", "hours"},
	} {
		answer := v.Post("/console/"+c.path, "form_token", f.FormTokenOf(v), c.valid, "7", c.field, "many")
		Has(t, answer, 422, `id="`+c.field+`-error"`, `value="many"`)
	}
}
