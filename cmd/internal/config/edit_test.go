package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/cmd/internal/config"
	"chancery/test/kit/expect"
)

// edited applies an edit to a file, and returns the file's text afterwards.
func edited(t *testing.T, text string, edit config.Edit) (string, error) {
	path := filepath.Join(t.TempDir(), "chancery.yaml")
	expect.Outcome(t, "writing the file", os.WriteFile(path, []byte(text), 0o600), "")

	editor := config.OpenEditor(path)
	defer editor.Close()
	editErr := editor.Apply(edit)

	after, err := os.ReadFile(path)
	expect.Outcome(t, "reading the file", err, "")
	return string(after), editErr
}

func TestSetDatabase(t *testing.T) {
	const lines = "database: \"postgres://db/ca?a=$1\"\ndatabase_without: [fsync]\n"
	for before, want := range map[string]string{
		"node_id: a # first": "node_id: a # first\n" + lines,
		"# where\ndatabase: sqlite:/a/very/long/path/that/makes/the/new/file/shorter/than/before.db\nnode_id: a\n": "# where\n" + lines +
			"node_id: a\n",
	} {
		got, err := edited(t, before, config.SetDatabase("postgres://db/ca?a=$1", []string{"fsync"}))
		expect.Outcome(t, "Apply", err, "")
		expect.Equal(t, "the file", got, want)
	}
}

func TestEditorLeavesAnUnusualLayoutAlone(t *testing.T) {
	const before = "{node_id: a, database: 'sqlite:/a.db'}\n"
	got, err := edited(t, before, config.SetDatabase("postgres://db/ca", nil))
	if err == nil {
		t.Error("Apply = nil, want an error")
	}
	expect.Equal(t, "the file", got, before)
}

func TestAddSigner(t *testing.T) {
	const before = "hsm: # tokens\n# first\n    members:\n    - {name: a, so_pin: 'file:/run/chancery-so-pins/a'}\n"
	const want = "hsm: # tokens\n    signer: /run/chancery-hsm/socket\n# first\n    members:\n" +
		"    - {name: a, so_pin: 'file:/run/chancery-hsm/so-pins/a'}\n"
	for _, text := range []string{before, want, strings.Replace(want, config.PackagedSocket, "child", 1)} {
		got, err := edited(t, text, config.AddSigner())
		expect.Outcome(t, "Apply", err, "")
		expect.Equal(t, "the file", got, want)
	}
}
