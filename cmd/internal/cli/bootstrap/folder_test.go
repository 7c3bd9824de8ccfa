package bootstrap

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"testing"

	"chancery/internal/certfile"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

func TestRemoveFindsEveryCopyOfARoot(t *testing.T) {
	root, other := softsigner.New(t, "P-256").Root.Raw, softsigner.New(t, "P-256").Root.Raw
	ours, theirs := string(certfile.PEM(root)), string(certfile.PEM(other))
	store := folderStore{dir: t.TempDir()}
	expect.Outcome(t, "Mkdir", os.Mkdir(filepath.Join(store.dir, "extra"), 0o755), "")

	files := map[string]struct{ before, after string }{
		"chancery-app.example.crt": {ours, ""},
		"extra/root.der":           {string(root), ""},
		"bundle.crt":               {"# two roots\n" + ours + theirs + ours, "# two roots\n" + theirs},
		"other.crt":                {theirs, theirs},
		"README":                   {"no certificate", "no certificate"},
	}
	for name, file := range files {
		expect.Outcome(t, "writing "+name, os.WriteFile(filepath.Join(store.dir, name), []byte(file.before), 0o644), "")
	}

	found, err := store.remove(t.Context(), sha256.Sum256(root))
	expect.Outcome(t, "remove", err, "")
	expect.Equal(t, "whether the root was found", found, true)

	for name, file := range files {
		text, err := os.ReadFile(filepath.Join(store.dir, name))
		expect.Equal(t, "whether "+name+" is gone", os.IsNotExist(err), file.after == "")
		expect.Equal(t, "the content of "+name, string(text), file.after)
	}
}
