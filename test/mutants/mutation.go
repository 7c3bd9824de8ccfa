package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
)

// kind is a way to break the product.
type kind string

const (
	disabledCheck   kind = "check"    // a security check lets everything pass
	shiftedBoundary kind = "boundary" // < becomes <=, >= becomes >, and so on
	droppedCall     kind = "call"     // a statement that is a call is left out
	ignoredError    kind = "error"    // err != nil is false
)

var kinds = []kind{disabledCheck, shiftedBoundary, droppedCall, ignoredError}

// mutation is one small change to one expression of the product.
type mutation struct {
	kind kind
	file *source
	expr ast.Expr
}

// position returns FILE:LINE:COLUMN.
func (m mutation) position() string { return m.file.lines.Position(m.expr.Pos()).String() }

// id is the name that the probe knows. Mutations of different kinds can have the same position.
func (m mutation) id() string { return m.position() + " " + string(m.kind) }

func (m mutation) text() string { return types.ExprString(m.expr) }

// isIn reports whether a mutation is in or below a folder, in a file, or at a position.
func (m mutation) isIn(place string) bool {
	place = path.Clean(strings.TrimSuffix(place, "/..."))
	return place == "." || strings.HasPrefix(m.position()+":", place+":") || strings.HasPrefix(m.file.name, place+"/")
}

// findMutations returns the mutations of all kinds, in the order of the source.
func findMutations(files []*source) []mutation {
	checks := map[ast.Expr]bool{}
	for _, c := range findChecks(files) {
		checks[ast.Unparen(c.condition)] = true
	}

	var found []mutation
	for _, file := range files {
		add := func(k kind, expr ast.Expr) { found = append(found, mutation{k, file, expr}) }

		ast.Inspect(file.syntax, func(node ast.Node) bool {
			if declaration, ok := node.(*ast.GenDecl); ok && declaration.Tok == token.CONST {
				return false // a constant cannot call the probe
			}

			for _, call := range callsAmong(statementsOf(node)) {
				add(droppedCall, call)
			}

			expr, _ := node.(ast.Expr)
			if checks[expr] {
				add(disabledCheck, expr)
			} else if testsForError(expr) {
				add(ignoredError, expr)
			}
			if comparison, ok := expr.(*ast.BinaryExpr); ok && comparers[comparison.Op] != "" {
				add(shiftedBoundary, expr)
			}
			return true
		})
	}

	slices.SortStableFunc(found, func(a, b mutation) int { return int(a.expr.Pos() - b.expr.Pos()) })
	return found
}

// statementsOf returns the statements of a block or a case.
func statementsOf(node ast.Node) []ast.Stmt {
	switch node := node.(type) {
	case *ast.BlockStmt:
		return node.List
	case *ast.CaseClause:
		return node.Body
	case *ast.CommClause:
		return node.Body
	}
	return nil
}

// callsAmong returns the calls that are statements of their own, and can be dropped.
func callsAmong(statements []ast.Stmt) (calls []ast.Expr) {
	for _, statement := range statements {
		expression, ok := statement.(*ast.ExprStmt)
		if !ok {
			continue
		}
		if call, ok := expression.X.(*ast.CallExpr); ok && !keptCall.MatchString(types.ExprString(call.Fun)) {
			calls = append(calls, call)
		}
	}
	return calls
}

// testsForError reports whether an expression has the form err != nil.
func testsForError(expr ast.Expr) bool {
	comparison, ok := expr.(*ast.BinaryExpr)
	return ok && comparison.Op == token.NEQ && lastName(comparison.Y) == "nil" && errorName.MatchString(lastName(comparison.X))
}

// parseKinds reads a list of kinds, separated by spaces. An empty list stands for all.
func parseKinds(list string) ([]kind, error) {
	var chosen []kind
	for name := range strings.FieldsSeq(list) {
		if !slices.Contains(kinds, kind(name)) {
			return nil, fmt.Errorf("%q is not one of the kinds %v", name, kinds)
		}
		chosen = append(chosen, kind(name))
	}

	if len(chosen) == 0 {
		return kinds, nil
	}
	return chosen, nil
}
