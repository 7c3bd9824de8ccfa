package main

import (
	"go/ast"
	"go/token"
	"path"
	"slices"
)

// check is a condition that leads to a refusal. In "if a || b", a and b are two checks.
type check struct {
	file      *source
	condition ast.Expr
}

func (c check) isIn(place string) bool {
	return mutation{disabledCheck, c.file, c.condition}.isIn(place)
}

// alternatives splits a condition at its outermost || operators.
func (c check) alternatives() []check {
	either, ok := ast.Unparen(c.condition).(*ast.BinaryExpr)
	if !ok || either.Op != token.LOR {
		return []check{c}
	}
	return append(check{c.file, either.X}.alternatives(), check{c.file, either.Y}.alternatives()...)
}

// findChecks returns the security checks of some files, in the order of the source.
func findChecks(files []*source) []check {
	shorthands := map[string][]string{} // by folder
	for _, file := range files {
		dir := path.Dir(file.name)
		shorthands[dir] = append(shorthands[dir], packageShorthands(file.syntax)...)
	}

	var all []guard
	checkers := map[string]bool{}
	for _, file := range files {
		for _, declaration := range file.syntax.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if !ok {
				continue
			}

			names := slices.Concat(denials, shorthands[path.Dir(file.name)], localShorthands(function))
			for _, g := range guardsOf(file, function) {
				onlyChecks := slices.ContainsFunc(gatekeepers, g.isIn) || verification.MatchString(function.Name.Name)
				g.refuses = mentions(g.exit, oneOf(names)) || g.rejectsCredential() || onlyChecks && g.createsError()
				if g.refuses && checker.MatchString(function.Name.Name) {
					checkers[function.Name.Name] = true
				}
				all = append(all, g)
			}
		}
	}

	var checks []check
	for _, g := range all {
		callsChecker := g.fails() && g.calls(func(name string) bool { return checkers[name] })
		if g.refuses || callsChecker {
			checks = append(checks, g.alternatives()...)
		}
	}
	return checks
}

// packageShorthands returns the variables and one-statement functions of a file that stand for a denial.
func packageShorthands(file *ast.File) (names []string) {
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.FuncDecl:
			if node.Recv == nil && returnsDenial(node.Body) {
				names = append(names, node.Name.Name)
			}
		case *ast.ValueSpec:
			if len(node.Values) == 1 && isSentinel(node.Names[0].Name) && mentions(node.Values[0], oneOf(denials)) {
				names = append(names, node.Names[0].Name)
			}
		}
	}
	return names
}

// localShorthands returns the closures of a function that stand for a denial.
func localShorthands(function *ast.FuncDecl) (names []string) {
	for node := range ast.Preorder(function) {
		assignment, ok := node.(*ast.AssignStmt)
		if !ok {
			continue
		}
		if closure, ok := assignment.Rhs[0].(*ast.FuncLit); ok && returnsDenial(closure.Body) {
			names = append(names, lastName(assignment.Lhs[0]))
		}
	}
	return names
}

func returnsDenial(body *ast.BlockStmt) bool {
	if body == nil || len(body.List) != 1 {
		return false
	}
	exit, ok := body.List[0].(*ast.ReturnStmt)
	return ok && mentions(exit, oneOf(denials))
}

func oneOf(names []string) func(string) bool {
	return func(name string) bool { return slices.Contains(names, name) }
}
