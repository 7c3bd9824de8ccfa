package main

import (
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/internal/cli"
	"chancery/internal/plaintext"
	"chancery/test/kit/manual"
	"chancery/web/problem"
)

// The reference has a page for each group of the first help.
func TestDocsGeneratedCommands(t *testing.T) {
	files := []string{"start", "keys", "certificates", "access", "server", "agents"}
	if len(files) != len(cli.Groups) {
		t.Fatalf("the help has %d groups: name a page for each", len(cli.Groups))
	}
	var chapters []manual.Chapter
	for i, group := range cli.Groups {
		chapters = append(chapters, manual.Chapter{File: "commands-" + files[i] + ".md", Title: group.Title, Names: group.Names})
	}
	chapters[0].Names += " version"
	manual.GenerateReference(t, root(), chapters...)
}

func TestDocsGeneratedPermissions(t *testing.T) {
	table := manual.Heading("Permission", "Roles that have it")
	for _, permission := range rbac.Permissions() {
		var roles []string
		for _, role := range permission.Roles() {
			roles = append(roles, plaintext.Roles([]string{string(role)}))
		}
		table += manual.Row("`"+string(permission)+"`", strings.Join(roles, ", "))
	}
	manual.GeneratePart(t, "docs/reference/commands.md", "admin/access.go", table)
}

func TestDocsGeneratedProblems(t *testing.T) {
	kinds := slices.SortedStableFunc(slices.Values(problem.Kinds), func(a, b problem.Kind) int { return a.Status - b.Status })
	table := manual.Heading("Type", "Status", "Meaning", "What to do")
	for _, kind := range kinds {
		remedy := manual.Inline(kind.Remedy)
		if kind.Retry > 0 {
			remedy += fmt.Sprintf(" (`Retry-After: %d`)", kind.Retry)
		}
		remedy += " See " + manual.Inline(kind.Manual()) + "."
		table += manual.Row("`"+string(kind.Slug)+"`", strconv.Itoa(kind.Status), manual.Inline(kind.Meaning), remedy)
	}
	manual.GeneratePart(t, "docs/reference/api-errors.md", "web/problem/kinds.go", table)
}

func TestDocsCommands(t *testing.T) { manual.CheckCommands(t, root()) }

func TestEveryCommandHasAnExample(t *testing.T) { manual.CheckExamples(t, root) }

func TestDocsGeneratedEncodings(t *testing.T) {
	page := "# Numbers in audit log entries\n\n" +
		"Use these tables to decode an entry of the audit log; [File and wire formats](encodings.md) has its layout and the types of\n" +
		"values. An entry has one *kind*, one *operation*, and fields that are identified by *tags*. Numbers are never changed\n" +
		"or reused. In these names, a *member* is an HSM, a *machine* is a service account, the *roster* is the list of users with the\n" +
		"quorum, and to *seal* is to encrypt.\n"

	constants := append(manual.Values(t, "audit/table.go"), manual.Values(t, "audit/logformat/purpose.go")...)
	for _, table := range []struct{ goType, title, meaning string }{
		{"Kind", "Kinds", "Meaning"}, {"Op", "Operations", "Records"}, {"Purpose", "Purposes", "The key signs"}, {"Tag", "Tags", "Value"},
	} {
		rows := map[uint64]string{}
		for _, constant := range constants {
			if constant.Type == nil || types.ExprString(constant.Type) != table.goType {
				continue
			}

			n, err := strconv.ParseUint(types.ExprString(constant.Value), 0, 16)
			if err != nil {
				t.Fatal(err)
			}
			names := map[string]any{
				"Kind": audit.Kind(n), "Op": audit.Op(n), "Purpose": audit.Purpose(n), "Tag": strings.TrimPrefix(constant.Name, "Tag"),
			}
			rows[n] = manual.Row(fmt.Sprint(n), fmt.Sprint(names[table.goType]), manual.Inline(manual.OneLine(constant.Comment)))
		}

		page += "\n## " + table.title + "\n\n" + manual.Heading("Number", "Name", table.meaning)
		for _, n := range slices.Sorted(maps.Keys(rows)) {
			page += rows[n]
		}
	}
	manual.Generate(t, "docs/reference/encoding-tables.md", "audit/table.go and audit/logformat/purpose.go", page)
}
