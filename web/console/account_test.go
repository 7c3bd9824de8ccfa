package console_test

import (
	"encoding/hex"
	"net/http/httptest"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	. "chancery/test/kit/consoletest"
)

func TestOwnPage(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "cyd")
	post := func(path string, pairs ...string) *httptest.ResponseRecorder {
		return v.Post("/console/account"+path, append(pairs, "form_token", f.FormTokenOf(v))...)
	}
	for _, name := range []string{"cyd", "ada"} { // the last one, and another's
		Has(t, post("/draft", "change", hex.EncodeToString(Hash(Passkeys()[name].SPKI))), 409)
	}
	now := Must(f.Approvals.UserLists(t.Context())).Current()
	next := now.Successor()
	next.Officers[2].Roles = []rbac.Assignment{{Role: rbac.Administrator}}
	Has(t, post("/ask", "action", quorum.ChangeUserList, "parameters", hex.EncodeToString(Must(admin.ChangeParameters(now, next)))),
		409, "only your own")

	v.Cookies["__Host-chancery-browser-zone"] = "Asia/Tokyo"
	Has(t, v.Get("/console/account"), 200, `25 Nov 2026, 18:30:00 JST</time> <span class="utc">09:30 UTC`)
	Has(t, post("", "lang", "en", "zone", "Mars/Base"), 422)
	Has(t, post("", "lang", "ja", "zone", "Pacific/Honolulu"), 303)
	Has(t, v.Get("/console/account"), 200, `2026年11月24日 23:30:00 HST</time> <span class="utc">11月25日 09:30 UTC`, "マイアカウント")
	Has(t, v.Get("/console/profiles"), 200, "メールの署名と暗号化")
}
