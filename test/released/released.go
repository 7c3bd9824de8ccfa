// Package released holds the data that each release recorded, and the names that the latest release's manual shows. README.md there
// describes the files, and how the next release is added.
package released

import (
	"os"
	"testing"

	"chancery/test/kit/repo"
)

// Recording returns the release that is being added: then tests write what they would compare. Empty: none.
func Recording() string { return os.Getenv("CHANCERY_RELEASE") }

// Dir returns the folder of a release.
func Dir(t testing.TB, release string) string {
	t.Helper()
	return repo.Path("test", "released", release)
}

// All returns the releases.
func All(t testing.TB) (names []string) {
	t.Helper()

	entries, err := os.ReadDir(repo.Path("test", "released"))
	if err != nil {
		t.Fatal(err)
	}

	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}

	if len(names) == 0 {
		t.Fatal("there is no release to compare with")
	}

	return names
}
