package messages

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestJapanese(t *testing.T) {
	for _, c := range [][2]string{
		{"", ""},
		{"a vendor's text: CKR_X; more", "a vendor's text: CKR_X; more"},
		{`bad-name: names: "a..b" is not a DNS name: it has an empty label or a trailing dot`,
			`bad-name: names: "a..b" は有効な DNS 名ではありません。空のラベルがあるか、末尾がドットです`},
		{`there is no issuer "x: no such key; {1}"`, `発行者 "x: no such key; {1}" は存在しません`},
		{"worker ended: exit code 4: PIN was not accepted", "ワーカーが終了しました: 終了コード 4: PIN が拒否されました"},
		{"reconnect it, then chancery doctor --hsm a", "再接続して chancery doctor --hsm a を実行してください"},
	} {
		if got := Japanese(c[0]); got != c[1] {
			t.Errorf("%s\ngot  %s\nwant %s", c[0], got, c[1])
		}
	}
}

// No entry hides another, or loses a value.
func TestEveryEntry(t *testing.T) {
	for _, e := range catalogue() {
		n, want := 0, e.japanese
		message := verb.ReplaceAllStringFunc(e.english, func(v string) string {
			n++
			place, value := fmt.Sprintf("{%d}", n), strconv.Itoa(700+n)
			if strings.HasSuffix(v, "q") {
				value = strconv.Quote(value)
			}
			if !strings.Contains(want, place) {
				t.Errorf("%q lacks %s", e.japanese, place)
			}

			want = strings.ReplaceAll(want, place, value)
			return value
		})

		if got := Japanese("field: " + message); got != "field: "+want || strings.Contains(want, "{") {
			t.Errorf("%s\ngot  %s\nwant %s", message, got, want)
		}
	}
}

var (
	wrapping = regexp.MustCompile(`^(?:%w: |; )|: %w$`)
	prose    = regexp.MustCompile(`[a-z]{2} [a-z]{2}`)
	command  = regexp.MustCompile(`^(?:chancery|sudo chancery-hsm|sudo systemctl|pkcs11-tool|free|timedatectl) `)
)

// wording returns a string literal, or a sum that has one, as a format string.
func wording(n ast.Node) (text string, ok bool) {
	switch n := n.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(n.Value); err == nil {
			return text, true
		}
	case *ast.BinaryExpr:
		left, l := wording(n.X)
		if right, r := wording(n.Y); n.Op == token.ADD && (l || r) {
			return left + right, true
		}
	}

	return "%s", false
}

// needsEntry reports whether a text in a file is a refusal that the console can meet, a cause or a remedy.
func needsEntry(file string, parent ast.Node, text string) bool {
	if !prose.MatchString(text) || command.MatchString(text) {
		return false
	}

	switch p := parent.(type) {
	case *ast.CallExpr:
		called := types.ExprString(p.Fun)
		if strings.Contains(file, "ops/keys/") {
			return called == "refusal.New" || called == "say" || called == "refuse"
		}
		if strings.Contains(file, "admin/workload/") && (called == "deny" || strings.HasSuffix(called, ".because")) {
			return true
		}
		isOfSigning := strings.Contains(file, "/signing/") || strings.Contains(file, "/formats/")
		return called == "refusal.New" && !isOfSigning || called == "healthcheck.Say"
	case *ast.KeyValueExpr:
		return types.ExprString(p.Key) == "Remedy" || strings.HasSuffix(file, "drift/drift.go")
	}

	return strings.HasSuffix(file, "returncodes.go")
}

func TestCatalogueFollowsTheSource(t *testing.T) {
	used := map[string]bool{}
	for _, e := range catalogue() {
		used[e.english] = false
	}

	read := func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}

		tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}

		ast.PreorderStack(tree, nil, func(n ast.Node, above []ast.Node) bool {
			text, ok := wording(n)
			if !ok {
				return true
			}

			text = wrapping.ReplaceAllString(text, "")
			if _, known := used[text]; known {
				used[text] = true
			} else if needsEntry(file, above[len(above)-1], text) {
				t.Errorf("%s: add a translation of %q", file, text)
			}

			return false
		})

		return nil
	}

	const sources = "acme admin ca cmd/internal/server hsmstore internal/dn internal/jsondoc ops/requests internal/period " +
		"ops/setup ops/cas ops/health ops/keys internal/yamlfile kms signing web/console " +
		"enrol sshca internal/textfile web/bodies feature formats api/rbac"
	for dir := range strings.FieldsSeq(sources) {
		if err := filepath.WalkDir("../../../"+dir, read); err != nil {
			t.Fatal(err)
		}
	}

	for text, found := range used {
		if !found {
			t.Errorf("the source no longer says %q; change or remove its entry", text)
		}
	}
}

func FuzzJapanese(f *testing.F) {
	f.Add(`"a" is not a DNS name: it is fenced; no such key`)
	f.Add(strings.Repeat("fenced: ", 15))
	f.Fuzz(func(t *testing.T, message string) {
		got := Japanese(message)
		if utf8.ValidString(message) && !utf8.ValidString(got) || got != message && len(got) == utf8.RuneCountInString(got) {
			t.Errorf("%q became %q, want it unchanged, or Japanese in valid UTF-8", message, got)
		}
	})
}

// A pattern would take the semicolon in the value for the end of a clause.
func TestFormatIsTranslatedWhateverItsValues(t *testing.T) {
	const format = "service account %s is already revoked"

	got, known := JapaneseFormat(format, []any{"a; b"})
	if want := strings.Replace(Japanese(fmt.Sprintf(format, "x")), "x", "a; b", 1); !known || got != want {
		t.Errorf("JapaneseFormat = %q, %v, want %q", got, known, want)
	}
	if got, known := JapaneseFormat("no such %s", []any{"key"}); known {
		t.Errorf("JapaneseFormat(an unknown format) = %q, want false", got)
	}
}
