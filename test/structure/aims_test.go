package structure_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"
	"unicode/utf8"
)

// Above these sizes nobody keeps the whole in mind. Lines count in tests too, the rest in the product only.
const (
	maxPackageLines     = 9000
	maxTypeMethods      = 60
	maxInterfaceMethods = 10
	maxColumns          = 140 // a tab counts four
)

// exceptions names what may be larger, and why.
var exceptions = map[string]string{}

// eachGoFile calls fn with the path and text of every Go file of the repository.
func eachGoFile(t *testing.T, fn func(name, text string)) {
	t.Helper()
	root, files := os.DirFS("../.."), 0
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (name == "bin" || name == "data" || name == ".git"):
			return fs.SkipDir
		case path.Ext(name) != ".go":
			return nil
		}
		text, err := fs.ReadFile(root, name)
		fn(name, string(text))
		files++
		return err
	})
	if err != nil || files == 0 {
		t.Fatalf("%d Go files, %v", files, err)
	}
}

func TestLineWidth(t *testing.T) {
	eachGoFile(t, func(name, text string) {
		for i, line := range strings.Split(text, "\n") {
			if n := utf8.RuneCountInString(line) + 3*strings.Count(line, "\t"); n > maxColumns {
				t.Errorf("%s:%d has %d columns, at most %d are allowed", name, i+1, n, maxColumns)
			}
		}
	})
}

func TestSizes(t *testing.T) {
	lines, types := map[string]int{}, typeIndex{}
	eachGoFile(t, func(name, text string) {
		if strings.HasSuffix(name, "_test.go") {
			return
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		lines[path.Dir(name)] += strings.Count(text, "\n")
		types.add(path.Dir(name), f)
	})
	needed := map[string]bool{}
	check := func(name string, n, most int, what string) {
		if needed[name] = n > most; n > most && exceptions[name] == "" {
			t.Errorf("%s has %d %s, at most %d are allowed: split it", name, n, what, most)
		}
	}
	for dir, n := range lines {
		check(dir, n, maxPackageLines, "lines")
	}
	for name, typ := range types {
		most := maxTypeMethods
		if typ.isInterface {
			most = maxInterfaceMethods
		}
		methods := map[string]bool{}
		types.collect(name, methods, map[string]bool{})
		check(name, len(methods), most, "methods")
	}
	for name := range exceptions {
		if !needed[name] {
			t.Errorf("%s no longer needs its exception", name)
		}
	}
}

// typeIndex has our types by "folder.Name".
type typeIndex map[string]*namedType

type namedType struct {
	isInterface     bool
	methods, embeds []string
}

func (x typeIndex) get(name string) *namedType {
	if x[name] == nil {
		x[name] = &namedType{}
	}
	return x[name]
}

func (x typeIndex) add(dir string, f *ast.File) {
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv != nil {
				typ := x.get(typeName(dir, f, n.Recv.List[0].Type))
				typ.methods = append(typ.methods, n.Name.Name)
			}
			return false
		case *ast.TypeSpec:
			typ := x.get(dir + "." + n.Name.Name)
			var fields []*ast.Field
			switch def := n.Type.(type) {
			case *ast.StructType:
				fields = def.Fields.List
			case *ast.InterfaceType:
				fields, typ.isInterface = def.Methods.List, true
			}
			for _, field := range fields {
				if field.Names == nil {
					typ.embeds = append(typ.embeds, typeName(dir, f, field.Type))
				} else if typ.isInterface {
					typ.methods = append(typ.methods, field.Names[0].Name)
				}
			}
		}
		return true
	})
}

// collect adds the methods of a type and of our types that it embeds, so that embedding hides no size.
func (x typeIndex) collect(name string, methods, seen map[string]bool) {
	if x[name] == nil || seen[name] {
		return
	}
	seen[name] = true
	for _, m := range x[name].methods {
		methods[m] = true
	}
	for _, e := range x[name].embeds {
		x.collect(e, methods, seen)
	}
}

// typeName resolves a receiver or an embedded type to its key in a [typeIndex].
func typeName(dir string, f *ast.File, e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return dir + "." + e.Name
	case *ast.StarExpr:
		return typeName(dir, f, e.X)
	case *ast.IndexExpr:
		return typeName(dir, f, e.X)
	case *ast.IndexListExpr:
		return typeName(dir, f, e.X)
	case *ast.SelectorExpr:
		for _, imp := range f.Imports {
			target := strings.Trim(imp.Path.Value, `"`)
			local := path.Base(target)
			if imp.Name != nil {
				local = imp.Name.Name
			}
			if pkg, ok := e.X.(*ast.Ident); ok && pkg.Name == local {
				return strings.TrimPrefix(target, "chancery/") + "." + e.Sel.Name
			}
		}
	}
	return ""
}
