package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

// GoFiles returns the paths of all Go files of the repository, in order.
func GoFiles(t *testing.T) (names []string) {
	t.Helper()

	err := fs.WalkDir(Repository, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == "bin" || name == "data" || name == ".git"):
			return fs.SkipDir
		case path.Ext(name) == ".go":
			names = append(names, name)
		}
		return nil
	})
	if err != nil || len(names) == 0 {
		t.Fatalf("%d Go files, %v", len(names), err)
	}
	return names
}

// Parse returns the syntax of a Go file, with its comments.
func Parse(t *testing.T, name string) *ast.File {
	t.Helper()

	file, err := parser.ParseFile(token.NewFileSet(), name, Read(t, name), parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// Value is a constant or variable at the top level of a file.
type Value struct {
	Name    string
	Type    ast.Expr // nil if it is not written
	Value   ast.Expr
	Comment string // beside it, or else above it
}

// Values returns the constants and variables of a file that have a value.
func Values(t *testing.T, name string) (values []Value) {
	t.Helper()

	for _, declaration := range Parse(t, name).Decls {
		group, isGroup := declaration.(*ast.GenDecl)
		if !isGroup {
			continue
		}

		for _, spec := range group.Specs {
			value, isValue := spec.(*ast.ValueSpec)
			if !isValue || len(value.Values) != 1 {
				continue
			}

			comment := value.Doc
			if value.Comment != nil {
				comment = value.Comment
			} else if !group.Lparen.IsValid() {
				comment = group.Doc
			}
			values = append(values, Value{Name: value.Names[0].Name, Type: value.Type, Value: value.Values[0], Comment: comment.Text()})
		}
	}

	return values
}

var linkingVerb = regexp.MustCompile(`^(is sent when|reports that|is,?|are)\s`)

// Describe turns the doc comment of a Go name into Markdown that does not mention the name: "Keys lists the …" becomes
// "Lists the …". An indented block of the comment is YAML.
func Describe(t *testing.T, name, comment string) string {
	t.Helper()

	text, found := strings.CutPrefix(comment, name+" ")
	if !found {
		t.Errorf("the manual is generated from the comment of %s, which must begin with that name", name)
		return ""
	}

	letters := []rune(linkingVerb.ReplaceAllString(text, ""))
	letters[0] = unicode.ToUpper(letters[0])

	var out []string
	for paragraph := range strings.SplitSeq(strings.TrimSpace(string(letters)), "\n\n") {
		if strings.HasPrefix(paragraph, "\t") {
			out = append(out, "```yaml"+strings.ReplaceAll("\n"+paragraph, "\n\t", "\n")+"\n```")
		} else {
			out = append(out, wrap(Inline(OneLine(paragraph))))
		}
	}
	return strings.Join(out, "\n\n")
}

// OneLine joins the lines of a text.
func OneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
