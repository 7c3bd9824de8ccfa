package messages

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"

	"chancery/hsmstore/protocol"
)

const repository = "../../../"

// sources are the folders whose texts the console can show.
const sources = "acme admin api/rbac ca cmd/internal/server enrol feature formats hsmstore internal kms ops signing sshca " +
	"web/bodies web/console"

// literal is a constant text in the product's source.
type literal struct {
	file, text string
	parent     ast.Node

	// These are set if it is an argument of a call.
	called   string // with its package
	position int
	values   int // the number of arguments after it; -1: not known
}

// constants are those that texts are joined with.
var constants = map[string]string{"protocol.NextDoctor": protocol.NextDoctor, "protocol.NextSlots": protocol.NextSlots}

// constantText returns the value of a string literal, or of a sum of them.
func constantText(n ast.Node) (text string, ok bool) {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(n.Value)
		return text, err == nil
	case *ast.SelectorExpr:
		text, ok = constants[types.ExprString(n)]
		return text, ok
	case *ast.BinaryExpr:
		left, isLeftConstant := constantText(n.X)
		right, isRightConstant := constantText(n.Y)
		return left + right, n.Op == token.ADD && isLeftConstant && isRightConstant
	}
	return "", false
}

func literalsOf(file string, tree *ast.File) (all []literal) {
	ast.PreorderStack(tree, nil, func(n ast.Node, above []ast.Node) bool {
		text, isConstant := constantText(n)
		if !isConstant {
			return true
		}

		l := literal{file: file, text: text, parent: above[len(above)-1]}
		if call, isCall := l.parent.(*ast.CallExpr); isCall {
			l.called = types.ExprString(call.Fun)
			if !strings.Contains(l.called, ".") {
				l.called = tree.Name.Name + "." + l.called
			}
			l.position = slices.Index(call.Args, n.(ast.Expr))
			l.values = len(call.Args) - l.position - 1
			if call.Ellipsis.IsValid() {
				l.values = -1
			}
		}

		all = append(all, l)
		return false
	})
	return all
}

func literalsInTheSource(t *testing.T) (all []literal) {
	read := func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}

		tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		all = append(all, literalsOf(strings.TrimPrefix(filepath.ToSlash(file), repository), tree)...)
		return nil
	}

	for dir := range strings.FieldsSeq(sources) {
		if err := filepath.WalkDir(repository+dir, read); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// isForm reports whether a literal is the form of a phrase.
func (l literal) isForm() bool {
	switch l.called {
	case "phrase.Of", "phrase.Form", "phrase.Errorf", "request.Fact", "request.Warning":
		return l.position == 0
	case "phrase.Count":
		return l.position == 1 || l.position == 2
	}
	return false
}

// keepsItsValues reports whether a literal is a format that is kept apart from its values, so that it can be translated.
func (l literal) keepsItsValues() bool {
	return l.isForm() || slices.Contains([]string{
		"refusal.New", "connect.Refuse", "kms.Refuse", "keys.refuse", "sshca.deny", "adopt.bad",
		"validation.failure", "validation.transientFailure",
	}, l.called)
}

// needsTranslation reports whether a literal is a phrase, a refusal that the console can meet, a cause or a remedy.
func (l literal) needsTranslation() bool {
	if l.isForm() {
		withoutVerbs := strings.NewReplacer("%s", "", "%v", "", "%w", "").Replace(l.text)
		return strings.ContainsFunc(withoutVerbs, unicode.IsLetter)
	}

	firstWord, rest, _ := strings.Cut(l.text, " ")
	isCommand := slices.Contains([]string{"chancery", "sudo", "pkcs11-tool", "free"}, firstWord)
	if isCommand || !strings.ContainsFunc(rest, unicode.IsLetter) {
		return false
	}

	switch l.parent.(type) {
	case *ast.CallExpr:
		isOfSigning := strings.HasPrefix(l.file, "signing/") || strings.HasPrefix(l.file, "formats/")
		return l.called == "refusal.New" && l.position == 2 && !isOfSigning || l.called == "keys.refuse"
	case *ast.KeyValueExpr:
		return strings.HasSuffix(l.file, "drift/drift.go")
	case *ast.CompositeLit:
		return strings.HasSuffix(l.file, "returncodes.go")
	}
	return false
}

func TestCatalogueFollowsTheSource(t *testing.T) {
	reached := map[string]bool{}
	for _, l := range literalsInTheSource(t) {
		verbs, valid := verbsOf(l.text)
		if len(verbs) == 0 || l.keepsItsValues() {
			reached[l.text] = true
		}

		if l.needsTranslation() && catalogue()[l.text] == "" {
			t.Errorf("%s: add a translation of %q", l.file, l.text)
		}

		// go vet does not know that these take a format.
		takesValues := l.isForm() && (l.called == "phrase.Of" || l.called == "request.Warning")
		if takesValues && l.values >= 0 && (!valid || len(verbs) != l.values) {
			t.Errorf("%s: %q has %d values, want one for each verb", l.file, l.text, l.values)
		}
	}

	for english := range catalogue() {
		if !reached[english] {
			t.Errorf("nothing in the source can be translated by %q; change or remove its entry", english)
		}
	}
}
