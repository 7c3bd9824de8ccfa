package structure_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// In "if x = y; cond", a reader takes the assignment for conditional, unless cond tests x.
func TestIfTestsWhatItAssigns(t *testing.T) {
	eachGoFile(t, func(name, text string) {
		if strings.HasSuffix(name, "_test.go") || within(name, "test") {
			return
		}

		files := token.NewFileSet()
		f, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}

		for n := range ast.Preorder(f) {
			if s, ok := n.(*ast.IfStmt); ok && hidesAssignment(s) {
				t.Errorf("%s: the condition does not test what the if assigns; make that a statement of its own", files.Position(s.Pos()))
			}
		}
	})
}

func hidesAssignment(s *ast.IfStmt) bool {
	assignment, ok := s.Init.(*ast.AssignStmt)
	if !ok || assignment.Tok == token.DEFINE { // a new variable ends with the if
		return false
	}

	assigned := map[string]bool{}
	for _, target := range assignment.Lhs {
		assigned[types.ExprString(target)] = true
	}

	for n := range ast.Preorder(s.Cond) {
		if e, ok := n.(ast.Expr); ok && assigned[types.ExprString(e)] {
			return false
		}
	}

	return true
}
