package console_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	. "chancery/test/kit/consoletest"
)

// Parameters are shown as they are signed, whatever their kind.
func TestParametersInWords(t *testing.T) {
	f := Busy(t)
	a := f.Board.Put("admin-token", admin.Restore,
		`{"entries":1000000,"issuers":0,"keys":3,"ledger":"ab","made":"2026-11-25T09:30:00Z","manifest_sha256":"cd","recipient":"far",`+
			`"revocations":12,"serial":"5e","none":null,"list":["a","b"],"odd":[1,"x"]}`, "restore cd")
	page := f.SignedIn(t).Get("/console/approvals/" + a.ID).Body.String()
	for _, want := range []string{
		`data-name="entries">1000000<`, `data-name="list">a, b<`, `data-name="odd">[1,&#34;x&#34;]<`, `data-name="none">null<`,
		`data-name="recipient">far<`, "Restore keys",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s", want)
		}
	}
}

// What lower packages say is translated too.
func TestMessagesInJapanese(t *testing.T) {
	f := Filled(t)
	f.Members = []hsmstore.MemberStatus{
		{Name: "hsm-c", State: hsmstore.Down, Err: protocol.ErrModule, Cure: protocol.Cure("hsm-c", protocol.ErrModule)},
	}
	v := f.SignedIn(t)
	v.Lang = "ja"
	Has(t, v.Get("/console/"), 200, "モジュールを使用できません")
	for _, page := range []string{"/console/hsm", "/console/hsm/hsm-c"} {
		Lacks(t, Has(t, v.Get(page), 200, "モジュールを使用できません", "修復してください。その後", "doctor --member hsm-c"), "repair the")
	}
	token := f.FormTokenOf(v)
	Has(t, v.Post("/console/certificates/new", "form_token", token, "profile", "mtls", "names", "a..b"), 422, "は有効な名前ではありません")
	Has(t, v.Post("/console/endpoints/edit", "form_token", token, "list", "<b>"), 422, "1 行目の &#34;&lt;b&gt;&#34;")
	Has(t, v.Post("/console/officers/remove", "form_token", token, "name", "zoe"), 422, "は名簿にありません")
	Has(t, v.Post("/console/policies/profile/web/preview", "form_token", token, "view", "text", "document", "aproval: true"),
		200, "approval の誤りではありませんか")
}

func TestEveryACMEProblemHasARemedy(t *testing.T) {
	f := Filled(t)
	types := regexp.MustCompile(`ProblemType = errorNS \+ "(\w+)"`).FindAllSubmatch(Must(os.ReadFile("../../acme/problem.go")), -1)
	if len(types) < 20 {
		t.Fatalf("%d types were found", len(types))
	}
	for _, m := range types {
		wantKey(t, f.Catalogues()["ja"], "remedy."+string(m[1]))
	}
	Has(t, f.SignedIn(t).Get("/console/acme/problems/"+ACMEID), 200, "ordering in a loop")
}
