package messages

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// formsInTheSource returns the literals that are given to package phrase as forms, with a file that has each.
func formsInTheSource(t *testing.T) map[string]string {
	forms := map[string]string{}
	read := func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}

		for n := range ast.Preorder(tree) {
			for _, argument := range formArguments(tree.Name.Name, n) {
				if text, isLiteral := wording(argument); isLiteral && text != "%s" {
					forms[text] = file
				}
			}
		}
		return nil
	}

	for dir := range strings.FieldsSeq("acme admin/requesters enrol feature internal/phrase kms ops signing sshca web/console") {
		if err := filepath.WalkDir("../../../"+dir, read); err != nil {
			t.Fatal(err)
		}
	}
	return forms
}

func formArguments(inPackage string, n ast.Node) []ast.Expr {
	call, isCall := n.(*ast.CallExpr)
	if !isCall {
		return nil
	}

	called := types.ExprString(call.Fun)
	if !strings.Contains(called, ".") {
		called = inPackage + "." + called
	}

	switch called {
	case "phrase.Of", "phrase.Form", "request.Fact", "request.Warning":
		return call.Args[:1]
	case "phrase.Count":
		return call.Args[1:3]
	}
	return nil
}

func TestPhrasesFollowTheSource(t *testing.T) {
	used := formsInTheSource(t)
	for form, file := range used {
		if japaneseForms()[form] == "" {
			t.Errorf("%s: add a translation of %q to phrases/ja.json", file, form)
		}
	}
	for form := range japaneseForms() {
		if used[form] == "" {
			t.Errorf("the source no longer says %q; change or remove its entry", form)
		}
	}
}

func TestNoTranslatedPhraseLosesAValue(t *testing.T) {
	for english, japanese := range japaneseForms() {
		var values []any
		for i := range strings.Count(english, "%s") {
			values = append(values, fmt.Sprintf("<%d>", i))
		}

		text := fmt.Sprintf(japanese, values...)
		for _, value := range values {
			if !strings.Contains(text, value.(string)) {
				t.Errorf("%q lacks the value %s of %q", text, value, english)
			}
		}
		if strings.Contains(text, "%") {
			t.Errorf("%q has other values than %q", text, english)
		}
	}
}
