package main

import (
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// source is a parsed file of the product.
type source struct {
	name   string
	text   []byte
	syntax *ast.File
	lines  *token.File
}

// parseTrees parses the product's files in some folders. Packages whose name ends in "test" are fixtures.
func parseTrees(root fs.FS, folders []string) ([]*source, error) {
	var files []*source
	positions := token.NewFileSet()

	visit := func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		isFixture := strings.HasSuffix(name, "test") && entry.Name() != "attest"
		if entry.IsDir() && (isFixture || entry.Name() == "testdata") {
			return fs.SkipDir
		}
		if path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") || entry.Name() == "testhooks.go" {
			return nil
		}

		text, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		if !isBuilt(text) {
			return nil
		}

		syntax, err := parser.ParseFile(positions, name, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}

		files = append(files, &source{name: name, text: text, syntax: syntax, lines: positions.File(syntax.Pos())})
		return nil
	}

	for _, folder := range folders {
		if err := fs.WalkDir(root, folder, visit); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// isBuilt reports whether the tests compile a file, by the build constraint in its first line.
func isBuilt(text []byte) bool {
	firstLine, _, _ := strings.Cut(string(text), "\n")
	condition, err := constraint.Parse(firstLine)
	if err != nil {
		return true // the line is not a constraint
	}
	return condition.Eval(func(tag string) bool { return slices.Contains([]string{"linux", "unix", "cgo", "failpoint"}, tag) })
}
