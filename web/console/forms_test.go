package console_test

import (
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestDeclaredFormsKeepTheirElements(t *testing.T) {
	v := Filled(t).SignedIn(t)
	for path, ids := range map[string][]string{
		"keys/orders/rotate":    {"reason", "draft"},
		"keys/orders/schedule":  {"every", "ahead", "now", "draft"},
		"keys/contracts/export": {"recipient", "draft"},
		"keys/issuing/export":   {"obstacle"},
		"hsm/hsm-d/join":        {"reason", "draft"},
		"cas/issuing/waves":     {"number", "hours", "page", "do-waves"},
		"endpoints/add":         {"host", "port", "server_name", "save", "edit"},
		"key-stores/aws":        {"machine"},
		"evidence":              {"from", "to", "seed", "personal", "make"},
		"devices/invite":        {"names", "provisioner", "days", "invite"},
		"ssh/invite":            {"names", "role", "days", "invite"},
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
		{"keys/orders/schedule", "every", "ahead"},
		{"cas/issuing/waves", "waves", "hours"},
		{"endpoints/add", "host", "port"},
		{"devices/invite", "names", "days"},
		{"ssh/invite", "names", "days"},
	} {
		answer := v.Post("/console/"+c.path, "form_token", f.FormTokenOf(v), c.valid, "7", c.field, "many")
		Has(t, answer, 422, `id="`+c.field+`-error"`, `value="many"`)
	}
}
