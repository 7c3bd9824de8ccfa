package structure_test

import (
	"encoding/json/v2"
	"go/ast"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/manual"
)

// jargon has the manual's word for each word that people must not read.
var jargon = map[string]string{
	"cure":         "remedy",
	"ledger":       "audit log",
	"ceiling":      "signing limit",
	"warrant":      "signed approval",
	"roster":       "users",
	"member":       "HSM",
	"backup token": "backup HSM",
	"台帳":           "監査ログ",
	"バックアップトークン":   "バックアップ HSM",
}

// namesToType stand among the words of a sentence. Other names are told by their form, as --ledger and hsm.members are.
var namesToType = []string{
	"hsm ceilings",                      // a command
	"--ledger ID ledger",                // a folder of an export
	"deny, members", "(P-256), members", // a field of a ceremony
	"The label member",                         // of a metric
	"hsm MEMBER", "HSM MEMBER", "fence MEMBER", // the doctor fills in the name
}

// storedTexts are written or compared byte for byte. Each begins like this, in the file or folder that is its key.
var storedTexts = map[string][]string{
	"hsmstore/coordinator.go":        {"acts on keys or members"}, // the name of a lock among nodes
	"hsmstore/key_destroy.go":        {"member %s token %s"},
	"hsmstore/protocol/statelog":     {"ledger ", "roster "},
	"verifier/evidence/decisions.go": {"HSM or backup token", "backup token changed"},
}

// withOtherMembers are where a member is of a JSON object, an archive or a group.
var withOtherMembers = []string{"acme/jws.go", "formats/openpgp", "verifier/check/userlist.go", "verifier/policy", "web/compat/gateway"}

var (
	sqlStatement = regexp.MustCompile(`\b(SELECT|INSERT|UPDATE|DELETE|CREATE|FROM|WHERE) `)

	// nameByForm matches a quoted word, a flag, and words that punctuation joins.
	nameByForm = regexp.MustCompile("[\"`]\\w+[\"`]|[-/]*\\w+(?:[-./=]+[\\w%]+)+|[-/]\\w+|\\w+[/=]")
)

// jargonIn returns the words of a text that are jargon, in the singular. One word alone is a name, and no sentence.
func jargonIn(text string) (found []string) {
	if len(strings.Fields(text)) < 2 || sqlStatement.MatchString(text) {
		return nil
	}

	for _, name := range namesToType {
		text = strings.ReplaceAll(text, name, " ")
	}
	text = strings.ToLower(nameByForm.ReplaceAllString(text, " "))

	for word, pattern := range jargonPatterns {
		if pattern.MatchString(text) {
			found = append(found, word)
		}
	}
	slices.Sort(found)
	return found
}

var jargonPatterns = func() map[string]*regexp.Regexp {
	patterns := map[string]*regexp.Regexp{}
	for word := range jargon {
		patterns[word] = regexp.MustCompile(`(?:^|\W)` + word + `s?(?:\W|$)`)
	}
	return patterns
}()

func TestJargonIsToldFromNames(t *testing.T) {
	for text, want := range map[string][]string{
		"Ledger ID: %x":                                {"ledger"},
		"cure: add members":                            {"cure", "member"},
		"the Backup token far":                         {"backup token"},
		"secure, and remember":                         nil,
		`--ledger, hsm.members, ledger_head, "roster"`: nil,
		"GET /ledger/tile, or change-roster":           nil,
		"run chancery hsm ceilings show --hsm MEMBER":  nil,
	} {
		expect.Equal(t, "the jargon in "+text, jargonIn(text), want)
	}
}

func isStoredText(file, text string) bool {
	isThis := func(beginning string) bool { return strings.HasPrefix(text, beginning) }
	return slices.ContainsFunc(storedTexts[file], isThis) || slices.ContainsFunc(storedTexts[path.Dir(file)], isThis)
}

func TestMessagesUseTheWordsOfTheManual(t *testing.T) {
	eachGoFile(t, func(name, source string) {
		if strings.HasSuffix(name, "_test.go") || within(name, "test") {
			return
		}
		hasOtherMembers := slices.ContainsFunc(withOtherMembers, func(place string) bool { return within(name, place) })

		ast.Inspect(parse(t, name, source), func(n ast.Node) bool {
			if _, isField := n.(*ast.Field); isField { // its tag has names
				return false
			}
			expr, isExpr := n.(ast.Expr)
			if !isExpr || stringOf(expr) == "" {
				return true
			}

			text := stringOf(expr)
			for _, word := range jargonIn(text) {
				if !isStoredText(name, text) && (word != "member" || !hasOtherMembers) {
					t.Errorf("%s: write %q instead of %q in %.200q", name, jargon[word], word, text)
				}
			}
			return false
		})
	})
}

func TestConsoleUsesTheWordsOfTheManual(t *testing.T) {
	names, err := fs.Glob(manual.Repository, "web/console/*/*.json")
	if err != nil || len(names) == 0 {
		t.Fatalf("the console's texts are %v, %v; want some files", names, err)
	}

	for _, name := range append(names, "web/console/texts.en.json", "web/console/texts.ja.json") {
		var texts map[string]string
		if err := json.Unmarshal([]byte(manual.Read(t, name)), &texts); err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		for key, text := range texts {
			if strings.HasPrefix(key, "synonyms.") { // what users may search for
				continue
			}
			for _, word := range jargonIn(text + " .") { // Japanese has no spaces
				t.Errorf("%s: write %q instead of %q in %q", name, jargon[word], word, text)
			}
		}
	}
}
