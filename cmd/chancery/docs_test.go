package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chancery/admin/rbac"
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
		cure := manual.Inline(kind.Cure)
		if kind.Retry > 0 {
			cure += fmt.Sprintf(" (`Retry-After: %d`)", kind.Retry)
		}
		table += manual.Row("`"+string(kind.Slug)+"`", strconv.Itoa(kind.Status), manual.Inline(kind.Meaning), cure)
	}
	manual.GeneratePart(t, "docs/reference/api-errors.md", "web/problem/kinds.go", table)
}

func TestDocsCommands(t *testing.T) { manual.CheckCommands(t, root()) }

func TestEveryCommandHasAnExample(t *testing.T) { manual.CheckExamples(t, root) }

// The page lists every kind, operation, purpose and tag under its number.
func TestDocsEncodings(t *testing.T) {
	const page = "docs/reference/encoding-tables.md"
	for heading, goType := range map[string]string{"Kinds": "Kind", "Operations": "Op", "Purposes": "Purpose", "Tags": "Tag"} {
		var actual []string
		source := manual.Read(t, "audit/table.go") + manual.Read(t, "audit/base/purpose.go")
		for _, constant := range manual.Find(`(?m)^\t`+goType+`(\w+ +`+goType+` = \w+)`, source) {
			words := strings.Fields(constant)
			n, err := strconv.ParseUint(words[3], 0, 16)
			if err != nil {
				t.Fatal(err)
			}
			name := map[string]any{"Kind": audit.Kind(n), "Op": audit.Op(n), "Purpose": audit.Purpose(n), "Tag": words[0]}[goType]
			actual = append(actual, fmt.Sprintf("%d | %s", n, name))
		}

		_, section, _ := strings.Cut(manual.Read(t, page), "\n## "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n## ")
		manual.Compare(t, page+", "+heading, manual.Find(`(?m)^\| (\d+ \| \S+)`, section), actual)
	}
}
