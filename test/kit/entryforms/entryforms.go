// Package entryforms pins which fields the entries of the audit log have. Auditors and recoveries read them, long after the operation
// that forgot one has succeeded.
package entryforms

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/audit"
)

// Variable is the environment variable that makes [Expect] write its files.
const Variable = "CHANCERY_WRITE_ENTRIES"

// Reader reads an audit log.
type Reader interface {
	Head(ctx context.Context) (audit.Head, error)
	Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error
}

// Expect fails the test unless the log has an entry of each form in testdata/entries/TEST.txt. A form is an operation, a kind, and the
// names of all fields. The log may have further forms, because background work writes entries at any time.
func Expect(t testing.TB, log Reader) {
	t.Helper()

	got, err := formsIn(t.Context(), log)
	if err != nil {
		t.Fatal(err)
	}

	file := filepath.Join("testdata", "entries", t.Name()+".txt")
	if os.Getenv(Variable) != "" {
		if err := os.WriteFile(file, []byte(strings.Join(got, "")), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for form := range strings.Lines(string(want)) {
		if !slices.Contains(got, form) {
			t.Errorf("no entry has the form\n%sbut there are these; if that is intended, run the test with %s=1:\n%s",
				form, Variable, strings.Join(got, ""))
		}
	}
}

// formsIn returns a line for each form, sorted.
func formsIn(ctx context.Context, log Reader) (forms []string, err error) {
	head, err := log.Head(ctx)
	if err != nil {
		return nil, err
	}

	err = log.Leaves(ctx, 0, head.Size, func(_ uint64, raw []byte) error {
		entry, err := audit.DecodeLeaf(raw)
		if err != nil {
			return err
		}

		var names []string
		for _, field := range entry.Fields {
			names = append(names, field.Tag.String())
		}
		forms = append(forms, fmt.Sprintf("%s %s: %s\n", entry.Op, entry.Kind, strings.Join(names, ", ")))
		return nil
	})

	slices.Sort(forms)
	return slices.Compact(forms), err
}
