package structure_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var writesFile = regexp.MustCompile(`\b(os|[rR]oot)\.(WriteFile|Create|OpenFile|Rename|Link|Symlink|CopyFS)\(|` +
	`\bsafefile\.(Write|WriteNew|WriteInPlace|Overwrite|Stream|Temp|Commit)\b`)

// ownFiles lists the folders and files of the programs that write no file of a user's, each with what it writes instead.
var ownFiles = map[string]string{
	"cmd/internal/server":                          "the server's data folder",
	"cmd/internal/recovery":                        "the server's data folder, and the configuration file in place",
	"cmd/internal/config/edit.go":                  "the configuration file in place",
	"cmd/internal/connection/context.go":           "stored logins",
	"cmd/internal/export/scratch.go":               "a temporary folder",
	"cmd/internal/export/folder/tree.go":           "a temporary folder",
	"cmd/internal/cli/bootstrap/store_darwin.go":   "a temporary folder",
	"cmd/internal/cli/ceremony/rehearse_linux.go":  "a temporary folder",
	"cmd/internal/cli/internal/clitest/clitest.go": "the folder of a test",
	"cmd/internal/cli/local/movedatabase.go":       "the server's data folder",
	"cmd/internal/install/finish.go":               "the records beside the secrets of a new CA",
	"cmd/internal/install/prepare.go":              "the configuration and the secrets of a new CA, as root",
	"cmd/internal/cli/local/prepare.go":            "the server's credentials, which it moves to the signer",
	"cmd/internal/cli/local/requestfiles.go":       "nothing: it moves a signed request aside",
	"signing/signclient/inside.go":                 "a temporary folder",
	"signing/signclient/journal.go":                "its journal, in the user's cache",
}

// Only package userfile knows what must not be replaced, and who may read a file.
func TestCommandsWriteFilesThroughOneFunction(t *testing.T) {
	folders := []string{"cmd", "signing/signclient", "signing/agent", "kms/kmsplugin"}
	used := map[string]bool{}

	eachGoFile(t, func(name, text string) {
		isCommand := slices.ContainsFunc(folders, func(folder string) bool { return within(name, folder) })
		call := writesFile.FindString(text)
		if !isCommand || call == "" || strings.HasSuffix(name, "_test.go") {
			return
		}

		for own := range ownFiles {
			if within(name, own) {
				used[own] = true
				return
			}
		}
		t.Errorf("%s calls %s, want userfile.Output", name, strings.TrimSuffix(call, "("))
	})

	for own := range ownFiles {
		if !used[own] {
			t.Errorf("%s writes no file; remove it from ownFiles", own)
		}
	}
}
