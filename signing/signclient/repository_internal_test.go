package signclient

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/test/kit/expect"
)

func TestIndexOfARepositoryIsFound(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, folder := range []string{"apt/dists", "flat", "dnf/repodata", "build/Packages"} {
		expect.Outcome(t, "MkdirAll", os.MkdirAll(folder, 0o755), "")
	}
	expect.Outcome(t, "WriteFile", os.WriteFile("flat/Packages", nil, 0o644), "")

	for path, want := range map[string]string{
		"apt/pool/main/h/hello/hello.deb": "apt/dists",
		"flat/hello.deb":                  "flat/Packages",
		"dnf/Packages/hello.rpm":          "dnf/repodata",
		"flat/hello.exe":                  "",
		"build/Packages/hello.deb":        "",
	} {
		expect.Equal(t, "the index of "+path, filepath.ToSlash(findIndex(path)), want)
	}
}
