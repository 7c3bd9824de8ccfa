package structure_test

import (
	"slices"
	"strings"
	"testing"
)

// Names and reasons come from requesters, so what commands print must not let them reorder the text around them.
func TestCommandsPrintJSONAndCSVWithoutDirectionControls(t *testing.T) {
	eachGoFile(t, func(name, text string) {
		forPeople := within(name, "cmd/internal") || within(name, "signing/signclient") || within(name, "ca") || within(name, "web")
		isReadBack := within(name, "cmd/internal/oldvault") // its CSV is the input of ca import
		if !forPeople || isReadBack || strings.HasSuffix(name, "_test.go") {
			return
		}

		if strings.Contains(text, "json.NewEncoder(") && !within(name, "web") {
			t.Errorf("%s calls json.NewEncoder, want plaintext.NewJSONEncoder", name)
		}
		if strings.Contains(text, "csv.NewWriter(") && !strings.Contains(text, "plaintext.Cell(") {
			t.Errorf("%s writes CSV without plaintext.Cell", name)
		}
	})
}

// A command prints what requesters wrote, such as names and reasons. plaintext.Printf escapes it, and package fmt does not.
func TestCommandsPrintThroughOneHelper(t *testing.T) {
	folders := []string{"cmd/internal/cli", "cmd/internal/login", "cmd/internal/sshclient", "signing/signclient"}

	eachGoFile(t, func(name, text string) {
		isCommand := slices.ContainsFunc(folders, func(folder string) bool { return within(name, folder) })
		printsRaw := strings.Contains(text, "fmt.Fprint") || strings.Contains(text, "fmt.Print")
		if isCommand && printsRaw && !strings.HasSuffix(name, "_test.go") {
			t.Errorf("%s prints with package fmt, want plaintext.Printf", name)
		}
	})
}
