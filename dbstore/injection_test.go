package dbstore_test

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/acme"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
)

// WEB-08: what someone sends in place of an ID, a name or a search stays a value: it finds nothing, and changes nothing.
//
// Threat WEB-08 (API and console): SQL injection. Defence: bound parameters. See also TestAttack_WEB_08*.
func TestAttack_WEB_08_SQLInjection(t *testing.T) {
	r := newACMERoom(t)
	ctx := t.Context()
	account := r.account()
	order := r.newOrder(account.ID, nil, "one.lab")
	r.write(nil, order)

	for _, evil := range []string{
		"1 OR 1=1", "' OR ''='", `" OR ""="`, "x'; DROP TABLE acme_order; --", "id) OR (1=1", "%", "_", "?", "$1", "\\",
	} {
		for name, find := range map[string]func() error{
			"order":    func() error { _, err := r.store.ACME().ACMEOrder(ctx, evil); return err },
			"account":  func() error { _, err := r.store.ACME().ACMEAccount(ctx, evil); return err },
			"incident": func() error { _, err := r.store.ACME().ACMEIncident(ctx, evil); return err },
			"by key":   func() error { _, err := r.store.ACME().ACMEAccountByKey(ctx, evil, evil); return err },
			"setting":  func() error { _, err := r.store.Setting(ctx, evil); return err },
			"signature": func() error {
				_, err := r.store.Signing().SignatureEntry(ctx, []byte(strings.Repeat(evil, 40)))
				return err
			},
		} {
			if err := find(); !errors.Is(err, audit.ErrNotFound) {
				t.Errorf("ATTACK WORKED: %s %q: %v", name, evil, err)
			}
		}

		orders, err := r.store.ACME().ACMESearchOrders(ctx, acme.OrderFilter{Name: evil, Account: evil, Status: acme.Status(evil)},
			acme.Cursor{ID: evil}, 10)
		policies, err2 := r.store.Policies().PolicyVersions(ctx, evil, evil)
		views, err3 := r.store.Sessions(r.led).Views(ctx, evil, evil)
		if err := errors.Join(err, err2, err3); err != nil || len(orders)+len(policies)+len(views) != 0 {
			t.Errorf("ATTACK WORKED: lists with %q: %d %d %d, %v", evil, len(orders), len(policies), len(views), err)
		}

		for _, key := range certsearch.Keys {
			q := ca.Query{Limit: 10, At: r.now, Terms: []certsearch.Term{{Key: key, Text: evil, ASCII: evil, Octets: []byte(evil)}}}
			if found, _, err := r.store.Inventory().Certificates(ctx, q); err != nil || len(found) != 0 {
				t.Errorf("ATTACK WORKED: a search with %s %q: %d, %v", key, evil, len(found), err)
			}
		}
	}

	if got := r.order(order.Order.ID); got.Account != account.ID {
		t.Errorf("the order is %+v", got)
	}
}

// Statements that go through gorm are constants: no untrusted text can become one. The one argument that is not a constant is
// the parameter "where" of a function of the same package, which is called with literals.
func TestAttack_WEB_08_Statements(t *testing.T) {
	set := token.NewFileSet()
	core, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}

	tableSets, err := filepath.Glob("*/*.go")
	if err != nil {
		t.Fatal(err)
	}

	var files []*ast.File
	constants := map[string]bool{"where": true}
	for _, name := range slices.Concat(core, tableSets) {
		noSQL := filepath.Dir(name) == "cache" // its Or sets a bit
		if noSQL || strings.HasSuffix(name, "_test.go") {
			continue
		}

		f, err := parser.ParseFile(set, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}

		files = append(files, f)
		for _, d := range f.Decls {
			if g, ok := d.(*ast.GenDecl); ok && g.Tok == token.CONST {
				for _, s := range g.Specs {
					for _, n := range s.(*ast.ValueSpec).Names {
						constants[n.Name] = true
					}
				}
			}
		}
	}

	var literal func(ast.Expr) bool
	literal = func(e ast.Expr) bool {
		if sum, ok := e.(*ast.BinaryExpr); ok { // one text over several lines
			return literal(sum.X) && literal(sum.Y)
		}
		l, ok := e.(*ast.BasicLit)
		return ok && l.Kind == token.STRING
	}

	statements := []string{"Where", "Or", "Not", "Order", "Having", "Group", "Joins", "Select", "Omit", "Table"}
	finals := []string{"First", "Take", "Last", "Find", "Delete"} // what follows their first argument is a condition
	seen := 0
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}

			f, ok := call.Fun.(*ast.SelectorExpr)
			if !ok || len(call.Args) == 0 {
				return true
			}

			if pkg, ok := f.X.(*ast.Ident); ok && pkg.Name == "cmp" { // cmp.Or is not gorm's
				return true
			}

			at := set.Position(call.Pos())
			word, isWord := call.Args[0].(*ast.Ident)
			switch {
			case slices.Contains(statements, f.Sel.Name):
				seen++
				if !literal(call.Args[0]) && !(isWord && constants[word.Name]) {
					t.Errorf("%s: the first argument of %s is no literal", at, f.Sel.Name)
				}
			case f.Sel.Name == "acmeAccount" && !literal(call.Args[2]):
				t.Errorf("%s: the condition is no literal", at)
			case slices.Contains(finals, f.Sel.Name) && len(call.Args) > 1 && strings.Contains(at.Filename, "acme"):
				t.Errorf("%s: %s has a condition of its own", at, f.Sel.Name)
			}

			return true
		})
	}

	if seen < 20 {
		t.Errorf("%d statements were looked at", seen)
	}
}
