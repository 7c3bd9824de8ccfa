package console_test

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/endpoint"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/tier"
)

// What lower packages say is translated too.
func TestMessagesInJapanese(t *testing.T) {
	f := Filled(t)
	f.HSMs = []hsmstore.HSMStatus{
		{Name: "hsm-c", State: hsmstore.Down, Err: protocol.ErrModule, Remedy: protocol.Remedy("hsm-c", protocol.ErrModule)},
	}

	v := f.SignedIn(t)
	v.Lang = "ja"
	Has(t, v.Get("/console/"), 200, "モジュールを使用できません")

	for _, page := range []string{"/console/hsm", "/console/hsm/hsm-c"} {
		Lacks(t, Has(t, v.Get(page), 200, "モジュールを使用できません", "修復してください。その後", "doctor --hsm hsm-c"), "repair the")
	}

	token := f.FormTokenOf(v)
	Has(t, v.Post("/console/certificates/new", "form_token", token, "profile", "mtls", "names", "a..b"), 422, "は有効な名前ではありません")
	Has(t, v.Post("/console/endpoints/edit", "form_token", token, "list", "<b>"), 422, "1 行目の &#34;&lt;b&gt;&#34;")
	Has(t, v.Post("/console/officers/remove", "form_token", token, "name", "zoe"), 422, "はユーザー一覧にありません")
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

// Every operation and every field of the ledger's tables has words in both languages.
func TestWholeLedgerTableInWords(t *testing.T) {
	tier.WithoutRace(t)

	f := NewFixture(t)

	// The ID is fixed: in the hex dump of the entry, random bytes can look like a missing text.
	leaf := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpConfig, ID: audit.OpID{1}, Time: Start, Closes: audit.NoIndex}
	var all audit.Fields
	for tag := range audit.Tag(math.MaxUint16) {
		if !tag.Known() {
			continue
		}
		if !slices.ContainsFunc([]int{1, 8, 32}, func(size int) bool {
			leaf.Fields = audit.Fields{{Tag: tag, Value: bytes.Repeat([]byte("a"), size)}}
			_, err := leaf.Encode()
			return err == nil
		}) {
			t.Fatalf("no value fits field %d", tag)
		}

		all = append(all, leaf.Fields[0])
	}

	v, unworded := f.SignedIn(t), regexp.MustCompile(`(Field|フィールド) \d+|\[[a-z]+\.|%!`)
	for op := range audit.Op(256) {
		if audit.ParseOp(op.String()) == 0 || op == audit.OpGenesis {
			continue
		}
		leaf.Op, leaf.Fields, v.Lang = op, all, []string{"en", "ja"}[op%2]
		page := Has(t, v.Get(fmt.Sprint("/console/ledger/", f.Ledger.Add(leaf))), 200)
		if bad := unworded.FindString(page); bad != "" || strings.Contains(page, `id="said">`+op.String()+"<") {
			t.Errorf("the operation %s is not put into words in %s: %q", op, v.Lang, bad)
		}
	}

	for _, p := range certprofile.Shipped() {
		wantKey(t, f.Catalogues()["ja"], "profile."+p.Name)
	}
	for _, s := range endpoint.Statuses {
		wantKey(t, f.Catalogues()["ja"], "endpoint."+string(s))
	}
}

// oldWords are those that the console has replaced with the words of the trade.
var oldWords = map[*regexp.Regexp]string{
	regexp.MustCompile(`(?i)\b(seal(s|ed|ing|ers?)?|openers?)\b|封印`): "encrypt, decrypt",
	regexp.MustCompile(`(?i)\bmachines?\b|マシン`):                      "service account; computer",
	regexp.MustCompile(`(?i)\bmembers?\b|メンバー`):                      "HSM",
	regexp.MustCompile(`(?i)\bledger\b|台帳`):                          "audit log",
	regexp.MustCompile(`(?i)\broster\b|名簿`):                          "people",
	regexp.MustCompile(`(?i)\bproposals?\b|\ban act\b`):              "request",
	regexp.MustCompile(`(?i)\b(born|birth)\b`):                       "created",
	regexp.MustCompile(`(?i)\btokens?\b`):                            "API token, HSM token",
}

// namesInTexts are settings, commands and compounds that contain an old word.
var namesInTexts = regexp.MustCompile(
	`(?i)hsm\.members|chancery [a-z]+|--[a-z-]+|\b[a-z]+[:,=][^ ]+|(API|HSM|ID|backup|Vault|admin|short|temporary) tokens?|` +
		`ledger (ID|checkpoint)|台帳( ID|の(署名付き)?チェックポイント)`)

func TestTextsUseTheWordsOfTheTrade(t *testing.T) {
	tier.WithoutRace(t)

	files := append(Must(filepath.Glob("*/texts.*.json")), Must(filepath.Glob("texts.*.json"))...)
	if len(files) < 40 {
		t.Fatalf("%d files of texts were found", len(files))
	}

	for _, file := range files {
		var texts map[string]string
		if err := json.Unmarshal(Must(os.ReadFile(file)), &texts); err != nil {
			t.Fatal(err)
		}

		for key, text := range texts {
			if strings.HasPrefix(key, "synonyms.") { // they are searched, and never shown
				continue
			}
			for old, better := range oldWords {
				if word := old.FindString(namesInTexts.ReplaceAllString(text, "")); word != "" {
					t.Errorf("%s: %s says %q; write: %s", file, key, word, better)
				}
			}
		}
	}
}
