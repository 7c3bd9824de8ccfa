package structure_test

import (
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"path"
	"strings"
	"testing"
	"unicode/utf8"

	"chancery/test/kit/manual"
	"chancery/test/kit/tier"
)

// maxColumns is the width of a line, in tests too. A tab counts four.
const maxColumns = 140

// Above these sizes a package or a type of the product probably has more than one responsibility. They are a reason to look, not
// a limit: a limit is met by packing lines and by writing functions in place of methods, which makes the code worse.
const (
	manyPackageLines     = 9000 // neither blank lines nor comments count
	manyTypeMethods      = 60
	manyInterfaceMethods = 10
)

// reasons says why a package ("folder") or a type ("folder.Name") is one thing despite its size, which silences its warning.
var reasons = map[string]string{
	"audit.Ledger": "it is one sequence of entries: appending, checkpoints and proofs must all see the same tree",

	"cmd/internal/server.openCA":    "it embeds the storage, whose methods count; its own only wire other packages together",
	"cmd/internal/server.servingCA": "it embeds the two stages before it, whose methods count; each feature's are in a file of its name",

	"dbstore/tables.Store":                 "it embeds the core, and adds one accessor for each noun",
	"dbstore/tables.ledgerAndCertificates": "it only joins two readers, for the verifier that needs both",

	"ops/replay.run": "it has a method for each kind of entry, which must see keys, HSMs and requests as earlier entries left them",

	"test/kit/catest.Faulty":   "it embeds the storage that it makes fail",
	"test/kit/kmstest.Fixture": "it embeds the service under test",
	"test/kit/kmstest.Gateway": "it embeds the fixture",

	"hsmstore/worker/internal/keyops.Token": "it is one session on one token, and its methods are all that a ceremony can do there",
}

// eachGoFile calls fn with the path and text of every Go file of the repository.
func eachGoFile(t *testing.T, fn func(name, text string)) {
	t.Helper()
	for _, name := range manual.GoFiles(t) {
		fn(name, manual.Read(t, name))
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

// TestSizes warns of what is large without a written reason. It fails only for a reason that is no longer needed.
func TestSizes(t *testing.T) {
	lines, index := map[string]int{}, typeIndex{}
	eachGoFile(t, func(name, text string) {
		if strings.HasSuffix(name, "_test.go") || path.Base(name) == "testhooks.go" {
			return
		}
		lines[path.Dir(name)] += linesOfCode(text)
		index.add(path.Dir(name), parse(t, name, text))
	})

	large := map[string]bool{}
	check := func(name string, n, many int, what string) {
		large[name] = n > many
		if large[name] && reasons[name] == "" {
			tier.Warn(t, "%s has %d %s, more than %d: cut it by responsibility, or say why not in test/structure/aims_test.go",
				name, n, what, many)
		}
	}
	for dir, n := range lines {
		check(dir, n, manyPackageLines, "lines of code")
	}
	for name, typ := range index {
		many := manyTypeMethods
		if typ.isInterface {
			many = manyInterfaceMethods
		}
		check(name, index.countMethods(name), many, "methods")
	}

	for name := range reasons {
		if !large[name] {
			t.Errorf("%s is not large any more: delete its reason", name)
		}
	}
}

func TestSizesCountCodeAndFunctionsInPlaceOfMethods(t *testing.T) {
	const text = `package p

// T is a struct.
type T struct{}

type N int // a comment after code

/*
A block.
*/
func (T) method()                          {}
func first(t *T)                           {}
func afterContext(c context.Context, t T)  {}
func second(n int, t *T)                   {}
func third(a, b context.Context, t *T)     {}
func ofNumber(n N)                         {}
func ofAnotherPackage(t *context.Deadline) {}
`
	if got := linesOfCode(text); got != 10 {
		t.Errorf("linesOfCode = %d, want 10", got)
	}

	index := typeIndex{}
	index.add("p", parse(t, "p.go", text))
	for name, want := range map[string]int{"p.T": 3, "p.N": 0} {
		if got := index.countMethods(name); got != want {
			t.Errorf("countMethods(%s) = %d, want %d", name, got, want)
		}
	}
}

func parse(t *testing.T, name, text string) *ast.File {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// linesOfCode counts the lines that have more than a comment, so that paragraphs and explanations cost nothing.
func linesOfCode(text string) int {
	file := token.NewFileSet().AddFile("", -1, len(text))
	var tokens scanner.Scanner
	tokens.Init(file, []byte(text), nil, 0)

	lines := map[int]bool{}
	for {
		pos, kind, literal := tokens.Scan()
		if kind == token.EOF {
			return len(lines)
		}
		if kind == token.SEMICOLON { // the scanner inserts most of them, as line ends
			continue
		}

		for more := range strings.Count(literal, "\n") + 1 { // a raw string can span lines
			lines[file.Line(pos)+more] = true
		}
	}
}

// typeIndex has our types by "folder.Name".
type typeIndex map[string]*namedType

type namedType struct {
	isInterface, isStruct bool
	methods, embeds       []string
	functions             []string // of its own package, that take it as a method takes its receiver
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
			} else if subject := subjectOf(dir, f, n); subject != "" {
				typ := x.get(subject)
				typ.functions = append(typ.functions, n.Name.Name)
			}
			return false

		case *ast.TypeSpec:
			typ := x.get(dir + "." + n.Name.Name)
			var fields []*ast.Field
			switch def := n.Type.(type) {
			case *ast.StructType:
				fields, typ.isStruct = def.Fields.List, true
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

// subjectOf returns the type of a function's first parameter, or of its second after a context, if that can be a type of the
// function's own package. Otherwise it returns "".
func subjectOf(dir string, f *ast.File, fn *ast.FuncDecl) string {
	params := fn.Type.Params.List
	if len(params) > 0 && len(params[0].Names) < 2 && types.ExprString(params[0].Type) == "context.Context" {
		params = params[1:]
	}
	if len(params) == 0 {
		return ""
	}

	name := typeName(dir, f, params[0].Type)
	if !strings.HasPrefix(name, dir+".") {
		return ""
	}
	return name
}

// countMethods counts the methods of a type, and for a struct also the functions that stand in for methods.
func (x typeIndex) countMethods(name string) int {
	methods := map[string]bool{}
	x.collect(name, methods, map[string]bool{})

	if !x[name].isStruct {
		return len(methods)
	}
	return len(methods) + len(x[name].functions)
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
