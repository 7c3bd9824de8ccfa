package manual

import (
	"go/ast"
	"io/fs"
	"path"
	"reflect"
	"strings"
	"testing"
)

// Field is a field of a document that people write, such as the configuration file or a policy.
type Field struct {
	Name     string // as it is written
	Type     string // in words, such as "list of text"
	Text     string // Markdown
	Struct   string // the Go type of the objects in it, if that has a name
	Step     string // what comes between its name and those of Children: "", "[]" or ".NAME"
	Children []Field
}

// declared is a type as the source has it.
type declared struct {
	expr    ast.Expr
	comment string
	file    *ast.File
	folder  string
}

// Document returns the description and the fields of a Go struct, given as FOLDER.NAME. tag is json or yaml.
func Document(t *testing.T, goType, tag string) (about string, fields []Field) {
	t.Helper()

	folder, name, _ := strings.Cut(goType, ".")
	reader := fieldReader{t: t, tag: tag, packages: map[string]map[string]declared{}}
	found, exists := reader.types(folder)[name]
	if !exists {
		t.Fatalf("there is no type %s", goType)
	}
	return Describe(t, name, found.comment), reader.shape(found).Children
}

type fieldReader struct {
	t        *testing.T
	tag      string
	packages map[string]map[string]declared
}

// types returns the types of a package. It has none if the package is not ours.
func (r fieldReader) types(folder string) map[string]declared {
	if types, read := r.packages[folder]; read {
		return types
	}

	types := map[string]declared{}
	names, _ := fs.Glob(Repository, folder+"/*.go") // the pattern is valid
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}

		file := Parse(r.t, name)
		for _, declaration := range file.Decls {
			group, isGroup := declaration.(*ast.GenDecl)
			if !isGroup {
				continue
			}
			for _, spec := range group.Specs {
				if spec, isType := spec.(*ast.TypeSpec); isType {
					types[spec.Name.Name] = declared{expr: spec.Type, comment: group.Doc.Text(), file: file, folder: folder}
				}
			}
		}
	}

	r.packages[folder] = types
	return types
}

// typeWords has the types that are not looked up. All others that are no list, map or object are written as text.
var typeWords = map[string]string{
	"bool": "boolean", "int": "number", "int64": "number", "uint": "number", "uint32": "number", "uint64": "number",
	"Duration": "duration",
}

// shape returns a field that has a type, without its name and text.
func (r fieldReader) shape(d declared) Field {
	with := func(expr ast.Expr) declared { return declared{expr: expr, file: d.file, folder: d.folder} }

	switch expr := d.expr.(type) {
	case *ast.StarExpr:
		return r.shape(with(expr.X))
	case *ast.Ident:
		return r.named(d.folder, expr.Name)
	case *ast.SelectorExpr:
		return r.named(importedFolder(d.file, expr.X.(*ast.Ident).Name), expr.Sel.Name)
	case *ast.ArrayType:
		if element, isName := expr.Elt.(*ast.Ident); isName && element.Name == "byte" {
			return Field{Type: "text"}
		}
		field := r.shape(with(expr.Elt))
		field.Type = "list"
		field.Step = "[]" + field.Step
		return field
	case *ast.MapType:
		field := r.shape(with(expr.Value))
		field.Type = "map"
		field.Step = ".NAME" + field.Step
		return field
	case *ast.StructType:
		if children := r.fields(d, expr); len(children) > 0 {
			return Field{Type: "object", Children: children}
		}
	}

	return Field{Type: "text"}
}

func (r fieldReader) named(folder, name string) Field {
	if word, known := typeWords[name]; known {
		return Field{Type: word}
	}

	found, ours := r.types(folder)[name]
	if !ours {
		return Field{Type: "text"}
	}

	field := r.shape(found)
	if field.Type == "number" {
		field.Type = "text" // an enumeration
	}
	if field.Struct == "" {
		field.Struct = folder + "." + name
	}
	return field
}

func (r fieldReader) fields(d declared, object *ast.StructType) (fields []Field) {
	for _, member := range object.Fields.List {
		inner := declared{expr: member.Type, file: d.file, folder: d.folder}

		tag := ""
		if member.Tag != nil {
			tag = reflect.StructTag(strings.Trim(member.Tag.Value, "`")).Get(r.tag)
		}
		name, _, _ := strings.Cut(tag, ",")

		switch {
		case len(member.Names) == 0 && name == "":
			fields = append(fields, r.shape(inner).Children...)
		case name != "" && name != "-":
			field := r.shape(inner)
			field.Name = name
			field.Text = Describe(r.t, member.Names[0].Name, member.Doc.Text())
			fields = append(fields, field)
		}
	}

	return fields
}

func importedFolder(file *ast.File, name string) string {
	for _, imported := range file.Imports {
		importPath := strings.Trim(imported.Path.Value, `"`)
		renamed := imported.Name != nil && imported.Name.Name == name
		if renamed || imported.Name == nil && path.Base(importPath) == name {
			return strings.TrimPrefix(importPath, "chancery/")
		}
	}
	return name
}

// FieldTable writes tables of fields. It lists the fields of each Go type once, and refers to that place afterwards.
type FieldTable struct {
	listed map[string]string // the path of the field, by its Go type
}

// Of returns the table of some fields and of all that are below them. prefix is the path of their parent, with its dot.
func (f *FieldTable) Of(prefix string, fields []Field) string {
	return Heading("Field", "Type", "Description") + f.rows(prefix, fields)
}

func (f *FieldTable) rows(prefix string, fields []Field) string {
	if f.listed == nil {
		f.listed = map[string]string{}
	}

	var b strings.Builder
	for _, field := range fields {
		name := prefix + field.Name
		if earlier, listed := f.listed[field.Struct]; listed {
			b.WriteString(Row("`"+name+"`", field.Type, OneLine(field.Text)+" Same fields as `"+earlier+"`."))
			continue
		}

		if field.Struct != "" && len(field.Children) > 0 {
			f.listed[field.Struct] = name
		}
		b.WriteString(Row("`"+name+"`", field.Type, OneLine(field.Text)))
		b.WriteString(f.rows(name+field.Step+".", field.Children))
	}

	return b.String()
}
